package store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// This file keeps the end of the Raft log: the entries whose changes the rest of the file may lack, even if they are
// committed and applied in memory. Package replica has the rules.

// A Member is one file in a group.
type Member struct {
	ID      uint64 `cbor:"1,keyasint"`
	Name    string `cbor:"2,keyasint"` // Of its registrar.
	IsVoter bool   `cbor:"3,keyasint,omitempty"`
}

// A Roster describes a group of files with one log. Its slice never changes.
type Roster struct {
	Group      identity.UUID `cbor:"1,keyasint,omitzero"`
	Generation int           `cbor:"2,keyasint,omitempty"` // Higher than that of the groups which it has replaced.
	Members    []Member      `cbor:"3,keyasint,omitempty"`
	IsSolo     bool          `cbor:"4,keyasint,omitempty"` // No other file has ever had its entries.
}

// Voters returns the members that vote.
func (r Roster) Voters() []Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m Member) bool { return !m.IsVoter })
}

// A LogState is the state of a file in its group. It is zero until the file first enters one.
type LogState struct {
	Roster
	Member      uint64 `cbor:"10,keyasint,omitempty"` // The id of this file. Zero if it has left the group.
	Term        uint64 `cbor:"11,keyasint,omitempty"`
	Vote        uint64 `cbor:"12,keyasint,omitempty"`
	Commit      uint64 `cbor:"13,keyasint,omitempty"`
	Applied     uint64 `cbor:"14,keyasint,omitempty"` // The file has all entries of the log up to this index.
	AppliedTerm uint64 `cbor:"15,keyasint,omitempty"`
	Last        uint64 `cbor:"16,keyasint,omitempty"` // Where the log ends.
}

// IsVoter reports whether the file votes in its group.
func (s LogState) IsVoter() bool {
	return slices.ContainsFunc(s.Members, func(m Member) bool { return m.ID == s.Member && m.IsVoter })
}

// IsAlone reports whether the file is the only member of its group. Then its whole log is committed.
func (s LogState) IsAlone() bool { return len(s.Members) == 1 && s.IsVoter() }

// A LogEntry is an entry of the log.
type LogEntry struct {
	Index uint64 `cbor:"1,keyasint"`
	Term  uint64 `cbor:"2,keyasint"`
	Type  int32  `cbor:"3,keyasint,omitempty"` // As in Raft. If zero, Data is empty or a Command.
	Data  []byte `cbor:"4,keyasint,omitempty"`
}

// A Command is one commit.
type Command struct {
	ID       uint64   `cbor:"1,keyasint,omitempty"` // By this, its proposer recognizes it.
	Entries  []*Entry `cbor:"2,keyasint,omitempty"`
	IsImport bool     `cbor:"3,keyasint,omitempty"` // The entries are from a file outside the group.
}

// A Log is what a file keeps for Raft.
type Log struct {
	LogState
	File    identity.UUID
	Entries []LogEntry // Consecutive ones, which end at Last.

	unreadable uint64 // How many entries are damaged. They count as lost once this Log is saved.
}

// logPiece is how many bytes of a log entry one value has. bbolt needs adjacent free pages for a value.
const logPiece = 128 << 10

// Log returns the saved Raft state, and the log entries after Applied. If damage may have changed them, Member is zero:
// a file that may have forgotten a vote or an entry must rejoin as a new member (invariant S23). The only member of a
// group is its own majority, so its whole log counts as committed.
func (s *Store) Log() (l Log) {
	f := s.file.Load()
	f.view(func(t *txn) {
		// If the file is missing or fails, view calls this function with a nil Tx, and the log is empty.
		l = Log{}
		if t.Tx == nil {
			return
		}
		l.File = f.id
		if !unsealWithCRC(t.Bucket(bucketMeta).Get(metaLog), &l.LogState) {
			l.Member = 0
			// Without the state, none of the stored log entries can be used. Unreadable entries are recorded as lost
			// commits when l is saved.
			l.unreadable = t.countLogged()
		}
		// One of bbolt's meta pages was damaged, so the last transaction may be lost.
		if t.state.MayLackLast {
			l.Member = 0
		}
		for index := l.Applied + 1; index <= l.Last; index++ {
			// An entry is stored in pieces, whose keys begin with its index.
			var sealed []byte
			c := t.Bucket(bucketLog).Cursor()
			for k, v := c.Seek(uint64Bytes(index)); bytes.HasPrefix(k, uint64Bytes(index)); k, v = c.Next() {
				sealed = append(sealed, v...)
			}
			var e LogEntry
			if !unsealWithCRC(sealed, &e) || e.Index != index {
				l.Member = 0
				l.unreadable++
			}
			// A damaged entry keeps its place, because l.Entries must have one element for each index up to l.Last.
			l.Entries = append(l.Entries, e)
		}
	})
	if l.IsAlone() {
		l.Commit = l.Last
	}
	return l
}

// countLogged returns how many entries the bucket of the log has.
func (t *txn) countLogged() (n uint64) {
	c := t.Bucket(bucketLog).Cursor()
	for k, _ := c.First(); k != nil; k, _ = c.Next() {
		// An entry is stored in pieces, whose keys end with their number. Count only piece 0.
		if bytes.HasSuffix(k, []byte{0, 0, 0, 0}) {
			n++
		}
	}
	return n
}

// unapplied returns the history entries in the commands of the Raft log l, which the rest of the file may lack. A
// queued run from beyond the commit index is marked so that it does not start until a user releases it, because the
// group may have decided otherwise about it.
func (l Log) unapplied() (entries []*Entry) {
	for _, logged := range l.Entries {
		var c Command
		// Skip membership changes (a non-zero type), and empty or damaged entries.
		if logged.Type != 0 || Unmarshal(logged.Data, &c) != nil {
			continue
		}
		// Another process may have encoded the command, so nil and malformed entries are dropped.
		for _, e := range Valid(c.Entries) {
			if logged.Index > l.Commit && e.IsUnbegun() {
				e = e.Held()
			}
			entries = append(entries, e)
		}
	}
	return entries
}

// AsDecoded returns entries as another member decodes them from a [Command], apart from the precision of their times.
func AsDecoded(entries []*Entry) []*Entry {
	entries = slices.Clone(entries)
	for i, e := range entries {
		if e != nil && e.hasDamagedBody {
			entries[i] = new(*e)
			entries[i].hasDamagedBody = false
		}
	}
	return entries
}

// Stage makes entries that Raft committed visible to readers, without causing a write. They reach the disk with the
// next write other than [Store.ExtendLog]. Unlike other buffered entries, they are never dropped when the disk fails,
// and the Raft log keeps them until the file has them (invariant S22).
func (s *Store) Stage(entries []*Entry) { s.stage(entries, false) }

// StageOwn stages entries that this registrar has proposed, and reports the ends among them to [Config].OnEnd.
func (s *Store) StageOwn(entries []*Entry) { s.stage(entries, true) }

func (s *Store) stage(entries []*Entry, isOwn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		s.push(write{entry: e, isStaged: true, isOwn: isOwn})
	}
}

// SaveLog writes l and further entries in one transaction, after the staged ones. The entries of l replace the end of
// the log. From then on, the file has the present [Format].
func (s *Store) SaveLog(ctx context.Context, l Log, further ...*Entry) error {
	return s.writeLog(ctx, l, further, false)
}

// ExtendLog saves the Raft log l without the applied entries that wait in memory, and so writes only a few pages. These
// must remain recoverable from the log, so l must have the Applied and the Roster of the last [Store.SaveLog].
func (s *Store) ExtendLog(ctx context.Context, l Log) error { return s.writeLog(ctx, l, nil, true) }

// writeLog saves the Raft log l and further history entries in one transaction. Log entries that were unreadable when l
// was loaded are added to the file's count of lost commits. With overtakes, applied entries that wait in memory are not
// written first, which keeps the write small; they can be recovered from the log. If the file of l was replaced, the
// result is [ErrOtherFile]; that must not fail the transaction, which other writes share.
func (s *Store) writeLog(ctx context.Context, l Log, further []*Entry, overtakes bool) error {
	var refusal error
	apply := func(t *txn) error {
		if s.File() != l.File {
			refusal = ErrOtherFile
			return nil
		}
		for _, e := range further {
			if _, err := t.put(e); err != nil {
				return err
			}
		}
		// MayLackLast says that damage may have undone the last write of the Raft state. l replaces that state.
		t.state.MayLackLast = false
		if l.unreadable > 0 {
			t.state.LostCommits = t.state.lostCommits() + l.unreadable
			t.state.LostCommitsAt = t.state.Clock.Now
		}
		// A file with a Raft log needs the current format.
		return cmp.Or(t.migrate(), t.saveLog(l))
	}
	if err := s.awaitWrite(ctx, nil, write{apply: apply, overtakes: overtakes}); err != nil {
		return err
	}
	return refusal
}

// saveLog writes the state and the entries of l. It first deletes the entries that are applied, and those that l
// replaces.
func (t *txn) saveLog(l Log) (err error) {
	b := t.denseBucket(bucketLog)
	// Stored entries in [first, end) stay. l.Entries begin at end, and reach to l.Last.
	first, end := uint64Bytes(l.Applied+1), uint64Bytes(l.Last+1-uint64(len(l.Entries)))
	var obsolete [][]byte
	c := b.Cursor()
	for k, _ := c.First(); k != nil && bytes.Compare(k, first) < 0; k, _ = c.Next() {
		obsolete = append(obsolete, bytes.Clone(k))
	}
	for k, _ := c.Seek(end); k != nil; k, _ = c.Next() {
		obsolete = append(obsolete, bytes.Clone(k))
	}
	for _, k := range obsolete {
		err = cmp.Or(err, b.Delete(k))
	}
	// bbolt needs adjacent free pages for a value, so entries are split. A key is the index and the number of the
	// piece.
	for _, e := range l.Entries {
		n := uint32(0)
		for piece := range slices.Chunk(sealWithCRC(e), logPiece) {
			err = cmp.Or(err, b.Put(binary.BigEndian.AppendUint32(uint64Bytes(e.Index), n), piece))
			n++
		}
	}
	return cmp.Or(err, t.Bucket(bucketMeta).Put(metaLog, sealWithCRC(l.LogState)))
}

// Leave takes the file out of its Raft group for good, by clearing its member id. It applies what is left in its log,
// and counts unreadable log entries as lost. Queued runs from uncommitted log entries may not start until a user
// releases them, because the group may have decided otherwise about them.
func (s *Store) Leave(ctx context.Context) error {
	l := s.Log()
	// The file is in no group, and has nothing left to apply.
	if l.Member == 0 && len(l.Entries) == 0 && l.unreadable == 0 {
		return nil
	}
	// In a group of two, the other member can commit nothing else without this one. So the whole log counts as
	// committed.
	if len(l.Members) == 2 {
		l.Commit = l.Last
	}
	entries := l.unapplied()
	l.Member = 0
	l.Last, l.Entries = l.Applied, nil
	return s.SaveLog(ctx, l, entries...)
}
