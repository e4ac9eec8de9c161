package engine

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestGate_shutsOnlyWhenNothingRunsAndStaysShut(t *testing.T) {
	t.Parallel()
	type entry struct {
		entrant
		round uint8
	}
	rapid.Check(t, func(t *rapid.T) {
		var g gate
		var inside []entry
		calls := func(is func(entry) bool) bool {
			return slices.ContainsFunc(inside, func(e entry) bool { return e.entrant != aTask && is(e) })
		}
		wasShut := false
		t.Repeat(map[string]func(*rapid.T){
			"enter": func(t *rapid.T) {
				e, isNeeded := rapid.SampledFrom([]entrant{aCall, aTask, aTick, aHold}).Draw(t, "entrant"), rapid.Bool().Draw(t, "isNeeded")
				want := admitted
				if wasShut {
					want = refused
				} else if g.round > 0 && !isNeeded && !calls(func(e entry) bool { return e.round != g.round }) {
					want = heldBack
				}
				if got := g.enter(e, isNeeded); got != want {
					t.Fatalf("the passage is %d, want %d", got, want)
				}
				if want == admitted {
					inside = append(inside, entry{e, g.round})
				}
			},
			"leave": func(t *rapid.T) {
				if len(inside) > 0 {
					at := rapid.IntRange(0, len(inside)-1).Draw(t, "which")
					g.leave(inside[at].entrant, inside[at].round)
					inside = slices.Delete(inside, at, at+1)
				}
			},
			"round": func(*rapid.T) { g.nextRound() },
			"": func(t *rapid.T) {
				if wasShut = g.round > 0 && !calls(func(entry) bool { return true }); g.isShut != wasShut {
					t.Fatalf("isShut is %t in round %d, with %v inside", g.isShut, g.round, inside)
				}
				if want := slices.ContainsFunc(inside, func(e entry) bool { return e.entrant != aTick }); g.isUsed() != want {
					t.Fatalf("isUsed is not %t, with %v inside", want, inside)
				}
				isHeld := calls(func(e entry) bool { return e.entrant == aHold })
				hasOldCalls := calls(func(e entry) bool { return e.entrant != aHold && e.round != g.round })
				if want := g.round > 0 && isHeld && !hasOldCalls; g.isOnlyHeld(0) != want {
					t.Fatalf("isOnlyHeld is not %t in round %d, with %v inside", want, g.round, inside)
				}
				if want := !wasShut && len(inside) == 0; g.isIdle() != want {
					t.Fatalf("isIdle is not %t, with %v inside", want, inside)
				}
			},
		})
	})
}
