package outbox

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestBox_keepsTheLatestUntilItIsConfirmed(t *testing.T) {
	b := New(3)
	add := func(id byte, version int, value string) {
		b.Add(&Letter{ID: identity.UUID{id}, Version: version, Size: 1, Value: value})
	}
	want := func(values ...string) {
		t.Helper()
		if got := b.Next(10, 10); !slices.EqualFunc(got, values, func(l *Letter, v string) bool { return l.Value == v }) {
			t.Errorf("%d letters wait, want %q", len(got), values)
		}
	}
	add(1, 0, "running")
	sent := b.Next(10, 10)
	add(1, 1, "ended")
	add(1, 0, "running, and late")
	b.Confirm(sent)
	want("ended")

	add(2, 0, "b")
	add(3, 0, "c")
	add(4, 0, "d")
	want("b", "c", "d")
	b.Confirm(b.Next(10, 2))
	want("d")
}
