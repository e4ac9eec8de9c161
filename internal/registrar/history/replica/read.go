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
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	readTimeout    = 5 * time.Second // How long a read waits for the log.
	runningTimeout = time.Second     // The same for a running run, about which its node can be asked.
	// failureDelay delays a failure while other registrars are served. Nodes then ask those, and take the first answer.
	failureDelay = 400 * time.Millisecond
)

var errSlow = errors.New("the history does not answer in time: the registrars are electing a leader, or their disks are slow")

// sync waits until the file has all that is committed, and all that this registrar has put, except for events.
func (s *Store) sync(ctx context.Context) error {
	if h := s.records.state(); h.isDown() {
		return h.failure
	}
	ctx, stop := context.WithTimeoutCause(ctx, readTimeout, errSlow)
	defer stop()
	if err := s.records.Await(ctx, nil); !isReadable(err) {
		return err
	}
	return nil
}

// read waits until the file is current, and returns what get finds there. With an error, that may be out of date.
func read[T any](ctx context.Context, s *Store, get func() T) (T, error) {
	file := s.file.File()
	err := s.sync(ctx)
	if v := s.view.Load(); err != nil && v.count(func(h hello) bool { return h.IsServed }) > 1 {
		pause(ctx, failureDelay, nil)
	}
	found := get()
	if s.file.File() != file {
		err = store.ErrOtherFile
	}
	return found, err
}

// isFinal reports whether the file has the last record of a run. Then a read of it need not wait for the log.
func (s *Store) isFinal(id identity.UUID) bool {
	n, e := s.member(), s.file.Head(id)
	if n == nil || !n.state().IsVoter() || e == nil {
		return false
	}
	return e.Record != nil && e.Record.Run.IsOver() && e.Source >= store.FromReport
}

// Get returns the entry for each id, or nil. The record of a run has its body only if whole is set.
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
	return read(ctx, s, func() (entries []*store.Entry) {
		for _, id := range ids {
			entries = append(entries, get(id))
		}
		return entries
	})
}

// Runs is [store.Store.Runs]. Without a majority, it returns the runs that have ended, and an error.
func (s *Store) Runs(ctx context.Context, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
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
	found, err = read(ctx, s, func() (found []*store.Entry) {
		found, more = s.file.Runs(q, selects)
		return found
	})
	if err != nil {
		found = slices.DeleteFunc(found, (*store.Entry).IsOpen)
		return found, more && len(found) > 0, err
	}
	if _, isDamaged := s.file.Covers(q); isDamaged {
		err = errors.New("it has a damaged record that belongs in this answer")
	}
	return found, more, err
}

// Calls is [store.Store.Calls].
func (s *Store) Calls(ctx context.Context, q journal.RunQuery) (calls []journal.Run, more bool, err error) {
	calls, err = read(ctx, s, func() (calls []journal.Run) {
		calls, more = s.file.Calls(q)
		return calls
	})
	return calls, more, err
}

// Covers returns how far back the store has all runs of an owner, or of all owners, and whether a limit has set that.
func (s *Store) Covers(_ context.Context, owner string) (oldest time.Time, isTrimmed bool, err error) {
	status := s.file.Status()
	oldest, _ = s.file.Covers(journal.RunQuery{By: owner})
	switch {
	case status.Failure != nil && status.Dropped > 0:
		err = errors.New("it cannot save its history, and lacks a part of it")
	case status.ID == identity.UUID{}:
		err = errors.New("it has no history file that it can read")
	}
	return oldest, status.IsTrimmed, err
}

// Events is [store.Store.Events].
func (s *Store) Events(ctx context.Context, id string, limit int) ([]*store.Entry, error) {
	ctx, stop := context.WithTimeoutCause(ctx, readTimeout, errSlow)
	defer stop()
	if !s.records.state().isDown() && slices.ContainsFunc(s.events.Entries(), store.Explains(id)) {
		_ = s.events.Await(ctx, nil) // The read fails, too.
	}
	return read(ctx, s, func() []*store.Entry { return s.file.Events(id, limit) })
}

// Tallies is [store.Store.Tallies].
func (s *Store) Tallies(ctx context.Context, q queue.TallyQuery, yield func(*queue.Tally)) error {
	damage, err := read(ctx, s, func() error { return s.file.Tallies(q, yield) })
	return cmp.Or(err, damage)
}

// Holder is [store.Store.Holder].
func (s *Store) Holder(ctx context.Context, key journal.Hash) (*journal.Claim, error) {
	return read(ctx, s, func() *journal.Claim { return s.file.Holder(key) })
}

// OpenOn is [store.Store.OpenOn].
func (s *Store) OpenOn(ctx context.Context, node identity.UUID, limit int) ([]*store.Entry, error) {
	return read(ctx, s, func() []*store.Entry { return s.file.OpenOn(node, limit) })
}

// CancelsFor is [store.Store.CancelsFor].
func (s *Store) CancelsFor(ctx context.Context, node identity.UUID, limit int) (cancels []journal.KeptCancel, more bool, err error) {
	cancels, err = read(ctx, s, func() (cancels []journal.KeptCancel) {
		cancels, more = s.file.CancelsFor(node, limit)
		return cancels
	})
	return cancels, more, err
}

// BusyNodes is [store.Store.BusyNodes].
func (s *Store) BusyNodes(ctx context.Context) (map[identity.UUID]bool, error) {
	return read(ctx, s, s.file.BusyNodes)
}

// NodesWithCancels is [store.Store.NodesWithCancels]. It may lag behind, because its callers repeat it.
func (s *Store) NodesWithCancels(context.Context) (map[identity.UUID]bool, error) {
	return s.file.NodesWithCancels(), nil
}

// Backup writes what the file has, also without a majority.
func (s *Store) Backup(ctx context.Context, w io.Writer, b store.Backup) error {
	return s.file.Backup(ctx, w, b)
}

// Limit is [store.Store.Limit].
func (s *Store) Limit() int64 { return s.file.Limit() }

// HasUnbegun is [store.Store.HasUnbegun].
func (s *Store) HasUnbegun() bool { return s.file.HasUnbegun() }
