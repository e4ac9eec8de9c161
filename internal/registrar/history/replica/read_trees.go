package replica

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// RunsOfTrees waits until the file is current, and returns the newest runs among roots and their descendants that match
// q and selects, and whether there are more.
func (s *Store) RunsOfTrees(ctx context.Context, roots []identity.UUID, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
	found, err = readCurrent(ctx, s, func() (found []*store.Entry) {
		found, more = s.file.RunsOfTrees(roots, q, selects)
		return found
	})
	return found, more, err
}
