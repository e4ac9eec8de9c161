package discovery

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

func TestFindAgain_doesNotTakeARefusalForDeath(t *testing.T) {
	inBubble(t, func(w *world) {
		asker, holder := w.node("asker"), w.node("holder")
		holder.kill() // No registrar runs that could evict it.
		err := asker.findAgain(w.Context(), "entity:lamp:a", holder.id.UUID, func() error { return fault.ErrNotFound })
		if !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) {
			w.Errorf("got %v, want ErrUnreachable", err)
		}
	})
}
