package fault

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// I-10, I-15: a long path keeps its source and the latest relays, and says how
// many are missing.
func TestMarshal_I10_I15_longPathsShowTheGap(t *testing.T) {
	var hops []identity.ActorID
	for i := range maxPath + 10 {
		hops = append(hops, actor(fmt.Sprint("h", i)))
	}
	for _, err := range []error{errors.New("x"), &Canceled{Canceller: actor("k")}} {
		for n, want := range map[int]int{maxPath: 0, maxPath + 1: 1, maxPath + 10: 10} {
			got := over(t, err, hops[:n]...)
			elided := 0
			var path []identity.ActorID
			if c, ok := errors.AsType[*Canceled](got); ok {
				path, elided = c.Path, c.Elided
			} else {
				path, elided = remote(t, got).Path, remote(t, got).Elided
				if shown := strings.Contains(got.Error(), fmt.Sprintf("h0@n-h0 via … (%d left out) via", want)); shown != (want > 0) {
					t.Errorf("text %q", got)
				}
			}
			if len(path) != maxPath || elided != want || path[0] != hops[0] || path[1] != hops[1+want] || path[maxPath-1] != hops[n-1] {
				t.Errorf("%d hops: path %v and %d left out", n, path, elided)
			}
		}
	}
}

// I-15: texts, stacks and notes are bounded; both ends of what is cut stay.
func TestMarshal_I15_textsAreBounded(t *testing.T) {
	long := func(n int) string { return "head" + strings.Repeat("x", n) + "tail" }
	err := over(t, errors.New(long(10*maxText)), actor("a"))
	for i := range 2 * maxNotes {
		err, _ = Unmarshal(Marshal(fmt.Errorf("%s %d: %w", long(maxNote), i, errors.Unwrap(err)), actor("b")))
		err = fmt.Errorf("%w", err)
	}
	r := remote(t, err)
	for i, text := range []string{r.Message, r.Notes[0].Text, r.Notes[maxNotes-1].Text} {
		tail := []string{"tail", "tail 0", fmt.Sprint("tail ", 2*maxNotes-1)}[i]
		if !strings.HasPrefix(text, "head") || !strings.HasSuffix(text, tail) || !strings.Contains(text, "…") {
			t.Errorf("cut to %q", text)
		}
	}
	if len(r.Message) > maxText || len(r.Notes) != maxNotes || len(r.Notes[0].Text) > maxNote {
		t.Errorf("message of %d bytes, %d notes", len(r.Message), len(r.Notes))
	}
	r = remote(t, over(t, &Panic{Value: "v", Stack: long(2 * maxStack)}, actor("a")))
	if len(r.Stack) < 16<<10 || len(r.Stack) > maxStack || !strings.HasPrefix(r.Stack, "head") || !strings.HasSuffix(r.Stack, "tail") || r.Type != "panic" {
		t.Errorf("stack of %d bytes", len(r.Stack))
	}
	r = remote(t, over(t, &Panic{Value: "v", Stack: long(40 << 10)}, actor("a")))
	if r.Stack != long(40<<10) {
		t.Errorf("a stack of 40 KiB was cut to %d bytes", len(r.Stack))
	}
}

// K-08: causes nest to a bounded depth. Who asked first, and why, is not among what is cut.
func TestMarshal_K08_causesAreBounded(t *testing.T) {
	for _, room := range []int{1, maxText} { // For what each relay says.
		deep := error(&Canceled{Canceller: actor("ann"), Cause: errors.New("too expensive")})
		for range 3 * maxDepth {
			deep = &Canceled{Canceller: actor("x"), Source: actor("x"), Cause: deep, Path: slices.Repeat([]identity.ActorID{actor(strings.Repeat("y", min(room, identity.MaxName)))}, maxPath)}
		}
		got := over(t, deep, actor("a"), actor("b"))
		depth := 0
		for c, ok := errors.AsType[*Canceled](got); ok; c, ok = c.Cause.(*Canceled) {
			depth++
		}
		c, _ := errors.AsType[*Canceled](got)
		first := c.Origin()
		if depth > maxDepth || room == 1 && depth != maxDepth || first.Canceller.Name != "ann" || first.Reason() != "too expensive" {
			t.Errorf("%d deep, want %d; %v", depth, maxDepth, got)
		}
	}
}

// What is over the bounds is refused when it arrives.
func TestUnmarshal_I15_refusesWhatIsOverTheBounds(t *testing.T) {
	nested := box{Source: actor("a")}
	for range maxDepth + 1 {
		nested = box{Source: actor("a"), Members: []box{nested}}
	}
	for name, b := range map[string]*box{
		"path":    {Path: make([]identity.ActorID, maxPath+1)},
		"notes":   {Notes: make([]Note, maxNotes+1)},
		"marks":   {Marks: make([]mark, maxMarks+1)},
		"members": {Members: make([]box, maxMembers+1)},
		"nested":  &nested,
		"inner":   {Members: []box{{Members: make([]box, maxMembers/2)}, {Members: make([]box, maxMembers/2)}}},
		"size":    {Message: strings.Repeat("x", maxBox)},
		"cause":   {Canceller: &identity.ActorID{UUID: identity.New()}, Cause: &nested},
	} {
		data, _ := cbor.Marshal(b)
		if got, err := Unmarshal(data); err == nil {
			t.Errorf("%s: got %.100v", name, got)
		}
	}
}

// Impossible counts, and labels that no program can register, are not passed on.
func TestUnmarshal_senselessBoxes(t *testing.T) {
	data, _ := cbor.Marshal(&box{Elided: -1, Dropped: -1, Marks: []mark{{Label: strings.Repeat("x", maxLabel+1)}}})
	err, e := Unmarshal(data)
	if e != nil {
		t.Fatal(e)
	}
	if r := remote(t, err); r.Elided != 0 || r.Dropped != 0 || len(r.marks) != 0 {
		t.Errorf("got %+v", r)
	}
}

func TestClip(t *testing.T) {
	for _, tt := range []struct {
		s     string
		limit int
		want  string
	}{
		{"", 0, ""},
		{"abc", 3, "abc"},
		{"abc", 0, ""},
		{"abcdefghijk", 11, "abcdefghijk"},
		{"abcdefghijkl", 11, "abc\n…\njkl"},
		{"ééééééé", 11, "é\n…\né"},
		{"a\xff", 5, "a\uFFFD"},
	} {
		if got := clip(tt.s, tt.limit); got != tt.want || len(got) > tt.limit || !utf8.ValidString(got) {
			t.Errorf("clip(%q, %d) = %q, want %q", tt.s, tt.limit, got, tt.want)
		}
	}
}

// I-15: with the last cut everything fits: a box with all that a box can have.
func TestFit_I15_theLargestBoxFits(t *testing.T) {
	const huge = math.MaxInt / 2
	long := actor(strings.Repeat("n", identity.MaxName))
	long.Node.Name = long.Name
	var largest func(depth int) *box
	largest = func(depth int) *box {
		b := &box{
			Type: strings.Repeat("t", maxType), Message: strings.Repeat("m", maxText), Stack: strings.Repeat("s", maxStack),
			Source: long, Canceller: &long, Wave: identity.New(), Hop: huge, Span: make([]byte, 25), Elided: huge, Dropped: huge,
			Flaw: strings.Repeat("f", maxFlaw),
		}
		for range maxPath {
			b.Path = append(b.Path, long)
		}
		for range maxNotes {
			b.Notes = append(b.Notes, Note{long, strings.Repeat("n", maxNote)})
		}
		for range maxMarks {
			b.Marks = append(b.Marks, mark{strings.Repeat("l", maxLabel), make([]byte, 1<<10)})
		}
		if depth < maxDepth {
			b.Cause = largest(depth + 1)
			b.Members = []box{*largest(maxDepth)}
		}
		return b
	}
	b := largest(0)
	data := fit(b)
	if len(data) > maxBox || len(b.Message) < 4000 || len(b.Path) != maxPath || b.Cause == nil || b.Cause.Elided != huge+maxPath-2 {
		t.Errorf("%d bytes, message of %d, path of %d", len(data), len(b.Message), len(b.Path))
	}
	if _, err := Unmarshal(data); err != nil {
		t.Error(err)
	}
}
