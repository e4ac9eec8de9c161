package batches

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFind_asksWhoOwnsAnIDOnlyIfAnotherOwnerUsesIt(t *testing.T) {
	t.Parallel()
	h, batch := new(history), identity.New()
	asked := 0
	f := Finder{List: h.list, Owns: func(context.Context, string, string) (bool, error) {
		asked++
		return true, nil
	}}
	for want, by := range []string{"alice/laptop", "bob"} {
		h.add(batch, "", journal.RunOK).By = by
		got, err := f.Find(t.Context(), Ref{Text: batch.String(), Me: "alice"})
		if err != nil || got != (Selection{ID: batch, OnlyBy: "alice"}) || asked != want {
			t.Errorf("after a run of %s: got %+v, %v with %d questions, want her runs with %d", by, got, err, asked, want)
		}
	}
}
