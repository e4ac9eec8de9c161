package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Status describes a store.
type Status struct {
	ID        identity.UUID // Of the file. It changes when the store begins anew.
	IsDurable bool          // The file outlives the process.
	Oldest    time.Time     // How far back the entries of all owners reach.
	Reach     time.Duration // How long ago that was at least, even if the wall clock is wrong.
	Bytes     int64         // How much of the file is in use.
	Dropped   uint64        // How many entries were never written.
	Lost      uint64        // How many were dropped, damaged or set aside, and have not been copied back.
	Short     bool          // The limit on the size has removed records that are younger than Config.Age.
	Evicted   uint64        // How many records it has removed.
	// DroppedCalls is how many failed calls have not got to the store. Package history sets it.
	DroppedCalls uint64
	// EvictedCalls is how many this store has removed since it was opened, because they exceeded their share.
	EvictedCalls uint64
	// IsTrimmed says that a limit has set Oldest. Otherwise the history began then.
	IsTrimmed bool
	// IsSalvaging says that the store is still reading the entries of a damaged file.
	IsSalvaging bool
	// IsUnreadable says that there is a file, but the store cannot read it now. ID is zero then, and without a file.
	IsUnreadable bool
	// IsFailing says that nothing can be written, the file is of a later release, or entries are lost. What the
	// limit on the size costs does not count.
	IsFailing bool
	Failure   error // Why nothing can be written now, or nil.
	Problem   error // That, and anything else that an operator should mend.
	// IsWarning says that Problem has only advice and past losses, and no present fault.
	IsWarning bool
}

// AddFault appends a present fault to Problem, which is then no longer a mere warning. It ignores nil.
func (s *Status) AddFault(err error) {
	if err != nil {
		s.AddWarning(err)
		s.IsWarning = false
	}
}

// AddWarning adds advice or a past loss to Problem. err must not be nil. IsWarning is set only for the first problem,
// so that an earlier fault is not downgraded.
func (s *Status) AddWarning(err error) {
	if s.Problem == nil {
		s.Problem = err
		s.IsWarning = true
		return
	}
	s.Problem = finding.Join("; also, ", s.Problem, err)
}

// Status returns the size of the history, how far back it is complete, and the problems that an operator should know
// of.
func (s *Store) Status() Status {
	s.mu.Lock()
	// Dropped counts all entries that were never written, and Lost those that are still missing or damaged.
	status := Status{Oldest: s.opened.UTC(), Dropped: s.dropped, Lost: s.missing.count(), Failure: s.failure}
	status.AddFault(s.failure)
	status.AddFault(s.newerFormatErr)
	status.IsFailing = s.failure != nil || s.newerFormatErr != nil
	s.mu.Unlock()
	status.EvictedCalls = s.evictedCalls.Load()
	s.reportMissing(&status)
	f := s.file.Load()
	// If there is no file or the read fails, ID stays zero, which is tested below.
	_ = f.read(func(t *txn) {
		st := &t.state
		status.ID = f.id
		status.IsDurable = !f.temporary
		status.Bytes = f.used(t)
		// Salvaging means that entries are still being read from a damaged file.
		status.IsSalvaging = st.IsSalvaging
		// The history is complete since Oldest. That was at least Reach ago, even if the wall clock is wrong.
		status.Oldest, status.Reach = t.reach(st.Evicted)
		// Since is when the history began. Expired and Evicted are the times up to which the limits on age and size
		// removed entries.
		status.IsTrimmed = st.Expired > st.Since || st.Evicted > 0
		// The history is short if the size limit removed entries that the age limit would still keep.
		status.Short, status.Evicted = st.Evicted > 0 && st.Evicted >= st.Clock.ago(s.cfg.Age), st.Evictions
		// SetAside counts the entries lost with a damaged file. They are reported until they would have expired anyway,
		// or the operator removes that file.
		if s.hasUnacceptedLoss(st) {
			status.Lost += st.SetAside
			status.AddWarning(fmt.Errorf("the history was damaged and has lost records; check the disk; then remove %s to accept the loss, "+
				"or stop all servers, and restore a backup on each with: tandem restore FILE --replace --state-dir %s", filepath.Join(s.cfg.Dir, damagedName), usererr.Quote(s.cfg.Dir)))
		}
		// These are the writes that were recently lost to damage in the Raft log.
		if n := st.lostCommits(); n > 0 {
			status.Lost += n
			status.AddWarning(fmt.Errorf("the log of the history was damaged and has lost %d commits, so runs may be missing or run again; "+
				"check the disk; without a copy, they are given up after a day", n))
		}
		s.reportRoom(f, st, &status)
	})
	status.IsUnreadable = status.ID == identity.UUID{} && s.hasFile()
	status.IsFailing = status.IsFailing || status.Lost > 0
	return status
}

// reportMissing adds the lost records to the problem of status. If at least one is damaged, that is a fault, because
// its idempotency key stays blocked. Records that were only never written are a warning.
func (s *Store) reportMissing(status *Status) {
	if status.Lost == 0 {
		return
	}
	err := fmt.Errorf("%d records of the history are damaged or could not be written, and no copy has replaced them yet; "+
		"check the disk; without a copy, they are given up after a day", status.Lost)
	damaged := s.missing.some(1, func(a absence) bool { return a.isDamaged })
	if len(damaged) > 0 {
		status.AddFault(err)
	} else {
		status.AddWarning(err)
	}
}

// reportRoom adds the worst current effect of the size limit to the problem of status. It is a fault if the disk is
// full or starts are refused, and otherwise a warning.
func (s *Store) reportRoom(f *file, st *state, status *Status) {
	limit := s.limit(f)
	advice, add := "raise --history-size", status.AddWarning
	// This lower limit is set only while the disk is full.
	if f.fullDiskLimit.Load() > 0 {
		advice, add = "make room on its disk", status.AddFault
	}
	switch {
	// Test the worst case, in which one owner has all idempotency keys.
	case !HasRoomForKey(limit, st.Bytes[keyed], st.Bytes[keyed]):
		status.AddFault(fmt.Errorf("the history has no room for more keys, so starts with a new Idempotency-Key are refused; %s", advice))
	// The size limit removed entries that the age limit would still keep.
	case status.Short:
		add(fmt.Errorf("the history is full, and reaches back only to %s; %s, or lower --history-age", status.Oldest.Format(time.RFC3339), advice))
	case f.fullDiskLimit.Load() > 0:
		add(fmt.Errorf("the disk of the history is full, so old results and records make room for new ones; %s, or lower --history-size", advice))
	// The difference is all stored bytes minus those that the size limit may evict. It consists mainly of open runs and
	// entries with idempotency keys. Report it if it exceeds the part of the limit that queued runs may use.
	case status.Bytes > limit && bytesBelowClass(st.Bytes, classes)-bytesBelowClass(st.Bytes, keyed) > QueueShare(limit):
		add(fmt.Errorf("open runs and keys make the history larger than its limit; %s", advice))
	}
}

// reach returns since when the file has all entries, and how long ago that was at least. That is the latest of the
// file's start, the end of what expired, and the moment after evicted, the newest entry that the size limit removed.
func (t *txn) reach(evicted moment) (oldest time.Time, ago time.Duration) {
	st := &t.state
	oldest, latest := st.Clock.wall(max(st.Since, st.Expired, evicted+1))
	// The file has its own clock, which runs only while the file is open. wall converts a reading to the earliest and
	// latest possible wall-clock times, which differ because a long downtime looks like a wrong clock. Use the latest,
	// which promises least, unless the creation time of the oldest entry proves an earlier one.
	if first := t.firstBorn(); first.IsZero() || first.After(latest) {
		oldest = latest
	} else if first.After(oldest) {
		oldest = first.UTC().Truncate(time.Millisecond)
	}
	now, _ := st.Clock.wall(st.Clock.Now)
	return oldest, now.Sub(latest)
}

// maxDamagedCompared is how many damaged entries are compared with a query. With more, any query may lack one.
const maxDamagedCompared = 256

// Covers returns since when the store has all runs that q selects, and whether one of them may be damaged.
func (s *Store) Covers(q journal.RunQuery) (oldest time.Time, isDamaged bool) {
	ids := s.missing.some(maxDamagedCompared, func(a absence) bool { return a.isDamaged })
	oldest = s.opened.UTC()
	// Without a readable file, the store covers only the time since it was opened. Status reports the failure.
	_ = s.file.Load().read(func(t *txn) {
		evicted := t.state.Evicted
		// The size limit evicts by owner, so the runs of one owner may reach further back.
		if q.By != "" {
			evicted = t.usage(ownerOf(q.By)).evicted
		}
		// The file is complete since it began, or since the limits on age and size last removed something.
		oldest, _ = t.reach(evicted)
		// With too many damaged entries to compare, assume that q selects one.
		isDamaged = len(ids) == maxDamagedCompared
		for _, id := range ids {
			// runs searches the indexes for the highest match below its argument, and successor(key) is the key just
			// above. So found equals key if q may select the entry. get, here without the body, returns nil if the
			// entry is still unreadable.
			key := t.sortKeyOf(id)
			found, _ := t.runIndex().runs(&q)(successor(key))
			isDamaged = isDamaged || found == key && t.get(id, false) == nil
		}
	})
	return oldest, isDamaged
}

// ErrNoRoomForKey says that keys have used up their share of the size. The text follows the name of a registrar.
var ErrNoRoomForKey = errors.New("its history has no room for more keys")

// AdmitsKey returns why the store cannot keep another idempotency key of an owner, or nil. That depends on the bytes
// that all keys use, and on those of the owner's keys.
func (s *Store) AdmitsKey(owner string) (err error) {
	f := s.file.Load()
	f.view(func(t *txn) {
		// Tx is nil if there is no readable file.
		if t.Tx == nil {
			err = ErrNotSaved
		} else if !HasRoomForKey(s.limit(f), t.state.Bytes[keyed], t.usage(ownerOf(owner)).bytes[keyed]) {
			err = ErrNoRoomForKey
		}
	})
	return err
}

// File returns the id of the store's database file, or zero while there is none that can be read.
func (s *Store) File() identity.UUID {
	if f := s.file.Load(); f != nil && f.broken.Load() == nil {
		return f.id
	}
	return identity.UUID{}
}

// Failure returns why nothing can be written now, or nil.
func (s *Store) Failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}
