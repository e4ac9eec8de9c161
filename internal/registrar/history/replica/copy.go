package replica

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

// Files are compared and copied a page at a time. So neither side needs a long transaction, or memory for more.
const (
	pageSize  = 2048    // Versions.
	copyBytes = 2 << 20 // Of entries.
)

// A question goes to a file or to a member, and is refused if that has changed. It asks for one thing.
type question struct {
	File   identity.UUID `cbor:"1,keyasint,omitzero"`
	Member uint64        `cbor:"2,keyasint,omitempty"`

	After     *identity.UUID  `cbor:"3,keyasint,omitempty"` // The next page of versions.
	Get       []identity.UUID `cbor:"4,keyasint,omitempty"`
	WantsPast bool            `cbor:"5,keyasint,omitempty"`
	Commit    *store.Command  `cbor:"6,keyasint,omitempty"`
	IsSolo    bool            `cbor:"7,keyasint,omitempty"` // No other file has had the entries of that import.
}

type answer struct {
	Error    string          `cbor:"1,keyasint,omitempty"`
	Versions []store.Change  `cbor:"2,keyasint,omitempty"`
	Entries  []*store.Entry  `cbor:"3,keyasint,omitempty"`
	Damaged  []identity.UUID `cbor:"4,keyasint,omitempty"`
	Read     int             `cbor:"5,keyasint,omitempty"` // For how many of the ids these two are the answer.
	Past     rounds.Register `cbor:"6,keyasint,omitzero"`
	Applied  uint64          `cbor:"7,keyasint,omitempty"` // The leader's index after the commit.
}

func (s *Store) ask(ctx context.Context, to hello, q question) (*answer, error) {
	q.File, q.Member = to.File, to.Log.Member
	return s.link.ask(ctx, to.ID.String(), q)
}

// answer serves a request of another registrar, which may ask to commit entries to the Raft log, for a page of entry
// versions, for the last consensus round in a file of format 1, or for copies of entries.
func (s *Store) answer(ctx context.Context, q *question) (a answer, err error) {
	switch {
	case q.Commit != nil:
		// A commit goes to the whole group, so answerCommit checks only the Raft leader, and not its file.
		return s.answerCommit(ctx, q)
	case q.After != nil:
		a.Versions, err = s.versions(ctx, *q.After)
	case q.WantsPast: // See package rounds.
		a.Past = s.file.Register()
	default:
		a.Entries, a.Damaged, a.Read = s.file.Copies(q.Get, copyBytes)
	}
	// The request names the file and Raft member that the sender expects. Checking after the read also catches a file
	// that was replaced during it.
	if s.file.File() != q.File || s.nodeState().Member != q.Member {
		return a, store.ErrOtherFile
	}
	return a, err
}

// answerCommit commits entries that another registrar forwarded. It refuses unless this is the leader that q names, and
// all commits of earlier terms are applied. An import, which comes from a file outside the Raft group, is first reduced
// to what the group lacks. The answer has the log index that the sender must apply to see the entries.
func (s *Store) answerCommit(ctx context.Context, q *question) (a answer, err error) {
	n := s.runningNode()
	if n == nil {
		return a, errNoLeader
	}
	state, c := n.state(), q.Commit
	c.Entries = store.Valid(c.Entries)
	switch {
	case state.Member != q.Member || !state.leads() || state.AppliedTerm != state.Term:
		err = errNoLeader
	case c.IsImport:
		// IsSolo says that no other file ever had these entries, so their queued runs cannot have run elsewhere, and
		// may start without an operator's approval.
		if c.Entries = s.admit(c.Entries, q.IsSolo); len(c.Entries) > 0 {
			err = n.commit(ctx, state.epoch, c)
		}
	// Other entries go through the outbox, where they merge with the copies that nodes sent here directly.
	default:
		err = s.Write(ctx, c.Entries)
	}
	// The epoch is a context that ends when the leader or term changes. The index may then be stale.
	return answer{Applied: n.state().Applied}, cmp.Or(err, context.Cause(state.epoch))
}

// admit returns those entries of a joining registrar's file that the Raft group lacks. Queued runs may have run
// elsewhere, so they are marked to wait for an operator's approval, unless isSolo says that no other file ever had
// them. An entry that differs only by that mark is skipped, because the group knows best about its own runs.
func (s *Store) admit(entries []*store.Entry, isSolo bool) (admitted []*store.Entry) {
	held := 0
	for _, e := range entries {
		// Restored is that mark, and raises the version. Compare without it.
		released := *e
		released.Restored = false
		if s.file.Has(e.ID(), released.Version()) {
			continue
		}
		// A lone file was another store. While only some of its segments had arrived, its nodes would show a rollback.
		if isSolo && e.IsNote(store.NoteSegment) {
			continue
		}
		if e.IsUnbegun() && !isSolo {
			e = e.Held()
			held++
		}
		admitted = append(admitted, e)
	}
	s.logHeld(held)
	hasSchedule := slices.ContainsFunc(admitted, func(e *store.Entry) bool { return e.IsNote(store.NoteSchedule) })
	if held > 0 || hasSchedule && !isSolo {
		admitted = append(admitted, store.HoldNote(queue.HoldImport, time.Now()))
	}
	return admitted
}

// versions returns a page of the file's ids above after, with their versions. A zero after asks for the first page.
func (s *Store) versions(ctx context.Context, after identity.UUID) ([]store.Change, error) {
	if after == (identity.UUID{}) {
		// Versions reads only the disk, so an empty write first flushes the entries that wait in memory.
		if err := s.file.Write(ctx, nil); err != nil {
			return nil, err
		}
	}
	return s.file.Versions(s.file.File(), after, pageSize)
}

// A difference has the versions of an entry in two files. Zero stands for none.
type difference struct {
	id          identity.UUID
	own, theirs uint32
}

func (d difference) isBehind() bool { return d.own < d.theirs }
func (d difference) isAhead() bool  { return d.own > d.theirs }

// idsWhere returns the ids of the differences for which is returns true.
func idsWhere(page []difference, is func(difference) bool) (ids []identity.UUID) {
	for _, d := range page {
		if is(d) {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// compare calls visit with the entries whose versions differ between this registrar's history file and that of the
// registrar other, a page at a time and in the order of their ids.
func (s *Store) compare(ctx context.Context, other hello, visit func([]difference) error) error {
	for after, more := (identity.UUID{}), true; more; {
		// Each side lists up to pageSize ids above after, with their versions.
		a, err := s.ask(ctx, other, question{After: &after})
		if err != nil {
			return err
		}
		own, err := s.versions(ctx, after)
		if err != nil {
			return err
		}
		var page []difference
		// differences consumes at most pageSize ids of both lists together. With fewer, both files are at their end.
		more = len(own)+len(a.Versions) >= pageSize
		page, after = differences(own, a.Versions)
		if err := visit(page); err != nil {
			return err
		}
	}
	return nil
}

// differences merges two lists that are sorted by id, and returns the entries whose versions differ; an absent entry
// has version zero. It stops after pageSize ids, beyond which either list may be cut off. last is where the next page
// continues.
func differences(own, theirs []store.Change) (page []difference, last identity.UUID) {
	for n := 0; n < pageSize && len(own)+len(theirs) > 0; n++ {
		if len(theirs) == 0 || len(own) > 0 && bytes.Compare(own[0].ID[:], theirs[0].ID[:]) < 0 {
			last = own[0].ID
		} else {
			last = theirs[0].ID
		}
		d := difference{id: last}
		if len(own) > 0 && own[0].ID == last {
			d.own, own = own[0].Version, own[1:]
		}
		if len(theirs) > 0 && theirs[0].ID == last {
			d.theirs, theirs = theirs[0].Version, theirs[1:]
		}
		if d.own != d.theirs {
			page = append(page, d)
		}
	}
	return page, last
}

// A copier writes the entries that another registrar has for ids.
type copier func(ctx context.Context, ids []identity.UUID, entries []*store.Entry) error

// merge is the copier that keeps the later version of each entry.
func (s *Store) merge(ctx context.Context, _ []identity.UUID, entries []*store.Entry) error {
	return s.file.Write(ctx, entries)
}

// fetch requests the entries with ids from another registrar, and passes them to write. An answer may cover only the
// first ids, so fetch repeats with the rest. Malformed entries in an answer are skipped. Those that are damaged at the
// source are recorded as missing, so that a later repair asks for them again.
func (s *Store) fetch(ctx context.Context, from hello, ids []identity.UUID, write copier) error {
	for len(ids) > 0 {
		a, err := s.ask(ctx, from, question{Get: ids})
		if err != nil {
			return err
		}
		// a.Read is how many ids the answer covers. Clamping it ensures progress even after a bad answer.
		read := min(max(a.Read, 1), len(ids))
		// A canceled write would still reach the file later, after the copy is over. So wait for it even if ctx ends.
		if err := write(s.life, ids[:read], store.Valid(a.Entries)); err != nil {
			return err
		}
		s.file.AddMissing(a.Damaged)
		ids = ids[read:]
	}
	return nil
}

// push sends the leader the entries that are missing or older in its file, before this file joins its group. isSolo
// says that no other file ever had them, so their queued runs cannot have run elsewhere, and may start without an
// operator's approval.
func (s *Store) push(leader hello, isSolo bool) error {
	return s.compare(s.life, leader, func(page []difference) (err error) {
		for ids := idsWhere(page, difference.isAhead); len(ids) > 0 && err == nil; {
			// Copies reads the first n ids, about maxBytes. Damaged entries are skipped.
			entries, _, n := s.file.Copies(ids, maxBytes)
			ids = ids[n:]
			_, err = s.ask(s.life, leader, question{Commit: &store.Command{Entries: entries, IsImport: true}, IsSolo: isSolo})
		}
		return err
	})
}

// catchUp copies the leader's file for a member that is too far behind for the log, and then gives Raft the leader's
// snapshot message, which had to wait until the file has the data. It fails if the sender of that message is gone or
// its term is over; Raft then sends another. The copy may include later entries, which the log harmlessly repeats.
func (s *Store) catchUp(v *view, n *node, state nodeState) (err error) {
	defer n.withRaft(func() {
		n.snapshot = nil
		if err == nil {
			err = n.raft.Step(state.snapshot)
		}
	})
	i := slices.IndexFunc(v.others, func(h hello) bool { return h.Log.Member == state.snapshot.GetFrom() })
	if i < 0 || state.snapshot.GetTerm() != state.Term {
		return errNoLeader
	}
	leader := v.others[i]
	// The leader's version replaces every entry that differs. state.epoch aborts the copy if the leader changes.
	err = s.compare(state.epoch, leader, func(page []difference) error {
		return s.fetch(state.epoch, leader, idsWhere(page, func(difference) bool { return true }), s.file.Replace)
	})
	if err != nil {
		return fmt.Errorf("copy the history of registrar %s: %w", leader.Name, err)
	}
	// The file now reaches back as far as the leader's. true says that the copy also made up for any entries that were
	// lost to a damaged file or log.
	return s.file.Copied(s.life, leader.Reach, true)
}

// repair fetches damaged or dropped entries from the voters that are not behind this member. If it gets any, it ends
// the leader term: the dispatcher may have read the queue without them, and the next leader term reads it again.
func (s *Store) repair(v *view, n *node) (err error) {
	ids := s.file.Missing(pageSize)
	for _, h := range v.others {
		if h.Log.Group == v.self.Log.Group && h.Log.IsVoter() && h.Log.Applied >= v.self.Log.Applied {
			// The list is read again, so that each voter is asked only for what is still missing.
			err = cmp.Or(err, s.fetch(s.life, h, s.file.Missing(pageSize), s.merge))
		}
	}
	const anyVersion = 1 // The lowest that an entry can have.
	isRepaired := func(id identity.UUID) bool { return s.file.Has(id, anyVersion) }
	if slices.ContainsFunc(ids, isRepaired) {
		n.withRaft(func() { n.endLeaderTerm(errImported) })
	}
	return err
}
