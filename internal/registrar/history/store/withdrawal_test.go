package store

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// starting returns a run that bypasses the queue, with all that the store has an index for.
func starting() *Entry {
	e := reported(journal.Run{
		ID: idAt(time.Now()), By: "alice", State: journal.RunQueued, To: nodeA,
		Batch: identity.UUID{7}, Label: "night", Ancestors: journal.Lineage("").With(identity.UUID{8}),
	})
	e.Record.Key = journal.Hash{1}
	return e
}

// successorOf returns a run of bob on nodeB that takes the id of a withdrawal.
func successorOf(withdrawal *Entry) *Entry {
	r := journal.Run{ID: withdrawal.ID(), By: "bob", State: journal.RunQueued, Node: nodeB, To: nodeB, Moves: withdrawal.FirstMoves()}
	return &Entry{Record: &journal.RunRecord{Run: r}, Source: FromReport}
}

// wantNoTrace checks that s finds the withdrawn run e in no way.
func wantNoTrace(t *testing.T, s *Store, e *Entry) {
	t.Helper()
	r := &e.Record.Run
	for _, q := range []journal.RunQuery{{}, {ID: r.ID.String()}, {ID: journal.Short(r.ID)}, {By: r.By}, {Batch: r.Batch}, {Label: r.Label}, {Active: true}} {
		q.Limit = 10
		if got, _ := list(s, q); len(got) > 0 {
			t.Errorf("%+v finds it", q)
		}
	}
	if got := s.Get(r.ID); !got.IsWithdrawal() {
		t.Errorf("its entry is %+v", got)
	}
	if holder, onNode := s.Holder(e.Record.Key), s.OpenOn(nodeA.UUID, 1); holder != nil || len(onNode) > 0 {
		t.Errorf("its key has the holder %+v, and its node the runs %v", holder, ids(onNode))
	}
	for _, found := range unsettled(t, s) {
		if found.ID() == r.ID {
			t.Error("a new leader term gets it")
		}
	}
	sum := 0
	check(t, s.Tallies(queue.TallyQuery{Batch: r.Batch}, func(t *queue.Tally) { sum += t.Runs }))
	if sum != 0 {
		t.Errorf("its batch has %d runs", sum)
	}
}

func TestWithdrawal_S27_W2_leavesNoRecord(t *testing.T) {
	t.Parallel()
	s, e := open(t, Config{}), starting()
	mustWrite(t, s, e)
	goOn := stall(s)
	s.Put([]*Entry{Withdrawal(&e.Record.Run)})
	wantNoTrace(t, s, e)
	close(goOn)
	mustWrite(t, s, e) // An older copy.
	wantNoTrace(t, s, e)
	s.file.Load().view(func(tx *txn) {
		for _, name := range [][]byte{bucketBodies, bucketTallies} {
			if keys := tx.keys(name, nil); len(keys) > 0 {
				t.Errorf("the bucket %s has %x", name, keys)
			}
		}
		for _, of := range e.keywords() {
			if tx.index(of).Get(indexRow(of, e.ID())) != nil {
				t.Errorf("the index %q has a row", of[:1])
			}
		}
	})
	dir, _ := restoredDir(t, backupOf(t, s))
	wantNoTrace(t, open(t, Config{Dir: dir}), e)
}

func TestWithdrawal_S2_expires(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, e := open(t, Config{Age: time.Hour}), starting()
		mustWrite(t, s, e)
		mustWrite(t, s, Withdrawal(&e.Record.Run))
		pass(2 * time.Hour)
		if got, bytes := s.Get(e.ID()), s.file.Load().snapshot().Bytes; got != nil || bytes[keyed]+bytes[pinned]+bytes[openArgs] != 0 {
			t.Errorf("the entry is %+v, and the classes have %v bytes", got, bytes)
		}
	})
}

func TestMerge_S27_W2_endsWithTheLastRunOfAnID(t *testing.T) {
	t.Parallel()
	first := starting()
	withdrawal := Withdrawal(&first.Record.Run)
	second := successorOf(withdrawal)
	again := Withdrawal(&second.Record.Run)
	all := []*Entry{first, withdrawal, second, again, successorOf(again)}
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, len(all)).Draw(t, "entries")
		var got *Entry
		for _, e := range rapid.Permutation(all[:n]).Draw(t, "order") {
			got = Merge(got, e)
		}
		if got != all[n-1] {
			t.Fatalf("it ends with %+v, want %+v", got, all[n-1])
		}
	})
}

func TestWithdrawal_S27_W2_yieldsToALaterRun(t *testing.T) {
	t.Parallel()
	for _, isWritten := range []bool{true, false} {
		s, first := open(t, Config{}), starting()
		withdrawal := Withdrawal(&first.Record.Run)
		mustWrite(t, s, first)
		if isWritten {
			mustWrite(t, s, withdrawal)
		}
		mustWrite(t, s, successorOf(withdrawal))
		ofBob, _ := list(s, journal.RunQuery{By: "bob", Limit: 1})
		if got := s.Get(first.ID()); len(ofBob) != 1 || got.Record.Args != nil || s.Holder(first.Record.Key) != nil {
			t.Errorf("with the withdrawal (%t), bob has %v, and the record is %+v", isWritten, ofBob, got.Record)
		}
	}
}
