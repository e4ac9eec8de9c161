package history

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A Store keeps the entries of all registrars: in their files (package replica), or in a [Database]. A method without a
// comment is that of [store.Store]. A read sees what was put before it. If it fails, its result may be incomplete or
// out of date, and the error is for clients.
type Store interface {
	dispatch.Store

	// Put and Write are not for runs, which only a leader term commits.
	Put(entries []*store.Entry, done func(error))
	Write(ctx context.Context, entries []*store.Entry) error

	// Get returns the entry for each id, or nil. The record of a run has its body only if whole is set.
	Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error)
	Runs(ctx context.Context, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error)
	RunsOfTrees(ctx context.Context, roots []identity.UUID, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error)
	Calls(ctx context.Context, q journal.RunQuery) (calls []journal.Run, more bool, err error)
	Events(ctx context.Context, id string, limit int) ([]*store.Entry, error)
	Tallies(ctx context.Context, q queue.TallyQuery, yield func(*queue.Tally)) error
	OpenOn(ctx context.Context, node identity.UUID, limit int) ([]*store.Entry, error)
	BusyNodes(ctx context.Context) (map[identity.UUID]bool, error)
	// Covers returns how far back the store has all runs of an owner, or of all owners, and whether a limit has set that.
	Covers(ctx context.Context, owner string) (oldest time.Time, isTrimmed bool, err error)

	Limit() int64
	Needed() store.NeededBytes
	Status() store.Status
	// Replication says who leads, and how far the copies are.
	Replication() store.Replication
	Backup(ctx context.Context, w io.Writer, b store.Backup) error
	Close() error
}

// A Database is a store outside the registrars.
type Database interface {
	Store
	// Ready returns an error while a rolling update must wait for a change of the tables. It does not block.
	Ready() error
	// Origin tells databases apart. It is "" while the database cannot be reached.
	Origin() string
}

// uncertainAfter converts the error of a read to an [*uncertain.Error] that names this registrar. It returns nil for
// nil. Only the text is kept, so that callers do not mistake a timeout of the store for their own.
func (h *History) uncertainAfter(err error) error {
	if err == nil {
		return nil
	}
	return uncertain.Because("registrar " + h.cfg.Self.Name + ": " + err.Error())
}

// get returns the entry with that id, or nil. The record of a run includes its body, such as arguments and result, only
// if whole is set. After an error, the entry may be outdated.
func (h *History) get(id identity.UUID, whole bool) (*store.Entry, error) {
	entries, err := h.entries.Get(h.lifetime, []identity.UUID{id}, whole)
	if len(entries) == 0 {
		return nil, err
	}
	return entries[0], err
}

// A found is what the store has for a query.
type found struct {
	Entries    []*store.Entry
	More       bool
	Oldest     time.Time // How far back the store reaches.
	Trimmed    bool      // A limit has set Oldest.
	Incomplete error     // Why it may lack something.
}

// readRuns reads the runs that q selects from the store, along with how far back the store reaches. err reports only a
// failure to read the runs. f.Incomplete is also set if the store's reach is unknown, or if this registrar has yet to
// verify that the others use the same database. c tells which nodes are silent, because their runs match the state
// unknown.
func (h *History) readRuns(q journal.RunQuery, c nodeSnapshot) (f found, err error) {
	// A job that asks to start a run may get an existing one. A query for the job's descendants finds that run too.
	f.Entries, f.More, err = past{h.entries}.runsWithShared(h.lifetime, q, c)
	failure := err
	if err == nil {
		// Trimmed says that a limit on age or size removed the runs before Oldest.
		f.Oldest, f.Trimmed, failure = h.entries.Covers(h.lifetime, q.By)
	}
	f.Incomplete = h.uncertainAfter(cmp.Or(failure, h.checkSameStore()))
	return f, err
}
