package replica

import (
	"context"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of the log. The file has only those entries whose changes it may lack. Memory has more, for members that are
// behind.
const (
	minLog      = 1 << 20                // Bytes in memory.
	maxLog      = 16 << 20               // The same, while a member needs them. Beyond that, it copies the file.
	maxLag      = 256                    // By how many entries a member may be behind and still count as current.
	saveAfter   = time.Second            // How long applied entries wait for others, with which they share pages.
	idleAfter   = 100 * time.Millisecond // They wait only this long if no other follows.
	maxUnsaved  = 512 << 10              // Beyond that many bytes, they wait no longer.
	saveTimeout = time.Minute            // A disk that takes longer counts as failed.
)

// A memoryLog is the log as Raft reads it.
type memoryLog struct {
	*raft.MemoryStorage
	state *store.LogState
}

// Snapshot describes what is applied. The receiver copies the entries by itself.
func (l memoryLog) Snapshot() (*raftpb.Snapshot, error) { return snapshotOf(*l.state), nil }

// snapshotOf returns a Raft snapshot with the members and the applied position of s. It has no history entries, because
// the receiver copies those from the file.
func snapshotOf(s store.LogState) *raftpb.Snapshot {
	// AutoLeave belongs to joint consensus, which is not used: members change one at a time.
	members := &raftpb.ConfState{AutoLeave: new(false)}
	for _, m := range s.Members {
		if m.IsVoter {
			members.Voters = append(members.Voters, m.ID)
		} else {
			members.Learners = append(members.Learners, m.ID)
		}
	}
	return &raftpb.Snapshot{Data: store.Marshal(s.Roster), Metadata: &raftpb.SnapshotMetadata{ConfState: members, Index: &s.Applied, Term: &s.AppliedTerm}}
}

// A saver is what a node has yet to write. Raft goes on meanwhile, so a slow disk stops no heartbeats.
type saver struct {
	wake         chan struct{}
	idle         *time.Timer
	mustSave     bool
	isSaving     bool
	saved        store.LogState
	logOnlyUntil time.Time         // Until then, a write of the log leaves out the applied entries.
	unsavedBytes int               // The bytes of those that no write has taken.
	firstUnsaved uint64            // The first index that the file lacks.
	responses    []*raftpb.Message // They are sent when all before them is on disk (L1).
}

func newSaver(l store.Log) saver {
	return saver{wake: make(chan struct{}, 1), idle: time.NewTimer(idleAfter), saved: l.LogState, firstUnsaved: l.Last + 1}
}

// loadLog fills Raft's in-memory log at a start. A snapshot stands for what is applied, and entries follow it. A member
// that just joined has applied nothing, and gets no snapshot.
func (n *node) loadLog(entries []store.LogEntry) {
	n.log = memoryLog{raft.NewMemoryStorage(), &n.LogState}
	if n.Applied > 0 {
		panicIfUnfit(n.log.ApplySnapshot(snapshotOf(n.LogState)))
	}
	panicIfUnfit(n.log.SetHardState(&raftpb.HardState{Term: new(n.Term), Vote: new(n.Vote), Commit: new(n.Commit)}))
	for _, e := range entries {
		panicIfUnfit(n.log.Append([]*raftpb.Entry{{Index: &e.Index, Term: &e.Term, Type: raftpb.EntryType(e.Type).Enum(), Data: e.Data}}))
	}
}

// appendLog copies Raft's storage request m (term and vote, snapshot, entries) into memory, and wakes the goroutine
// that saves the log. That goroutine sends the responses of m afterwards. mustSave says that they need a write to disk
// first. n.mu is held.
func (n *node) appendLog(m *raftpb.Message, mustSave bool) {
	// Raft sets these three fields only if one of them changed.
	if m.Term != nil {
		n.Term = m.GetTerm()
		n.Vote = m.GetVote()
		n.Commit = m.GetCommit()
	}
	// A snapshot has only the members and the log position. The data is in the leader's history file, which n has
	// copied by now. If that file contradicts the log, panicIfUnfit raises a panic that stops n.
	if snapshot := m.GetSnapshot(); snapshot != nil {
		n.Roster = store.Roster{}
		panicIfUnfit(store.Unmarshal(snapshot.GetData(), &n.Roster))
		panicIfUnfit(n.log.ApplySnapshot(snapshot))
		n.Applied, n.AppliedTerm = snapshot.GetMetadata().GetIndex(), snapshot.GetMetadata().GetTerm()
		n.Last, n.firstUnsaved = n.Applied, n.Applied+1
		// The next save must be a full one, because replaying the saved log would not lead to this state.
		n.logOnlyUntil = time.Time{}
		// Wake those who wait for entries to be applied.
		n.progress.send()
		mustSave = true
	}
	if entries := m.GetEntries(); len(entries) > 0 {
		panicIfUnfit(n.log.Append(entries))
		n.Last = entries[len(entries)-1].GetIndex()
		// A new leader may overwrite entries that were already saved.
		n.firstUnsaved = min(n.firstUnsaved, entries[0].GetIndex())
	}
	n.mustSave = n.mustSave || mustSave
	n.responses = append(n.responses, m.GetResponses()...)
	chans.TrySend(n.wake, struct{}{})
}

// stage gives the file the entries of a command from that Raft term. All members apply it, so only the one that has led the
// term counts the runs that it ends. Those of an import have ended earlier. n.mu is held.
func (n *node) stage(entries []*store.Entry, term uint64, isImport bool) {
	if term == n.ledTerm && !isImport {
		n.s.file.StageOwn(entries)
	} else {
		n.s.file.Stage(entries)
	}
}

// logged returns the entries of the in-memory Raft log from index first to last inclusive, whatever their size. n.mu is
// held.
func (n *node) logged(first, last uint64) []*raftpb.Entry {
	if first > last {
		return nil
	}
	entries, _ := n.log.Entries(first, last+1, math.MaxUint64) // Its callers ask only for entries that it has.
	return entries
}

// keepSaving saves the Raft log whenever it grows, until n stops or a save fails. When n is idle or stops, it passes
// true to save, which then also writes the applied entries that wait in memory.
func (n *node) keepSaving() {
	defer n.idle.Stop()
	for err := error(nil); err == nil; {
		select {
		case <-n.wake:
			err = n.save(false)
		case <-n.idle.C:
			err = n.save(true)
		case <-n.life.Done():
			_ = n.save(true) // After a failure, the entries are applied again at the next start.
			return
		}
	}
}

// save writes what Raft needs on disk in one transaction, and only then sends the responses that depend on it. Under
// load it writes just the log, and lets applied entries gather for saveAfter or up to maxUnsaved bytes, so that fewer
// disk pages are written. With isIdle, applied entries are written even if Raft needs nothing. A failure stops n.
func (n *node) save(isIdle bool) error {
	n.mu.Lock()
	l := store.Log{File: n.file, LogState: n.LogState}
	for _, e := range n.logged(n.firstUnsaved, n.Last) {
		l.Entries = append(l.Entries, store.LogEntry{Index: e.GetIndex(), Term: e.GetTerm(), Type: int32(e.GetType()), Data: e.GetData()})
	}
	isNeeded := n.mustSave || isIdle && n.Applied != n.saved.Applied
	onlyLog := !isIdle && n.unsavedBytes < maxUnsaved && time.Now().Before(n.logOnlyUntil)
	if onlyLog {
		// Keep the saved position, so that a restart applies the unwritten entries again from the log.
		l.Applied, l.AppliedTerm = n.saved.Applied, n.saved.AppliedTerm
	} else if isNeeded {
		n.unsavedBytes, n.logOnlyUntil = 0, time.Now().Add(saveAfter)
	}
	responses := n.responses
	n.responses, n.firstUnsaved = nil, n.Last+1
	// While isSaving is set, an election does not time out, because votes may be waiting for a slow disk.
	n.mustSave, n.isSaving = false, isNeeded
	n.mu.Unlock()
	if isNeeded {
		if err := n.write(l, onlyLog); err != nil {
			n.stop(err)
			return err
		}
	}
	n.withRaft(func() {
		if isNeeded {
			n.saved, n.isSaving = l.LogState, false
		}
		n.send(responses...)
	})
	return nil
}

// write saves l. Unless onlyLog is set, it also saves the applied entries. The write does not end with n.life, because
// a stopping node saves once more.
func (n *node) write(l store.Log, onlyLog bool) error {
	ctx, stop := context.WithTimeout(context.Background(), saveTimeout)
	defer stop()
	if onlyLog {
		return n.s.file.ExtendLog(ctx, l)
	}
	return n.s.file.SaveLog(ctx, l)
}

// compact drops old applied entries from the in-memory log. It keeps minLog bytes, and up to maxLog while a follower
// still needs them. A follower that is further behind must copy the file. n.mu is held.
func (n *node) compact() {
	const overhead = 128 // Bytes of an entry besides its data.
	common := n.Applied  // All members have the entries up to here.
	for _, f := range n.followers() {
		common = min(common, f.match)
	}
	first, _ := n.log.FirstIndex() // It never fails.
	size := 0
	for _, e := range slices.Backward(n.logged(first, n.Applied)) {
		size += overhead + len(e.GetData())
		if size > maxLog || size > minLog && e.GetIndex() <= common {
			panicIfUnfit(n.log.Compact(e.GetIndex()))
			return
		}
	}
}
