package history

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func lostRun() journal.Run {
	return journal.Run{ID: identity.New(), By: "alice", State: journal.RunLost, Node: identity.NodeID{Name: "box", UUID: identity.New()}}
}

// tailWith returns a report in which run has printed text. Without text, it says that the run is over.
func tailWith(run journal.Run, revision uint32, text string) runs.TailReport {
	t := runs.TailOf(&run)
	t.Output, t.IsOver = runs.RecordedLog{Frames: 1, Data: runs.AppendFrame(nil, runs.Stdout, []byte(text))}, text == ""
	return runs.TailReport{Revision: revision, Tails: []runs.Tail{t}}
}

func TestTails_H7_standInForTheFinalRecord(t *testing.T) {
	eachStore(t, func(s subject) {
		tails, run := newTailStore(s.Store), lostRun()
		step := func(what string, from journal.Run, revision uint32, text, want string) {
			s.Helper()
			if err := tails.storeTails(s.Context(), []*tailReport{{TailReport: tailWith(from, revision, text), node: from.Node}}); err != nil {
				s.Fatal(err)
			}
			record := journal.RunRecord{Run: run, Partial: true}
			if err := tails.addTail(s.Context(), &record); err != nil || string(record.Text()) != want {
				s.Errorf("after %s: got %q, %v; want %q", what, record.Text(), err, want)
			}
		}
		step("the first tail", run, 1, "one", "one")
		step("a newer tail", run, 3, "three", "three")
		step("a late tail", run, 2, "two", "three")
		for what, change := range map[string]func(*journal.Run){
			"another node":    func(r *journal.Run) { r.Node.UUID = identity.New() },
			"another owner":   func(r *journal.Run) { r.By = "bob" },
			"another attempt": func(r *journal.Run) { r.Attempt = 2 },
		} {
			other := run
			change(&other)
			step("a tail of "+what, other, 4, "foreign", "three")
		}
		s.write(partialEntry(run, store.FromEvent))
		step("an end that the store lacks", run, 5, "", "three")
		s.write(&store.Entry{Record: &journal.RunRecord{Run: run}, Source: store.FromReport})
		step("the final record", run, 6, "", "")
		step("a late tail of an ended run", run, 4, "four", "")

		run = lostRun()
		step("the tail of an attempt", run, 1, "one", "one")
		s.write(&store.Entry{Note: &store.Note{ID: queue.AttemptID(run.ID, 1), Kind: store.NoteAttempt, Data: queue.Marshal(journal.RunRecord{Run: run})}})
		step("the record of that attempt", run, 2, "", "")
	})
}

func TestTails_areStoredAtABoundedRate(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		const reports, size = 24, journal.MaxRecordOutput
		var stored atomic.Int64
		for range reports {
			run := lostRun()
			w.named("r0").AddTails(run.Node, queue.Marshal(tailWith(run, 1, strings.Repeat("x", size))), func() { stored.Add(1) })
		}
		w.pass(time.Second / 4)
		early := stored.Load()
		w.pass(5 * time.Second)
		if early*size > tailBytesPerSecond/4+roundBytes || stored.Load() != reports {
			w.Errorf("of %d reports, %d are stored after a quarter of a second, and %d in the end", reports, early, stored.Load())
		}
	})
}

func FuzzTails_makeValidRecords(f *testing.F) {
	for _, size := range []int{1, journal.MaxRecordOutput + 1, maxTail} {
		f.Add(queue.Marshal(tailWith(lostRun(), 1, strings.Repeat("x", size))))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newTailStore(nil)
		s.AddTails(identity.NodeID{}, data, nil)
		for _, r := range s.waiting.Take(1, 1) {
			for _, tail := range r.Tails {
				var record journal.RunRecord
				tail.AddTo(&record)
				if tail.Size() > maxTail || record.Frames < uint64(len(record.Output)) {
					t.Errorf("a tail of %d bytes has %d frames, up to number %d", tail.Size(), len(record.Output), record.Frames)
				}
			}
		}
	})
}
