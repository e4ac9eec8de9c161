package transport

import (
	"bytes"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// framesOf collects what nextFrame yields.
func framesOf(frames []byte) [][]byte {
	var all [][]byte
	for frame := []byte(nil); len(frames) > 0; {
		frame, frames = nextFrame(frames)
		all = append(all, frame)
	}
	return all
}

// headers has one example of each valid kind of header.
func headers() []header {
	id := identity.UUID{7}
	return []header{
		{sender: id, epoch: 1, number: 1},
		{sender: id, epoch: 300, number: 1 << 40, dirty: true},
		{sender: id, acks: [2]ack{{epoch: 3}, {}}},
		{sender: id, acks: [2]ack{{}, {epoch: 3, number: 900, resend: true}}},
		{sender: id, epoch: 1<<64 - 1, number: 1<<64 - 1, dirty: true, acks: [2]ack{
			{1<<64 - 1, 1<<64 - 1, true}, {1<<64 - 1, 1<<64 - 1, true},
		}},
	}
}

func TestBatch_roundTrip(t *testing.T) {
	for _, want := range headers() {
		var frames [][]byte
		if want.number > 0 {
			frames = [][]byte{[]byte("one"), {}, bytes.Repeat([]byte("x"), 300)}
		}
		want.frames = len(frames)
		data := want.append(nil)
		if len(data) > batchHeader {
			t.Errorf("header of %d bytes, want at most %d", len(data), batchHeader)
		}
		for _, frame := range frames {
			data = appendFrame(data, frame[:len(frame)/2], frame[len(frame)/2:])
		}
		got, rest, err := parseBatch(data)
		if err != nil || got != want {
			t.Fatalf("parseBatch() = %+v, %v, want %+v", got, err, want)
		}
		for i, frame := range framesOf(rest) {
			if !bytes.Equal(frame, frames[i]) || cap(frame) != len(frame) {
				t.Errorf("frame %d is %q with capacity %d, want %q", i, frame, cap(frame), frames[i])
			}
		}
	}
}

func TestBatch_malformed_H14(t *testing.T) {
	head := string(append([]byte{batchVersion}, make([]byte, 16)...))
	for name, data := range map[string]string{
		"empty":                 "",
		"cut":                   head,
		"another version":       "\x03" + head[1:] + "\x01\x01\x01",
		"no version":            "\x00" + head[1:] + "\x01\x01\x01",
		"nothing":               head + "\x00",
		"epoch 0":               head + "\x01\x00\x01",
		"number 0":              head + "\x01\x01\x00",
		"no number":             head + "\x01\x01",
		"endless number":        head + "\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
		"dirty ack":             head + "\x06\x01\x01",
		"gap without ack":       head + "\x08",
		"gap without ack, data": head + "\x21\x01\x01",
		"ack of epoch 0":        head + "\x04\x00\x01",
		"ack with frames":       head + "\x04\x01\x01\x01x",
		"unknown flag":          head + "\x41\x01\x01",
		"frame too long":        head + "\x01\x01\x01\x05abc",
		"endless length":        head + "\x01\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	} {
		if h, frames, err := parseBatch([]byte(data)); err == nil {
			t.Errorf("%s: parseBatch() = %+v, %q", name, h, frames)
		}
	}
}

func FuzzParseBatch(f *testing.F) {
	for _, h := range headers() {
		f.Add(h.append(nil))
		if h.number > 0 {
			f.Add(appendFrame(h.append(nil), []byte("fra"), []byte("me")))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h, frames, err := parseBatch(data)
		if err != nil {
			return
		}
		all := framesOf(frames)
		if len(all) != h.frames || len(all) > 0 && h.number == 0 {
			t.Fatalf("%d frames in a batch with header %+v", len(all), h)
		}
		again := h.append(nil)
		for _, frame := range all {
			again = appendFrame(again, nil, frame)
		}
		h2, frames2, err := parseBatch(again)
		if err != nil || h2 != h {
			t.Fatalf("parseBatch() of what was written = %+v, %v, want %+v", h2, err, h)
		}
		for i, frame := range framesOf(frames2) {
			if !bytes.Equal(frame, all[i]) {
				t.Errorf("frame %d is %x, was %x", i, frame, all[i])
			}
		}
	})
}
