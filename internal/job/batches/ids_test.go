package batches

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// unreadable is a history whose tallies cannot be read.
type unreadable struct{ History }

func (unreadable) Scan(journal.RunQuery) journal.RunList { return journal.RunList{} }

func (unreadable) Tallies(queue.TallyQuery, func(*queue.Tally)) error {
	return uncertain.Because("the store is down")
}

func TestFind_doesNotTakeAnUnreadableStoreForNotYours(t *testing.T) {
	t.Parallel()
	others := journal.Run{ID: identity.New(), Batch: identity.New(), By: "eve"}
	for _, warning := range []string{"", "the store is down"} {
		f := Finder{
			List: func(context.Context, journal.RunQuery) (journal.RunList, error) {
				return journal.RunList{Runs: []journal.Run{others}, Doubt: warning}, nil
			},
			Owns: func(_ context.Context, id, owner string) (bool, error) { return IDs{unreadable{}}.Owns(id[28:], owner) },
		}
		_, err := f.Find(t.Context(), Ref{Text: others.Batch.String(), Me: "ann"})
		if errors.As(err, new(*uncertain.Error)) != (warning == "") {
			t.Errorf("if lists have the warning %q: %v", warning, err)
		}
	}
}
