package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Registrars with different stores would have two queues, and two answers for each key. So each registrar compares its
// store with that of the oldest one that answers, and fails if they differ.

const (
	// databaseWorkers is how many claims, and how many receipts, wait for a database at a time.
	databaseWorkers = 8
	// maxMismatches is how often two databases must differ. Registrars do not notice at the same moment that theirs has
	// been replaced by a copy.
	maxMismatches = 3
)

// ErrOtherStore says that a registrar must stop, because the cluster keeps its history elsewhere.
var ErrOtherStore = errors.New("all registrars of a cluster must have the same database, or none")

var errOtherDatabase = errors.New("another database than this one")

// answerOrigin answers every question of another registrar with the origin of the database. To a registrar with a file,
// that is no valid answer, so it counts this one as silent.
func (h *History) answerOrigin(_, reply string, _ []byte) {
	if reply != "" {
		_ = h.cfg.Bus.Publish(reply, "", store.Marshal(h.database.Origin())) // If it is lost, the registrar asks again.
	}
}

// compareStores compares the stores until the history closes. One with a database decides nothing before it has.
func (h *History) compareStores() {
	var alike Registrar
	for mismatches, pause := 0, catchUpWait; ; {
		group := h.cfg.Group()
		switch err := h.compareWithOldest(group, &alike); {
		case err == nil:
			mismatches = 0
			if group.IsReady {
				h.allowDecisions()
				pause = watchEvery
			}
		case errors.Is(err, errOtherDatabase) && mismatches+1 < maxMismatches:
			mismatches, pause = mismatches+1, watchEvery
		default:
			h.cfg.Fail(fmt.Errorf("%w: %w", ErrOtherStore, err))
			return
		}
		if sleep.For(h.done, pause) != nil {
			return
		}
	}
}

// allowDecisions lets a registrar with a database vote, give receipts and lead.
func (h *History) allowDecisions() {
	if state := h.peers.state(); h.database != nil && !state.isCaughtUp {
		state.isCaughtUp = true
		h.peers.set(state)
	}
}

// compareWithOldest returns how the store of the oldest registrar that answers differs from this one's, or nil. alike is
// a registrar that is known to have the same.
func (h *History) compareWithOldest(group Group, alike *Registrar) error {
	older := slices.DeleteFunc(slices.Clone(group.Others), func(r Registrar) bool { return !isOlder(r.ID, h.cfg.Self.ID) })
	slices.SortFunc(older, func(a, b Registrar) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, r := range older {
		if r == *alike {
			return nil
		}
		ctx, stop := context.WithTimeout(h.done, longWait)
		answer, err := h.cfg.Bus.Request(ctx, h.subject(r.ID), store.Marshal(peerQuestion{}))
		stop()
		if err != nil {
			continue
		}
		var origin string
		switch hasDatabase := store.Unmarshal(answer, &origin) == nil; {
		case hasDatabase && h.database == nil:
			return fmt.Errorf("registrar %s has a database, and this one has none", r.Name)
		case !hasDatabase && h.database != nil:
			return fmt.Errorf("this registrar has a database, and registrar %s has none", r.Name)
		case !hasDatabase:
		case origin == "" || h.database.Origin() == "":
			continue
		case origin != h.database.Origin():
			return fmt.Errorf("registrar %s has %w", r.Name, errOtherDatabase)
		}
		*alike = r
		return nil
	}
	return nil
}

// A sharedQueue is the queue in the database of a history.
type sharedQueue struct{ h *History }

// Lead implements [dispatch.Store].
func (q sharedQueue) Lead(ctx context.Context) (dispatch.Term, error) {
	for !q.h.peers.state().isCaughtUp {
		if err := sleep.For(ctx, catchUpWait/4); err != nil {
			return nil, err
		}
	}
	return q.h.database.Lead(ctx)
}

// unmoved returns an error if a registrar with a database still has a file, whose runs and keys nobody sees.
func (h *History) unmoved() error {
	path := filepath.Join(h.cfg.Store.Dir, store.FileName)
	if h.database == nil || h.cfg.Store.Dir == "" {
		return nil
	}
	if _, err := os.Stat(path); err != nil {
		return nil
	}
	return fmt.Errorf("%s is not in the database; stop the registrars and move their histories there, or remove the file", path)
}
