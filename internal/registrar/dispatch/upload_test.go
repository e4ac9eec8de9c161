package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestUpload_keepsPartsWhileMoreFollow(t *testing.T) {
	inWorld(t, func(w *world) {
		var parts []identity.UUID
		for range 5 {
			part := &queue.Part{ID: identity.New(), Data: []byte("large"), Earlier: parts}
			w.ask(part)
			parts = append(parts, part.ID)
			w.pass(keepLoose / 2)
		}
		w.hasParts(5)
		w.pass(keepLoose)
		w.hasParts(0)
	})
}
