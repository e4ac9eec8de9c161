//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// A beat says that a term of an entity or of the singleton has lasted at some time. See gotasks/terms.go.
type beat struct {
	at          time.Time
	name, host  string
	term, fence uint64
}

// readBeats returns the beats in the order of time.
func readBeats(text string) (all []beat) {
	for line := range strings.Lines(text) {
		var b beat
		var micros int64
		if _, err := fmt.Sscanf(line, "%d %s %s %d %d\n", &micros, &b.name, &b.host, &b.term, &b.fence); err == nil { // The last may be in the making.
			b.at = time.UnixMicro(micros)
			all = append(all, b)
		}
	}
	slices.SortStableFunc(all, func(a, b beat) int { return a.at.Compare(b.at) })
	return all
}

// judgeBeats returns how many terms have begun, and those that have lasted into a later term or lack a higher fence.
// Only the fence protects against a term that has just woken.
func judgeBeats(beats []beat, faults faultLog) (terms int, wrong []beat) {
	latest := make(map[string]beat) // By name.
	for _, b := range beats {
		isWaking := slices.ContainsFunc(faults, func(f faultSpan) bool {
			return (f.kind == "freeze" || f.kind == "sleep") && f.host == b.host && b.at.After(f.to) && b.at.Before(f.to.Add(f.waking+instant))
		})
		switch last := latest[b.name]; {
		case b.term == last.term:
		case b.fence > last.fence:
			latest[b.name] = b
			terms++
		case !isWaking && !slices.ContainsFunc(wrong, func(w beat) bool { return w.term == b.term }):
			wrong = append(wrong, b)
		}
	}
	return terms, wrong
}

// verifyTerms waits until the singleton and each entity work in the healed cluster, and checks all their terms.
func (h *history) verifyTerms() {
	h.Helper()
	var beats []beat
	healed := time.Now()
	defer func() { // Also if one never works.
		terms, wrong := judgeBeats(beats, h.spans)
		for _, b := range wrong {
			h.Errorf("at %s, a term overlaps another or has no higher fence: %+v", h.clock(b.at), b)
		}
		h.Logf("entities and the singleton had %d terms", terms)
	}()
	for _, name := range []string{"keeper", "guest:0", "guest:1", "guest:2"} {
		askUntil(h.T, "work of "+name, func() bool {
			text, err := os.ReadFile(h.path("terms"))
			succeed(h.T, err)
			beats = readBeats(string(text))
			return slices.ContainsFunc(beats, func(b beat) bool { return b.name == name && b.at.After(healed) })
		})
	}
}

func TestBeats_showEachViolation(t *testing.T) {
	t.Parallel()
	frozen := faultLog{{kind: "freeze", host: "w1", to: time.Unix(20, 0)}}
	for lines, want := range map[string]int{
		"1 a w1 1 5; 3 a w2 2 6; 2 a w1 1 5; 4 b w1 3 1": 0,
		"1 a w1 1 5; 2 a w2 2 6; 3 a w1 1 5; 4 a w1 1 5": 1,
		"1 a w1 1 5; 2 a w2 2 5":                         1,
		"1 a w1 1 5; 2 a w2 2 6; 20500000 a w1 1 5":      0,
		"1 a w1 1 5; 2 a w2 2 6; 22000000 a w1 1 5":      1,
		"1 a w3 1 5; 2 a w2 2 6; 20500000 a w3 1 5":      1,
	} {
		if _, wrong := judgeBeats(readBeats(strings.ReplaceAll(lines, "; ", "\n")+"\n"), frozen); len(wrong) != want {
			t.Errorf("%s: these are wrong: %v, want %d", lines, wrong, want)
		}
	}
}
