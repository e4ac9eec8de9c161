package mailbox

import (
	"strings"
	"testing"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
)

// FuzzFromWire checks that no chain of another node hides the newest turn, grows beyond its limit, or brings control
// characters into an error.
func FuzzFromWire(f *testing.F) {
	f.Add("7 \"pay\" of ann@a\n")
	f.Add("3 \x1b[2J\n7 x\r\nnot a line")
	f.Add(strings.Repeat("3 a long chain\n", 500))
	f.Fuzz(func(t *testing.T, text string) {
		holder := New(new(Box), nil, nil, new(identity.ActorID), "holder")
		holder.token.Store(7)
		turn := New(holder.box, FromWire(text), nil, new(identity.ActorID), "newest")
		if cycle := turn.cycle(holder); strings.ContainsFunc(cycle, unicode.IsControl) {
			t.Errorf("the cycle is %q", cycle)
		}
		wire := turn.Wire()
		next := New(holder.box, FromWire(wire), nil, new(identity.ActorID), "next")
		if cycle := next.cycle(turn); len(wire) > maxChain || cycle != "newest -> next" {
			t.Errorf("a chain of %d bytes has the cycle %q", len(wire), cycle)
		}
	})
}
