package dashboard

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// Each byte is a frame, the two streams alternate, and an answer ends after any number of frames.
func TestExcerpt_keepsCharactersWhole(t *testing.T) {
	t.Parallel()
	const text = "aé語😀\xff\xe8"
	for each := 1; each <= 2*len(text); each++ {
		got, e := make(map[string]string), excerpt{}
		collect := func() {
			for _, p := range e.Pieces {
				got[p.Kind] += p.Text
			}
			after, _ := json.Marshal(e.After)
			at, err := parsePosition(strings.Trim(string(after), `"`))
			e = (excerpt{After: at})
			if err != nil {
				t.Fatal(err)
			}
		}
		for i := range 2 * len(text) {
			_ = e.add(runs.Frame{Seq: uint64(i + 1), Kind: runs.Stdout + runs.Kind(i%2), Data: []byte{text[i/2]}})
			if (i+1)%each == 0 {
				collect()
			}
		}
		e.finish(false)
		collect()
		if got["stdout"] != "aé語😀\uFFFD\uFFFD" || got["stderr"] != got["stdout"] {
			t.Errorf("with %d frames in an answer: %q", each, got)
		}
	}
}

func TestExcerpt_saysWhereItCutsAFrame(t *testing.T) {
	t.Parallel()
	var e excerpt
	huge := runs.Frame{Seq: 1, Kind: runs.Stdout, Data: make([]byte, 3*maxExcerpt)}
	if err := e.add(huge); err != nil || len(e.Pieces[0].Text) > maxExcerpt+100 || !strings.HasSuffix(e.Pieces[0].Text, "1048576 more bytes here]\n") {
		t.Errorf("a piece of %d bytes, %v", len(e.Pieces[0].Text), err)
	}
	if err := e.add(huge); !errors.Is(err, errFull) {
		t.Errorf("the next frame gets %v", err)
	}
}

func TestExcerpt_skipsNothingAtTheStartOfAnAttempt(t *testing.T) {
	t.Parallel()
	for seq, want := range map[uint64]bool{101: false, 102: true} {
		e := excerpt{isTail: true, framesBefore: 100}
		if err := e.add(runs.Frame{Seq: seq, Kind: runs.Stdout, Data: []byte("a\n")}); err != nil || e.Skipped != want {
			t.Errorf("from frame %d, skipped is %t, %v", seq, e.Skipped, err)
		}
	}
}
