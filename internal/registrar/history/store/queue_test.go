package store

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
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

func TestUnsettled_yieldsEachOpenRunAndNoteOnce(t *testing.T) { readUnsettled(t, idsPerPage+10) }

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
	s.Stage([]*Entry{decided, changed(canceled, func(_ *Entry, r *journal.Run) { r.State = journal.RunCanceled })})
	began := time.Now()
	check(t, s.Unsettled(t.Context(), s.Status().ID, func(e *Entry) {
		if !want[e.ID()] || e.Record != nil && e.Record.Args != nil || e.Note != nil && (e.Note.Data == nil) != (e.Note.Kind == NotePart) {
			t.Errorf("it yields %+v", e)
		}
		delete(want, e.ID())
	}))
	t.Logf("%d runs in %v", runs, time.Since(began))
	if len(want) > 0 {
		t.Errorf("it leaves out %d entries", len(want))
	}
	if s.Unsettled(t.Context(), identity.New(), func(*Entry) {}) == nil {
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
