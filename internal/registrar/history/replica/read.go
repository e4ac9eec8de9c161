package replica

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	readTimeout    = 5 * time.Second // How long a read waits for the log.
	runningTimeout = time.Second     // The same for a running run, about which its node can be asked.
	// failureDelay delays a failure while other registrars are served. Nodes then ask those, and take the first answer.
	failureDelay = 400 * time.Millisecond
)

var errSlow = errors.New("the history does not answer in time: the registrars are electing a leader, or their disks are slow")

// sync waits until the local file has all that Raft has committed, and the writes that this registrar has buffered. It
// does not wait for events and failed calls, which have a separate buffer so that they delay nothing else. It fails at
// once if commits are known to be failing.
func (s *Store) sync(ctx context.Context) error {
	if h := s.records.state(); h.isDown() {
		return h.failure
	}
	ctx, stop := context.WithTimeoutCause(ctx, readTimeout, errSlow)
	defer stop()
	// An empty write commits the records that are buffered here, and catches up with the leader. A lone registrar whose
	// disk fails can still read from memory, so isFileCurrent accepts that error as well as nil.
	if err := s.records.Await(ctx, nil); !isFileCurrent(err) {
		return err
	}
	return nil
}

// readCurrent waits until the local file has all that Raft has committed, and returns what get finds there. With an
// error, that may be out of date. A failure is delayed while other registrars work, because nodes take the first
// answer, and should get a good one.
func readCurrent[T any](ctx context.Context, s *Store, get func() T) (T, error) {
	file := s.file.File()
	err := s.sync(ctx)
	// IsServed says that a registrar's last write succeeded. The count may include this one, from before its failure,
	// so only a count above 1 proves that another works.
	if v := s.view.Load(); err != nil && v.count(func(h hello) bool { return h.IsServed }) > 1 {
		pause(ctx, failureDelay, nil)
	}
	found := get()
	// The file turned out damaged during the read, so the result may be incomplete.
	if s.file.File() != file {
		err = store.ErrOtherFile
	}
	return found, err
}

// isFinal reports whether the file has the node's full report of a finished run. That record no longer changes, so a
// read need not wait for the file to catch up with the Raft leader. Only the file of a voter is trusted, because others
// may still be catching up.
func (s *Store) isFinal(id identity.UUID) bool {
	n, e := s.runningNode(), s.file.Head(id)
	if n == nil || !n.state().IsVoter() || e == nil {
		return false
	}
	// Source says where the record came from. Below FromReport, it came from an event or a list of runs, and the node's
	// report will add details. Above it, a registrar declared the run lost for good.
	return e.Record != nil && e.Record.Run.IsOver() && e.Source >= store.FromReport
}

// Get returns the entry for each id, or nil. The record of a run includes its arguments, result and output only if
// whole is set. Get first waits until the local file has all that Raft has committed, unless it reads a single finished
// run whose record can no longer change.
func (s *Store) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	get := s.file.Head
	if whole {
		get = s.file.Get
	}
	if len(ids) == 1 && s.isFinal(ids[0]) {
		if e := get(ids[0]); e != nil {
			return []*store.Entry{e}, nil
		}
	}
	return readCurrent(ctx, s, func() (entries []*store.Entry) {
		for _, id := range ids {
			entries = append(entries, get(id))
		}
		return entries
	})
}

// Runs returns the newest runs that match q and selects, and whether there are more. It first waits until the local
// file has all that Raft has committed. A finished run that is asked for by its full id no longer changes, and needs no
// wait. For a running one the wait is short, because its node can be asked instead. Without a majority, open runs may
// be stale, so only finished ones are returned, with an error.
func (s *Store) Runs(ctx context.Context, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
	// Look at the local file first, to decide how long to wait.
	if q.ID != "" {
		found, _ = s.file.Runs(q, selects)
	}
	isUnique := len(found) == 1
	if isUnique && found[0].ID().String() == q.ID && s.isFinal(found[0].ID()) {
		return found, false, nil
	}
	if isUnique && found[0].State() == journal.RunRunning {
		limited, stop := context.WithTimeoutCause(ctx, runningTimeout, errSlow)
		defer stop()
		ctx = limited
	}
	found, err = readCurrent(ctx, s, func() (found []*store.Entry) {
		found, more = s.file.Runs(q, selects)
		return found
	})
	if err != nil {
		found = slices.DeleteFunc(found, (*store.Entry).IsOpen)
		// An empty page gives the caller no run from which to continue.
		return found, more && len(found) > 0, err
	}
	if _, isDamaged := s.file.Covers(q); isDamaged {
		err = errors.New("it has a damaged record that belongs in this answer")
	}
	return found, more, err
}

// Calls returns the newest failed calls that q selects, and whether there are more. With an error, they may be stale.
func (s *Store) Calls(ctx context.Context, q journal.RunQuery) (calls []journal.Run, more bool, err error) {
	calls, err = readCurrent(ctx, s, func() (calls []journal.Run) {
		calls, more = s.file.Calls(q)
		return calls
	})
	return calls, more, err
}

// Covers returns how far back the file has all runs of owner, or of all owners if that is "". isTrimmed says that the
// age or size limit removed entries. An error means that runs may be missing even within that period.
func (s *Store) Covers(_ context.Context, owner string) (oldest time.Time, isTrimmed bool, err error) {
	status := s.file.Status()
	oldest, _ = s.file.Covers(journal.RunQuery{By: owner})
	switch {
	// A failing disk loses nothing until entries are dropped from memory unwritten.
	case status.Failure != nil && status.Dropped > 0:
		err = errors.New("it cannot save its history, and lacks a part of it")
	// The id is that of the open file.
	case status.ID == identity.UUID{}:
		err = errors.New("it has no history file that it can read")
	}
	return oldest, status.IsTrimmed, err
}

// Events returns the newest events about an id, at most limit. New events wait in a buffer of their own until Raft
// commits them. Reads do not normally wait for that buffer, so it is flushed first if it has a matching event.
func (s *Store) Events(ctx context.Context, id string, limit int) ([]*store.Entry, error) {
	ctx, stop := context.WithTimeoutCause(ctx, readTimeout, errSlow)
	defer stop()
	// During a known outage, the flush could only fail.
	if !s.records.state().isDown() && slices.ContainsFunc(s.events.Entries(), store.Explains(id)) {
		// If this fails, so does the read below, which reports the error.
		_ = s.events.Await(ctx, nil)
	}
	return readCurrent(ctx, s, func() []*store.Entry { return s.file.Events(id, limit) })
}

// Tallies waits until the file is current, and calls yield for each count of runs that q selects.
func (s *Store) Tallies(ctx context.Context, q queue.TallyQuery, yield func(*queue.Tally)) error {
	damage, err := readCurrent(ctx, s, func() error { return s.file.Tallies(q, yield) })
	return cmp.Or(err, damage)
}

// OpenOn waits until the file is current, and returns the newest unfinished runs of a node, at most limit.
func (s *Store) OpenOn(ctx context.Context, node identity.UUID, limit int) ([]*store.Entry, error) {
	return readCurrent(ctx, s, func() []*store.Entry { return s.file.OpenOn(node, limit) })
}

// BusyNodes waits until the file is current, and returns the nodes that have unfinished runs.
func (s *Store) BusyNodes(ctx context.Context) (map[identity.UUID]bool, error) {
	return readCurrent(ctx, s, s.file.BusyNodes)
}

// Backup writes what the file has, also without a majority.
func (s *Store) Backup(ctx context.Context, w io.Writer, b store.Backup) error {
	return s.file.Backup(ctx, w, b)
}

// Limit returns how many bytes the file may use.
func (s *Store) Limit() int64 { return s.file.Limit() }

// Needed returns how many bytes the local file spares for open steps.
func (s *Store) Needed() store.NeededBytes { return s.file.Needed() }

// HasUnbegun reports whether the local file may have a queued run that did not start yet.
func (s *Store) HasUnbegun() bool { return s.file.HasUnbegun() }

// HasWork reports whether the local file may have a run in any state, or a schedule.
func (s *Store) HasWork() bool { return s.file.HasWork(s.life) }
