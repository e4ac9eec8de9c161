package manager

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// kept returns the frames of o after a number.
func kept(o *output, after uint64) (frames []runs.Frame) {
	for after < o.last {
		var b runs.Block
		b, after = o.read(withoutText, after)
		frames = slices.AppendSeq(frames, b.Frames())
	}
	return frames
}

// Whatever runs write, memory stays within its bound, and readers get the newest frames as they were written.
func TestStore_keepsTheNewestWithinItsBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := outputCache{each: 64 << 10, total: rapid.SampledFrom([]int{100 << 10, 1 << 30}).Draw(t, "total")}
		outputs, written := []*output{s.open(), s.open(), s.open()}, make([][][]byte, 3)
		for n := range rapid.IntRange(1, 100).Draw(t, "frames") {
			i := rapid.IntRange(0, 2).Draw(t, "run")
			data := bytes.Repeat([]byte{byte(n)}, rapid.SampledFrom([]int{1, 127, 128, 5000, blockSize, 120 << 10}).Draw(t, "size"))
			s.add(outputs[i], runs.Stdout, data, false)
			written[i] = append(written[i], data)
		}
		memory := 0
		for i, o := range outputs {
			for _, b := range o.blocks {
				memory += cap(b.data)
			}
			after := rapid.Uint64Range(0, o.last).Draw(t, "after")
			frames := kept(o, after)
			for k, f := range frames {
				if f.Seq <= after || f.Seq != o.last-uint64(len(frames)-1-k) || !bytes.Equal(f.Data, written[i][f.Seq-1]) {
					t.Fatalf("frame %d of %d after %d has number %d of %d, or other data", k, len(frames), after, f.Seq, o.last)
				}
			}
			if uint64(len(frames)) < o.last-after && s.total == 1<<30 && o.length < s.each {
				t.Fatalf("frames were dropped although the run has only %d bytes", o.length)
			}
			if len(o.blocks) > 0 && o.length-len(o.blocks[0].data) >= s.each {
				t.Fatalf("a run keeps %d bytes", o.length)
			}
		}
		if memory != s.used || memory > s.total {
			t.Fatalf("%d bytes are used and %d counted, of %d", memory, s.used, s.total)
		}
	})
}

func TestStore_numbersOneListForBothKindsOfReaders(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := outputCache{each: 32 << 10, total: rapid.SampledFrom([]int{40 << 10, 1 << 30}).Draw(t, "total")}
		o, written := s.open(), make(map[numbering][][]byte)
		for i := range rapid.IntRange(1, 60).Draw(t, "frames") {
			data := bytes.Repeat([]byte{byte(i)}, rapid.SampledFrom([]int{1, 5000, blockSize}).Draw(t, "size"))
			kind := rapid.SampledFrom([]runs.Kind{runs.Value, runs.Stdout, runs.Stderr}).Draw(t, "kind")
			s.add(o, kind, data, kind != runs.Value)
			written[withText] = append(written[withText], data)
			if kind == runs.Value {
				written[withoutText] = append(written[withoutText], data)
			}
		}
		for n, all := range written {
			count, size := 0, 0
			for at := uint64(0); at < uint64(len(all)); {
				b, last := o.read(n, at)
				frames := slices.Collect(b.Frames())
				isSame := slices.EqualFunc(frames, all[b.First-1:last], func(f runs.Frame, data []byte) bool { return bytes.Equal(f.Data, data) })
				if !isSame || at > 0 && b.First != at+1 {
					t.Fatalf("with text %t: after frame %d come wrong frames, from %d to %d", n, at, b.First, last)
				}
				count, size = count+len(frames), size+len(b.Data)
				at = last
			}
			if count < len(all) && s.total == 1<<30 && size < s.each {
				t.Fatalf("with text %t: frames were dropped although only %d bytes are left", n, size)
			}
		}
		memory := 0
		for _, b := range o.blocks {
			memory += cap(b.data)
		}
		if memory != s.used || memory > s.total || o.length > 2*s.each+3*blockSize {
			t.Fatalf("%d bytes are used and %d counted, for %d bytes of frames", memory, s.used, o.length)
		}
	})
}

func TestStore_loudRunsLeaveQuietOnesAlone(t *testing.T) {
	s := outputCache{each: 1 << 20, total: 1 << 20}
	quiet := s.open()
	s.add(quiet, runs.Value, []byte("1"), false)
	s.finish(quiet, []byte("2"))
	for range 8 {
		loud := s.open()
		for range 100 {
			s.add(loud, runs.Stdout, make([]byte, 20<<10), false)
		}
	}
	if len(kept(quiet, 0)) != 1 || quiet.result == nil {
		t.Error("the quiet run has lost output")
	}
	for len(s.all) > 0 {
		s.remove(s.all[0])
	}
	if s.used != 0 {
		t.Errorf("without runs, %d bytes are counted", s.used)
	}
}

func TestLimits_fitIntoAContainer(t *testing.T) {
	for limit, want := range map[int64]int{0: 256 << 20, 256 << 20: 32 << 20, 1 << 40: 256 << 20} {
		if got, set := (Limits{}).withDefaults(limit), (Limits{Memory: 1 << 30}).withDefaults(limit); got.Memory != want || set.Memory != 1<<30 {
			t.Errorf("with a limit of %d: %d by default, %d if it is set", limit, got.Memory, set.Memory)
		}
	}
}

func FuzzUnsplit(f *testing.F) {
	f.Add([]byte("aä€😀"), uint8(0))
	f.Add([]byte("😀\xf0\x9f\xff\xe2"), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		var u job.RuneBuffer
		var all []byte
		for chunk := range slices.Chunk(data, int(size)+1) {
			frame := u.Next(chunk)
			if utf8.Valid(data) && !utf8.Valid(frame) {
				t.Errorf("%q is cut within a character", frame)
			}
			all = append(all, frame...)
		}
		if all = append(all, u...); !bytes.Equal(all, data) {
			t.Errorf("%q became %q", data, all)
		}
	})
}

func TestStore_oldRunsMakeRoomForNewResults(t *testing.T) {
	for name, fill := range map[string]func(*outputCache, *output){
		"results": func(s *outputCache, o *output) { s.finish(o, make([]byte, 5<<10)) },
		"output":  func(s *outputCache, o *output) { s.add(o, runs.Stdout, make([]byte, 5<<10), false); s.finish(o, nil) },
		"running": func(s *outputCache, o *output) { s.add(o, runs.Stdout, make([]byte, 5<<10), false) },
	} {
		s := outputCache{each: 1 << 20, total: 1 << 20}
		late := s.open() // It is the oldest, and ends last.
		for range 300 {
			fill(&s, s.open())
		}
		s.finish(late, make([]byte, 400<<10))
		if late.result == nil || s.used > s.total {
			t.Errorf("%s: the result is gone, or %d bytes are used", name, s.used)
		}
		before := s.used
		s.finish(s.open(), make([]byte, 2<<20))
		if s.used != before {
			t.Errorf("%s: a result that cannot fit has left %d of %d bytes", name, s.used, before)
		}
	}
}

// However a program's text is cut into frames, the tail is that of the command tail.
func TestView_tailCountsLines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := outputCache{each: 1 << 20, total: 1 << 30}
		o, text := s.open(), ""
		for _, piece := range rapid.SliceOf(rapid.StringMatching(`[ab\n]{1,5}`)).Draw(t, "frames") {
			s.add(o, runs.Stdout, []byte(piece), false)
			text += piece
		}
		n := rapid.IntRange(0, 8).Draw(t, "lines")
		lines := slices.Collect(strings.Lines(text))
		want, got := strings.Join(lines[max(0, len(lines)-n):], ""), ""
		all, _ := o.read(withoutText, 0) // One block holds such a short text.
		c := runs.View{Tail: new(uint64(n))}.Cursor(o.last, slices.Values([]runs.Block{all}))
		if c.At < o.last {
			b, _ := o.read(withoutText, c.At)
			c.CutFirst(&b)
			for f := range b.Frames() {
				got += string(f.Data)
			}
		}
		if got != want {
			t.Fatalf("the last %d lines of %q are %q, want %q", n, text, got, want)
		}
	})
}

func TestStore_dropsOldResultsBeforeLiveOutput(t *testing.T) {
	t.Parallel()
	s := outputCache{each: 1 << 20, total: 1 << 20}
	old, recent := s.open(), s.open()
	s.finish(old, make([]byte, 400<<10))
	s.finish(recent, make([]byte, 400<<10))
	live := s.open()
	for range 3 {
		s.add(live, runs.Stdout, make([]byte, 100<<10), false)
	}
	if n := len(kept(live, 0)); n != 3 || old.result != nil || recent.result == nil {
		t.Errorf("%d of 3 frames are left, %d bytes of the old result, and %d of the recent one", n, len(old.result), len(recent.result))
	}
}

func TestWithout_keepsTheOrder(t *testing.T) {
	t.Parallel()
	a := new(1)
	b := new(2)
	c := new(3)
	for gone, want := range map[*int][]*int{a: {b, c}, b: {a, c}, c: {a, b}, new(4): {a, b, c}} {
		if got := without([]*int{a, b, c}, gone); !slices.Equal(got, want) {
			t.Errorf("without element %d = %v, want %v", *gone, got, want)
		}
	}
}

// A busy node forgets its oldest run at each end, and must not move all others for that.
func TestWithout_movesNothingForTheOldest(t *testing.T) {
	t.Parallel()
	list := []*int{new(1), new(2), new(3)}
	if rest := without(list, list[0]); &rest[0] != &list[1] {
		t.Error("the other elements have moved")
	}
}
