package store

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

// The checksum is right, because a mutation would never get past it.
func FuzzStored_isReadAgainUnderItsID(f *testing.F) {
	for _, e := range append(sample(), CallEntry(&journal.RunRecord{Run: journal.Run{State: journal.RunFailed}})) {
		f.Add(Marshal(stored{Entry: *e, Stamp: 1}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		head := binary.BigEndian.AppendUint32(header{}.bytes(), crc32.ChecksumIEEE(data))
		e := decode(nil, append(head, data...))
		if e == nil {
			return
		}
		e.CallWords()
		key := new(e.ID())[:]
		if e.Event != nil {
			key = nil // Its id has its time, which the encoding rounds.
		}
		if decode(key, append(header{}.bytes(), sealWithCRC(e)...)) == nil {
			t.Errorf("%+v counts as damaged once it is written", e)
		}
	})
}

// A command of the Raft log and a register of release 0.4 both hold a list of entries.
func FuzzCommand_yieldsEntriesThatMerge(f *testing.F) {
	for _, e := range sample() {
		f.Add(Marshal(Command{ID: 1, Entries: []*Entry{e, nil, {}, e}}))
		f.Add(Marshal([]*Entry{e, nil, {}, e}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		decided, _ := Decided(rounds.Register{Decisions: data})
		logged := Log{Entries: []LogEntry{{Index: 1, Data: data}}}.unapplied()
		merged := make(map[identity.UUID]*Entry)
		for _, e := range append(decided, logged...) {
			next := Merge(merged[e.ID()], e)
			if !next.IsValid() || next.ID() != e.ID() {
				t.Fatalf("the merge of %+v is %+v", e, next)
			}
			merged[e.ID()] = next
		}
	})
}
