package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Registrars with different stores would have two queues, and two answers for each key. So each registrar compares its
// store with that of the oldest one that answers, and fails if they differ.

const (
	// comparePause is the time between comparisons, until the registrar has joined the others.
	comparePause = 100 * time.Millisecond
	// maxMismatches is how often two databases must differ. Registrars do not notice at the same moment that theirs has
	// been replaced by a copy.
	maxMismatches = 3
)

// ErrOtherStore says that a registrar must stop, because the cluster keeps its history elsewhere.
var ErrOtherStore = errors.New("all registrars of a cluster must have the same database, or none")

var errOtherDatabase = errors.New("another database than this one")

// subject returns where a registrar says which store it has. Nodes can neither publish nor subscribe there.
func (h *History) subject(registrar identity.UUID) string {
	return namespace.Of(cmp.Or(h.cfg.Realm, identity.DefaultRealm)) + "reg.history." + registrar.String()
}

// serveOrigin subscribes to the requests in which other registrars ask which store this one uses. The answer is the
// identity (origin) of its database as a text, or an empty map for a file. A request is an empty map, too, and also
// serves as a ping. Messages without a reply subject are ignored, and Close ends the subscription.
func (h *History) serveOrigin() error {
	empty := store.Marshal(struct{}{})
	stop, err := h.cfg.Bus.Subscribe(h.subject(h.cfg.Self.ID), "", func(_, reply string, _ []byte) {
		if reply == "" {
			return
		}
		answer := empty
		if h.cfg.Database != nil {
			answer = store.Marshal(h.cfg.Database.Origin())
		}
		_ = h.cfg.Bus.Publish(reply, "", answer) // If it is lost, the registrar asks again.
	})
	if err == nil {
		h.unsubscribes = append(h.unsubscribes, stop)
	}
	return err
}

// askOrigin asks a registrar which store it has.
func (h *History) askOrigin(r Registrar, wait time.Duration) ([]byte, error) {
	ctx, stop := context.WithTimeout(h.lifetime, wait)
	defer stop()
	return h.cfg.Bus.Request(ctx, h.subject(r.ID), store.Marshal(struct{}{}))
}

// checkSameStore returns an error until this registrar has verified that the others use the same database. Until then
// it must not grant idempotency keys, acknowledge the reports of nodes or run the queue, because two databases would
// mean two queues.
func (h *History) checkSameStore() error {
	if h.isCompared.Load() {
		return nil
	}
	return errors.New("it has not yet found that the other registrars have the same database")
}

// compareStores checks, until the history closes, that this registrar uses the same store as the oldest one, because
// two stores would mean two queues. If not, it calls Config.Fail and returns. A registrar with a database neither runs
// the queue nor acknowledges reports until isCompared is set.
func (h *History) compareStores() {
	// The registrar that last had the same store is not asked again.
	var lastMatch Registrar
	for mismatches, pause := 0, comparePause; ; {
		group := h.cfg.Group()
		switch err := h.compareWithOldest(group, &lastMatch); {
		case err == nil:
			mismatches = 0
			// Until this registrar has joined the others, it may not know the oldest one. After that, slower checks
			// suffice.
			if group.IsReady {
				h.isCompared.Store(true)
				pause = watchEvery
			}
		// Registrars do not all notice at once that their database was replaced by a copy, so two databases may differ
		// briefly. That cannot explain the other mismatch, between a database and a file.
		case errors.Is(err, errOtherDatabase) && mismatches+1 < maxMismatches:
			mismatches, pause = mismatches+1, watchEvery
		default:
			h.cfg.Fail(fmt.Errorf("%w: %w", ErrOtherStore, err))
			return
		}
		if sleep.For(h.lifetime, pause) != nil {
			return
		}
	}
}

// compareWithOldest returns an error if the oldest registrar that answers uses another store than this one. Only older
// registrars are asked, so that a mismatch stops the newcomer. alike remembers the last registrar that matched, which
// is not asked again.
func (h *History) compareWithOldest(group Group, alike *Registrar) error {
	// Ids begin with a timestamp, so a lower id is an older registrar.
	older := slices.DeleteFunc(slices.Clone(group.Others), func(r Registrar) bool { return slices.Compare(r.ID[:], h.cfg.Self.ID[:]) >= 0 })
	slices.SortFunc(older, func(a, b Registrar) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, r := range older {
		if r == *alike {
			return nil
		}
		answer, err := h.askOrigin(r, longWait)
		if err != nil {
			continue
		}
		// A registrar answers with the identity (origin) of its database as a text, or with a map if it uses a file.
		var origin string
		switch hasDatabase := store.Unmarshal(answer, &origin) == nil; {
		case hasDatabase && h.cfg.Database == nil:
			return fmt.Errorf("registrar %s has a database, and this one has none", r.Name)
		case !hasDatabase && h.cfg.Database != nil:
			return fmt.Errorf("this registrar has a database, and registrar %s has none", r.Name)
		// An empty origin means that the database cannot be reached, so there is nothing to compare.
		case hasDatabase && (origin == "" || h.cfg.Database.Origin() == ""):
			continue
		case hasDatabase && origin != h.cfg.Database.Origin():
			return fmt.Errorf("registrar %s has %w", r.Name, errOtherDatabase)
		}
		*alike = r
		return nil
	}
	return nil
}

// Lead waits until this registrar may serve the queue, and returns its leader term. It first waits for the check that
// all registrars use the same database, because two databases would each have a leader.
func (h *History) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	for h.checkSameStore() != nil {
		// The check is tried every comparePause. Polling more often adds little delay once it succeeds.
		if err := sleep.For(ctx, comparePause/4); err != nil {
			return nil, err
		}
	}
	term, err := h.leadMetered(ctx)
	if err != nil {
		return nil, err
	}
	return summarizedTerm{term, h.cancelList}, nil
}

// checkFileMoved returns an error if a registrar that uses a database still has a history file in its state directory.
// That file is not read, so its runs and idempotency keys would be ignored silently.
func (h *History) checkFileMoved() error {
	path := filepath.Join(h.cfg.Store.Dir, store.FileName)
	if h.cfg.Database == nil || h.cfg.Store.Dir == "" {
		return nil
	}
	if _, err := os.Stat(path); err != nil {
		return nil
	}
	return fmt.Errorf("%s is not in the database; stop the registrars and move their histories there, or remove the file", path)
}
