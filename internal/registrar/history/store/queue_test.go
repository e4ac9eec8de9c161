package store

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/journal"
)

// waiting returns a run in the queue of the store, with a request of that size.
func waiting(size int) *Entry {
	e := queued("alice", 10)
	e.Record.Run.Node, e.Record.Run.Stored = identity.NodeID{}, true
	e.Waiting = &queue.Waiting{Request: bytes.Repeat([]byte("r"), size)}
	return e
}

// changed returns a copy of the run e after change.
func changed(e *Entry, change func(*Entry, *journal.Run)) *Entry {
	next, r := *e, *e.Record
	next.Record = &r
	change(&next, &r.Run)
	return &next
}

func note(kind NoteKind) *Entry {
	return &Entry{Note: &Note{ID: idAt(time.Now()), Kind: kind, Data: []byte("data")}}
}

func apply(s *Store, step Step) error {
	done := make(chan error, 1)
	step.File = s.Status().ID
	s.Apply(step, func(err error) { done <- err })
	return <-done
}

func TestStore_S3_keepsTheQueueWithoutComplaint(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, part := open(t, Config{Size: small, Age: time.Hour}), note(NotePart)
		mustWrite(t, s, part)
		runs := fill(t, s, int(QueueShare(s.Limit()))/waiting(8<<10).Size(), func() *Entry { return waiting(8 << 10) })
		fill(t, s, 40, func() *Entry { return ended("alice", 10<<10) })
		if status := s.Status(); status.Bytes <= s.Limit() || status.Problem != nil {
			t.Errorf("the file uses %d of %d bytes, and has the problem %v", status.Bytes, s.Limit(), status.Problem)
		}
		pass(2 * time.Hour)
		if slices.ContainsFunc(runs, func(e *Entry) bool { return len(s.Get(e.ID()).Waiting.Request) != 8<<10 }) || s.Get(part.ID()).Note.Data == nil {
			t.Error("a request or a note is gone")
		}
	})
}

func TestStore_S21_keepsNoRequestOfARunThatHasBegun(t *testing.T) {
	t.Parallel()
	s := open(t, Config{})
	for state, isKept := range map[string]bool{journal.RunQueued: true, journal.RunRunning: false, journal.RunCanceled: false} {
		for _, source := range []Source{FromList, FromReport} {
			run := waiting(10)
			mustWrite(t, s, run, changed(run, func(e *Entry, r *journal.Run) {
				r.State = state
				r.Moves = 1
				e.Source = source
				if source == FromList {
					e.Waiting = nil
				}
			}))
			if got := s.Get(run.ID()); (got.Waiting != nil) != isKept {
				t.Errorf("a %s run from source %d has the request %v", state, source, got.Waiting)
			}
		}
	}
	part := note(NotePart)
	mustWrite(t, s, part, &Entry{Note: part.Note, Released: true})
	if s.Get(part.ID()).Note.Data != nil {
		t.Error("a released note has its data")
	}
}

func TestMerge_prefersAHoldAndTheFieldsOfTheQueue(t *testing.T) {
	t.Parallel()
	run := changed(waiting(10), func(_ *Entry, r *journal.Run) { r.Node = nodeA })
	order := []*Entry{
		changed(run, func(e *Entry, r *journal.Run) { e.Waiting, r.Stored = nil, false }), // As an earlier release stores it.
		run,
		run.Held(),
		changed(run, func(_ *Entry, r *journal.Run) { r.State = journal.RunRunning }),
		changed(run, func(_ *Entry, r *journal.Run) { r.Moves++ }),
	}
	for i, later := range order[1:] {
		if Merge(order[i], later) != later || Merge(later, order[i]) != later {
			t.Errorf("entry %d does not replace the one before it", i+1)
		}
	}
}

func TestApply_S22_showsNothingThatIsNotOnDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, run := open(t, Config{}), waiting(small)
		limitDisk(s, 1)
		err := apply(s, Step{Entries: []*Entry{run}, Promise: Ballot{Number: 1}})
		limitDisk(s, 0)
		pass(2 * retryPause)
		if _, promise, _ := s.Election(); err == nil || s.Get(run.ID()) != nil || promise.Number != 0 {
			t.Errorf("after the error %v, the store has a part of the step", err)
		}
		s.Apply(Step{File: identity.New(), Entries: []*Entry{run}}, func(got error) { err = got })
		pass(0)
		if err == nil || s.Get(run.ID()) != nil {
			t.Error("it has written a step for another file")
		}
	})
}

func TestApply_S22_comesBeforeEntriesThatWait(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, released := open(t, Config{}), make(chan struct{})
		s.Put(nil, func(error) { <-released })
		pass(0)
		var last *Entry
		for range 2 * maxWrites {
			last = ended("alice", 0)
			s.Put([]*Entry{last}, nil)
		}
		isFirst := make(chan bool, 1)
		s.Apply(Step{File: s.Status().ID}, func(err error) { isFirst <- err == nil && !isOnDisk(s, last) })
		close(released)
		if !<-isFirst {
			t.Error("a step has waited for all entries")
		}
	})
}

func TestElection_S23_isForgottenIfTheFileMayHaveGoneBack(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: t.TempDir()}
	s, register := open(t, cfg), Register{Round: Round{Ballot: Ballot{Number: 1}, Number: 1}, Voters: 1}
	remembers := func() bool {
		check(t, s.Close())
		s = open(t, cfg)
		_, _, r := s.Election()
		return r.Round == register.Round
	}
	check(t, apply(s, Step{Promise: register.Round.Ballot, Register: &register}))
	check(t, apply(s, Step{Promise: Ballot{Number: 2}}))
	got := []bool{remembers()}
	path := s.file.Load().path
	check(t, s.Close())
	data, err := os.ReadFile(path)
	check(t, err)
	data[metaTx]++
	check(t, os.WriteFile(path, data, 0o600))
	got = append(got, remembers(), remembers())
	check(t, apply(s, Step{Promise: register.Round.Ballot, Register: &register}))
	if got = append(got, remembers()); !slices.Equal(got, []bool{true, false, false, true}) {
		t.Errorf("it remembers before the damage, after two starts, and after the next round: %v", got)
	}
}

func TestCursorOf_ignoresTheCursorsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	s, c := open(t, Config{}), Cursor{File: identity.New(), Change: 7}
	check(t, s.await(t.Context(), nil, func(tx *txn) error { return tx.Bucket(bucketCursors).Put(append(c.File[:], "r1"...), seal(c)) }))
	if got := s.CursorOf("r1", c.File); got.Change != 0 {
		t.Errorf("it goes on after change %d", got.Change)
	}
}

func TestUnsettled_yieldsEachOpenRunAndNoteOnce(t *testing.T) { readUnsettled(t, openPage+10) }

func TestLongUnsettled(t *testing.T) { readUnsettled(t, 10_000*testkit.Long(t)) }

func readUnsettled(t *testing.T, runs int) {
	t.Parallel()
	s := open(t, Config{Size: DefaultSize})
	part := note(NotePart)
	pool := note(NotePool)
	decided := waiting(1)
	canceled := waiting(1)
	mustWrite(t, s, part, pool, canceled, ended("alice", 1), &Entry{Note: note(NoteBatch).Note, Released: true})
	want := map[identity.UUID]bool{part.ID(): true, pool.ID(): true, decided.ID(): true}
	for len(want) < runs {
		some := []*Entry{reported(journal.Run{ID: idAt(time.Now()), State: journal.RunRunning})}
		for range 100 {
			some = append(some, waiting(200))
		}
		mustWrite(t, s, some...)
		for _, e := range some {
			want[e.ID()] = true
		}
	}
	later := map[identity.UUID]*Entry{
		decided.ID():  decided,
		canceled.ID(): changed(canceled, func(_ *Entry, r *journal.Run) { r.State = journal.RunCanceled }),
	}
	began := time.Now()
	check(t, s.Unsettled(t.Context(), s.Status().ID, later, func(e *Entry) {
		if !want[e.ID()] || e.Record != nil && e.Record.Args != nil || e.Note != nil && (e.Note.Data == nil) != (e.Note.Kind == NotePart) {
			t.Errorf("it yields %+v", e)
		}
		delete(want, e.ID())
	}))
	t.Logf("%d runs in %v", runs, time.Since(began))
	if len(want) > 0 {
		t.Errorf("it leaves out %d entries", len(want))
	}
	if s.Unsettled(t.Context(), identity.New(), nil, func(*Entry) {}) == nil {
		t.Error("it reads another file")
	}
}

func TestRuns_readsNoWaitingRunForTheStateUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{})
		mustWrite(t, s, queued("alice", 10), waiting(10), waiting(10))
		found, _ := s.Runs(journal.RunQuery{States: "running,unknown", Limit: 10}, func(*Entry) bool { return true })
		if len(found) != 1 || found[0].IsWaiting() {
			t.Errorf("%d runs are candidates, want the one on a node", len(found))
		}
	})
}
