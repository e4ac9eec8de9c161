package store

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFailure_ofTheDiskEndsOnlyWithACommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, Config{Dir: t.TempDir()})
		synctest.Wait()
		s.enqueue(nil, write{apply: func(*txn) error { return syscall.EIO }})
		synctest.Wait()
		if err := s.Failure(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("the failure is %v", err)
		}
		before := s.file.Load().snapshot().Tx
		time.Sleep(retryPause)
		synctest.Wait()
		if after := s.file.Load().snapshot().Tx; after == before || s.Failure() != nil {
			t.Errorf("after %d commits, the failure is %v", after-before, s.Failure())
		}
	})
}

func TestStage_writesOnlyTheEndOfAShortRun(t *testing.T) {
	t.Parallel()
	s, id := open(t, Config{}), identity.New()
	mustWrite(t, s)
	var steps []*Entry
	for moves, state := range []string{journal.RunQueued, journal.RunQueued, journal.RunOK} {
		steps = append(steps, reported(journal.Run{ID: id, Stored: true, State: state, Moves: moves}))
	}
	s.Stage(steps)
	mustWrite(t, s)
	var got header
	s.file.Load().view(func(tx *txn) { got = tx.header(id) })
	if want := (header{change: 1, version: steps[2].Version()}); got != want {
		t.Errorf("the run has the header %+v, want %+v", got, want)
	}
}

func TestSupersedes_changesNoResult(t *testing.T) {
	t.Parallel()
	entries := rapid.Custom(func(t *rapid.T) *Entry {
		e := reported(journal.Run{
			Stored: true, Moves: rapid.IntRange(0, 2).Draw(t, "moves"), Label: rapid.SampledFrom([]string{"", "night"}).Draw(t, "label"),
			State: rapid.SampledFrom([]string{journal.RunQueued, journal.RunOK, journal.RunLost}).Draw(t, "state"),
			Node:  rapid.SampledFrom([]identity.NodeID{nodeA, nodeB}).Draw(t, "node"),
		})
		e.Source = rapid.SampledFrom([]Source{FromReport, FromList}).Draw(t, "source")
		e.Record.Key[0], e.SortID[0] = rapid.ByteMax(1).Draw(t, "key"), rapid.ByteMax(1).Draw(t, "sort id")
		e.Record.Run.Canceller.Name = rapid.SampledFrom([]string{"", "alice"}).Draw(t, "canceller")
		if e.State() == journal.RunLost && rapid.Bool().Draw(t, "verdict") {
			e.Verdict = Given
		}
		return e
	})
	rapid.Check(t, func(t *rapid.T) {
		old, all := entries.Draw(t, "stored"), rapid.SliceOfN(entries, 20, 20).Draw(t, "staged")
		for _, first := range all {
			for _, next := range all {
				if next.supersedes(first) && !bytes.Equal(Marshal(Merge(old, next)), Marshal(Merge(Merge(old, first), next))) {
					t.Fatalf("%+v still matters after %+v", first.Record, next.Record)
				}
			}
		}
	})
}
