package actorcontext

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func messages() []Message {
	id := identity.UUID{0: 0xC1, 15: 0xD0}
	return []Message{
		{Kind: Open, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Timeout: time.Second, Trace: [25]byte{1, 24: 1}, Credit: 64, Payload: []byte("arg")},
		{Kind: Call, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Payload: []byte{}},
		{Kind: Started, From: Child, Context: id, Seq: 1, Credit: 1, Payload: []byte("first")},
		{Kind: Yield, Context: id, Seq: 300, Payload: []byte("value")},
		{Kind: Stop, From: Child, Context: id, Seq: 2, Payload: []byte{}},
		{Kind: Return, From: Child, Context: id, Seq: 3, Payload: []byte("result")},
		{Kind: Error, From: Child, Context: id, Seq: 3, Late: []byte("late result"), Payload: []byte("boxed")},
		{Kind: Error, From: Child, Context: id, Payload: []byte("boxed")},
		{Kind: Cancel, Context: id, Payload: []byte("boxed")},
		{Kind: Ack, From: Child, Context: id, Payload: []byte{}},
		{Kind: Grant, From: Child, Context: id, Seq: 128, Payload: []byte{}},
		{Kind: Kill, Context: id, Target: childID.UUID, Caller: parentID, Payload: []byte("boxed")},
		{Kind: Killed, Context: id, Seq: 1, Payload: []byte{}},
		{Kind: Ping, Context: id, Seq: 9, Payload: []byte{}},
		{Kind: Pong, Seq: 9, Payload: []byte{}},
		{Kind: Announce, Context: id, Seq: 7, Target: childID.UUID, Caller: parentID, Size: 50 << 20, For: Open, Payload: []byte{}},
		{Kind: Take, From: Child, Context: id, Seq: 7, Size: 1 << 19, Payload: []byte{}},
		{Kind: Part, Context: id, Seq: 7, Payload: []byte("part")},
		{Kind: Got, From: Child, Context: id, Seq: 7, Payload: []byte{}},
		{Kind: Refuse, From: Child, Context: id, Seq: 7, Size: 1, Payload: []byte{}},
		{Kind: Withdraw, Context: id, Seq: 7, Payload: []byte{}},
		{Kind: Call, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Ahead: true, Payload: []byte{}},
		{Kind: Yield, From: Child, Context: id, Seq: 1, Ahead: true, Payload: []byte{}},
		{Kind: Open, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Baggage: "user=ann", Credit: 64, Payload: []byte("arg")},
		{Kind: Call, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Baggage: "user=ann", Turns: "7 a\n", Payload: []byte("arg")},
		{Kind: Call, Context: id, Target: childID.UUID, Caller: parentID, Endpoint: "sum", Turns: "7 a\n", Payload: []byte("arg")},
	}
}

func TestWire_roundTrip(t *testing.T) {
	seen := map[Kind]bool{}
	for _, want := range messages() {
		seen[want.Kind] = true
		got, err := ParseMessage(appendMessage(nil, &want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v: got %+v, %v, want %+v", want.Kind, got, err, want)
		}
	}
	if len(seen) != int(numKinds)-1 {
		t.Errorf("%d of %d kinds were tried", len(seen), numKinds-1)
	}
}

// The bytes are what other versions and languages rely on.
func TestWire_goldenBytes(t *testing.T) {
	const id = "c10000000000000000000000000000d0"
	all := messages()
	for i, want := range map[int]string{
		2:  "83" + id + "01" + "01" + "6669727374",
		3:  "04" + id + "ac02" + "76616c7565",
		6:  "87" + id + "03" + "0b" + "6c61746520726573756c74" + "626f786564",
		9:  "89" + id + "00",
		10: "8a" + id + "8001",
		16: "90" + id + "07" + "808020",
		17: "11" + id + "07" + "70617274",
		22: "c4" + id + "01",
	} {
		if got := hex.EncodeToString(appendMessage(nil, &all[i])); got != want {
			t.Errorf("%v is %s, want %s", all[i].Kind, got, want)
		}
	}
	for kind, want := range map[Kind]byte{Open: 1, Call: 2, Started: 3, Yield: 4, Stop: 5, Return: 6, Error: 7, Cancel: 8, Ack: 9, Grant: 10, Kill: 11, Killed: 12, Ping: 13, Pong: 14, Announce: 15, Take: 16, Part: 17, Got: 18, Refuse: 19, Withdraw: 20} {
		if byte(kind) != want {
			t.Errorf("%v is %d on the wire, want %d", kind, kind, want)
		}
	}
}

// H-22: no frame of the stream is longer than its payload and the overhead.
func TestWire_H22_overheadIsEnough(t *testing.T) {
	for _, kind := range []Kind{Started, Yield, Stop, Return} {
		msg := Message{Kind: kind, From: Child, Seq: 1<<64 - 1, Credit: 1<<64 - 1, Payload: make([]byte, 100)}
		if n := len(appendMessage(nil, &msg)); n > 100+Overhead {
			t.Errorf("%v of 100 bytes takes %d, overhead %d", kind, n, Overhead)
		}
	}
}

// H-17: whatever arrives, it is an error or a message, never a panic.
func TestWire_H17_refusesEveryTruncation(t *testing.T) {
	for _, msg := range messages() {
		msg.Payload = nil
		frame := appendMessage(nil, &msg)
		for n := range frame {
			if _, err := ParseMessage(frame[:n]); err == nil {
				t.Errorf("%v cut to %d of %d bytes was accepted", msg.Kind, n, len(frame))
			}
		}
	}
}

// H-17: what no version of ours writes is refused, and says why.
func TestWire_H17_refusesNonsense(t *testing.T) {
	call := func(name string, timeout uint64) []byte {
		b := append([]byte{byte(Call)}, make([]byte, 16+1+48+2)...)
		b = appendText(b, name)
		return append(binary.AppendUvarint(b, timeout), make([]byte, 25)...)
	}
	if msg, err := ParseMessage(call("sum", 5)); err != nil || msg.Endpoint != "sum" || msg.Timeout != 5 {
		t.Fatalf("a good call: %+v, %v", msg, err)
	}
	for want, frame := range map[string][]byte{
		"too short":            {},
		"unknown kind 0":       {0, 1},
		"unknown kind 21":      {byte(numKinds), 1},
		"unknown kind 72":      {byte(Cancel) | isAhead, 1},
		"unknown kind 127":     {0xFF},
		"text too long":        call(strings.Repeat("\x80", maxText+1), 0),
		"timeout out of range": call("sum", 1<<63),
	} {
		if _, err := ParseMessage(frame); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("frame %x: %v, want %s", frame, err, want)
		}
	}
}

// Parse into a message that was used before leaves nothing of it.
func TestWire_parseForgetsWhatWasThere(t *testing.T) {
	for _, before := range messages() {
		for _, want := range messages() {
			msg := before
			msg.Err = errors.New("unpacked")
			if err := msg.Parse(appendMessage(nil, &want)); err != nil || !reflect.DeepEqual(msg, want) {
				t.Errorf("after %v: got %+v, %v, want %+v", before.Kind, msg, err, want)
			}
		}
	}
}

// Late and Payload share the frame's memory, but appending to one does not overwrite the other.
func TestWire_C19_lateResultIsApart(t *testing.T) {
	msg := messages()[6]
	if err := msg.Parse(appendMessage(nil, &msg)); err != nil || cap(msg.Late) != len(msg.Late) {
		t.Fatalf("%v, late of %d has room for %d", err, len(msg.Late), cap(msg.Late))
	}
}

func TestWire_yieldAllocatesNothing(t *testing.T) {
	msg := messages()[3]
	b := make([]byte, 0, 256)
	if n := testing.AllocsPerRun(100, func() {
		if _, err := ParseMessage(appendMessage(b, &msg)); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per message, want 0", n)
	}
}

func FuzzParseMessage(f *testing.F) {
	for _, msg := range messages() {
		f.Add(appendMessage(nil, &msg))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		msg, err := ParseMessage(frame)
		if err != nil {
			return
		}
		written := appendMessage(nil, &msg)
		if len(written) > len(frame) {
			t.Fatalf("%d bytes became %d: %+v", len(frame), len(written), msg)
		}
		again, err := ParseMessage(written)
		if err != nil || !reflect.DeepEqual(again, msg) {
			t.Fatalf("%+v does not survive: %+v, %v", msg, again, err)
		}
	})
}

// appendMessage appends the whole frame of msg to b.
func appendMessage(b []byte, msg *Message) []byte {
	return append(AppendHead(b, msg), msg.Payload...)
}
