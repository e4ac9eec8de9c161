package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func repeating(run identity.UUID) option { return func(a *queue.Add) { a.Record.Run.Repeats = run } }

func TestAdd_repeatsOnlyARunThatIsKnownToBeEarlier(t *testing.T) {
	inWorld(t, func(w *world) {
		stored, missing := identity.UUID{0: 1, 6: 0x40}, identity.UUID{0: 2, 6: 0x40} // These ids tell no time.
		w.add(withID(stored))
		expired := identity.New()
		for claimed, want := range map[identity.UUID]identity.UUID{stored: stored, expired: expired, missing: {}} {
			if got := w.run(w.add(repeating(claimed))).Repeats; got != want {
				w.Errorf("a start that claims to repeat %v repeats %v, want %v", claimed, got, want)
			}
		}
	})
}

func TestAdd_marksOnlyAnotherRunAsRetried(t *testing.T) {
	inWorld(t, func(w *world) {
		first, self := w.add(), identity.New()
		w.add(repeating(first))
		w.add(withID(self), repeating(self)) // A mark would hide its own failure from its batch.
		for id, want := range map[identity.UUID]bool{first: true, self: false, {}: false} {
			if got := w.entries[queue.RetryID(id, "alice")] != nil; got != want {
				w.Errorf("run %v is marked as retried: %t, want %t", id, got, want)
			}
		}
	})
}
