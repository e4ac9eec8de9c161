package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of one round.
const (
	roundCalls    = 256
	roundBytes    = 2 << 20 // Of the requests.
	roundRuns     = 256     // How many runs it ends, and how many it assigns.
	roundAssigned = 96      // How many it assigns if each has maxWeight.
	// roundWritten is the bytes of writes after which bulk changes wait for the next round.
	roundWritten = 4 << 20
)

// A round is the transaction in which the dispatcher handles a batch of requests. It reads entries once, collects all
// writes for one commit, and holds back the notices for nodes until that has succeeded. Reads see the round's own
// writes. A leader term reuses one value for all of its rounds.
type round struct {
	store      LeaderTerm
	ahead      prefetchCache // It outlasts the round.
	atNodes    assignedCache // So does this.
	senderTime time.Time     // When the latest request was sent, by the clock of its sender.

	now          time.Time                      // When the round began.
	entries      map[identity.UUID]*store.Entry // Those that were read or written; nil for an id that has none.
	writes       map[identity.UUID]*store.Entry
	writtenBytes int                             // Bytes of the writes.
	notices      map[identity.UUID]*queue.Notice // By node.
}

// begin starts a new round, the transaction for one batch of requests. It forgets the previous round's reads, writes
// and messages to nodes, and drops the prefetched runs if they are old.
func (rd *round) begin(now time.Time) {
	rd.now, rd.writtenBytes = now, 0
	rd.entries = make(map[identity.UUID]*store.Entry)
	rd.writes = make(map[identity.UUID]*store.Entry)
	rd.notices = make(map[identity.UUID]*queue.Notice)
	rd.ahead.expire(now)
}

// isFull reports whether the commit is so large that work which can wait should be left to the next round.
func (rd *round) isFull() bool { return rd.writtenBytes >= roundWritten }

// confirmedTime returns the latest time that both this clock and that of another process have reached. So one clock
// that is far ahead cannot make everything look old.
func (rd *round) confirmedTime() time.Time {
	return slices.MinFunc([]time.Time{rd.now, rd.senderTime}, time.Time.Compare)
}

// read loads the entries ids from the store into rd, the dispatcher's current transaction. It skips zero ids, and those
// that rd already read or wrote, so that uncommitted changes are not overwritten. It modifies ids.
func (rd *round) read(ctx context.Context, ids []identity.UUID) error {
	ids = slices.DeleteFunc(ids, func(id identity.UUID) bool {
		if e := rd.atNodes.entries[id]; e != nil {
			rd.entries[id] = e
		}
		_, isRead := rd.entries[id]
		return isRead || id == identity.UUID{}
	})
	if len(ids) == 0 {
		return nil
	}
	found, err := rd.store.Get(ctx, ids, true /* with bodies */)
	for i, e := range found {
		rd.entries[ids[i]] = e
	}
	return err
}

// runAt returns the entry of a run that the current transaction has read or written, or nil. The store also has entries
// that are not runs, and those have no Record.
func (rd *round) runAt(id identity.UUID) *store.Entry {
	if e := rd.entries[id]; e != nil && e.Record != nil {
		return e
	}
	return nil
}

// write adds e to the round's commit, replacing an earlier write with the same id. Later reads in the round see e, and
// a prefetched copy is dropped as stale.
func (rd *round) write(e *store.Entry) {
	rd.entries[e.ID()] = e
	rd.writes[e.ID()] = e
	rd.writtenBytes += e.Size()
	rd.ahead.remove(e.ID())
	rd.atNodes.update(e)
}

// commit stores the round's writes atomically. With hasAnswers, it commits even if there are no writes, because the
// commit proves that this registrar is still the leader and its answers are current.
func (rd *round) commit(ctx context.Context, hasAnswers bool) error {
	if !hasAnswers && len(rd.writes) == 0 {
		return nil
	}
	return rd.store.Commit(ctx, slices.Collect(maps.Values(rd.writes)))
}

// flush commits the writes so far, and begins another round. It is for work that answers no request.
func (rd *round) flush(ctx context.Context) error {
	err := rd.commit(ctx, false)
	rd.begin(time.Now())
	return err
}

// noticeFor returns the message that is sent to node after this round commits, for the caller to add to. It creates the
// message on first use.
func (rd *round) noticeFor(node identity.NodeID) *queue.Notice {
	if rd.notices[node.UUID] == nil {
		rd.notices[node.UUID] = new(queue.Notice)
	}
	return rd.notices[node.UUID]
}

// ownRun returns the run id if the round read it and it belongs to the same owner as the caller by, and otherwise nil.
// The owner of the caller "alice/bob" is "alice".
func (rd *round) ownRun(id identity.UUID, by string) *journal.Run {
	if e := rd.runAt(id); e != nil && spread.OwnerOf(e.Record.Run.By) == spread.OwnerOf(by) {
		return &e.Record.Run
	}
	return nil
}

// writeNote adds a note, a stored piece of the dispatcher's state, to the round's commit, and returns it. Unless old is
// nil, the note replaces old: it has the same id and a higher revision.
func (rd *round) writeNote(old *store.Note, kind store.NoteKind, data []byte) *store.Note {
	n := &store.Note{ID: identity.New(), Kind: kind, Data: data, Changed: rd.now}
	if old != nil {
		n.ID, n.Revision = old.ID, old.Revision+1
	}
	rd.write(&store.Entry{Note: n})
	return n
}

// deleteNote deletes a note from the store, by writing a tombstone for it.
func (rd *round) deleteNote(n *store.Note) {
	rd.write(&store.Entry{Note: &store.Note{ID: n.ID, Kind: n.Kind, Revision: n.Revision}, Released: true})
}

// writeAging writes a piece of the queue's state (a note) that the store expires by itself, such as the size of a
// batch. The round must have read id. The revision is above that of the old note, and otherwise comes from the clock.
// So the new note also wins on a replica that still has a revision which already expired here.
func (rd *round) writeAging(id identity.UUID, owner string, data []byte) {
	// All such notes have the kind NoteSize, whatever their data is.
	n := &store.Note{ID: id, Kind: store.NoteSize, Owner: owner, Data: data, Revision: rd.clockRevision()}
	if old := rd.entries[id]; old != nil && old.Note != nil {
		n.Revision = max(n.Revision, old.Note.Revision+1)
	}
	rd.write(&store.Entry{Note: n})
}

// clockRevision returns a revision for a note that rises with the time.
func (rd *round) clockRevision() uint32 {
	// The version of a note is twice its revision, and has 32 bits. Whole seconds would overflow that in 2038.
	const secondsPerRevision = 4
	return uint32(rd.now.Unix() / secondsPerRevision)
}

// hasCome reports whether t is set, and not in the future.
func (rd *round) hasCome(t time.Time) bool { return !t.IsZero() && !rd.now.Before(t) }

// timeAfter returns the time after d, rounded up to the milliseconds that the store keeps.
func (rd *round) timeAfter(d time.Duration) time.Time {
	return rd.now.Add(d + time.Millisecond - 1).UTC().Truncate(time.Millisecond)
}

// maxAssignedBytes is the size of an assignedCache. The facts about further runs cost a read.
const maxAssignedBytes = 16 << 20

// An assignedCache has the entries of the runs that nodes have, as this term has written them. Nobody else changes them (W4).
type assignedCache struct {
	entries map[identity.UUID]*store.Entry
	bytes   int
}

// update replaces what c has of e, which is being written.
func (c *assignedCache) update(e *store.Entry) {
	id := e.ID()
	if old := c.entries[id]; old != nil {
		c.bytes -= old.Size()
		delete(c.entries, id)
	}
	if e.IsOpen() && !e.IsWaiting() && c.bytes < maxAssignedBytes {
		c.entries[id] = e
		c.bytes += e.Size()
	}
}
