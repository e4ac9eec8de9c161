package store

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// pieceOf returns a piece of the large result of run.
func pieceOf(run *Entry) *Entry {
	return &Entry{Note: &Note{
		ID: queue.FetchPiece{Run: run.ID()}.ID(), Kind: NotePiece, Expiry: ExpiresAsContent, Owner: run.Owner(),
		Data: bytes.Repeat([]byte("1"), 10<<10), ResultOf: LineageOf(&run.Record.Run),
	}}
}

// stepAfter returns a step of that kind which needs the result of run, and the notes that connect them.
func stepAfter(kind string, run *Entry) (step *Entry, notes []*Entry) {
	step = waiting(10)
	other, r := idAt(time.Now()), &run.Record.Run
	step.Record.Run.After, step.Waiting.Plan = other, &queue.Plan{}
	add := func(id identity.UUID, data []byte) {
		notes = append(notes, &Entry{Note: &Note{ID: id, Kind: NoteSize, Owner: "alice", Data: data}})
	}
	switch kind {
	case "run":
		step.Record.Run.After = r.ID
	case "list":
		members := []identity.UUID{other, r.ID}
		step.Record.Run.After = runopt.ListID(members)
		add(queue.ListRecordID(step.Record.Run.After, "alice"), queue.Marshal(queue.ListRecord(members, "alice")))
	case "batch":
		r.Batch, step.Waiting.IsAfterBatch = other, true
		add(queue.SizeID(other, "alice"), []byte("size"))
	case "tree":
		r.Ancestors, step.Waiting.Plan.AfterTree = r.Ancestors.With(other), true
	case "shared":
		step.Waiting.IsAfterBatch = true
		first := queue.SizeID(other, "alice")
		add(LinksID(first, "alice", 0), bytes.Repeat(other[:], FirstLinks))
		add(LinksID(first, "alice", LinkBucket(r.ID)), r.ID[:])
	case "retry", "retry of a tree", "retry of a list":
		in := queue.Inputs{ID: other, IsTree: kind == "retry of a tree"}
		if kind == "retry of a list" {
			in.ID = runopt.ListID([]identity.UUID{other, other})
			add(queue.ListRecordID(in.ID, "alice"), queue.Marshal(queue.ListRecord([]identity.UUID{other, other}, "alice")))
		}
		if in.IsTree {
			r.Ancestors = r.Ancestors.With(other)
		} else { // run is the retry of the input.
			r.Repeats = other
			add(queue.RetryID(other, "alice"), queue.Marshal(queue.RetryRecord(r)))
		}
		step.Record.Run.After, step.Record.Run.Repeats = identity.UUID{}, identity.New()
		step.Record.Options = must.Get(json.Marshal(map[string]any{"inputs": in}))
	case "begun":
		r.Batch = other
		step.Waiting, step.Record.Run.State = nil, journal.RunRunning
	}
	return step, notes
}

func hasResult(s *Store, run *Entry) bool {
	e := s.Get(run.ID())
	return e != nil && e.Record.Result != nil
}

func TestStore_S26_keepsWhatAnOpenStepNeeds(t *testing.T) {
	for _, kind := range []string{"run", "list", "batch", "tree", "shared", "begun", "retry", "retry of a tree", "retry of a list"} {
		t.Run(kind, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := open(t, Config{Size: small, Age: time.Hour})
				run, unneeded := ended("alice", 10<<10), ended("alice", 10)
				step, notes := stepAfter(kind, run)
				notes = append(notes, pieceOf(run))
				mustWrite(t, s, append(notes, run, unneeded, step)...)
				isWhole := func() bool { return hasResult(s, run) && countKept(s, notes) == len(notes) }
				fill(t, s, 1500, func() *Entry { return ended("alice", 500) })
				if !isWhole() || s.Head(unneeded.ID()) != nil || s.Needed()[AccountOf("alice")] < 20<<10 {
					t.Fatalf("the full store has the result: %t, and spares %v", isWhole(), s.Needed())
				}
				pass(3 * time.Hour)
				if !isWhole() || s.Head(run.ID()).Age > time.Hour+expireEvery {
					t.Fatal("the result has expired, or would do so in a copy")
				}
				mustWrite(t, s, changed(step, func(_ *Entry, r *journal.Run) { r.State, r.Moves = journal.RunOK, 1 }))
				pass(2 * time.Hour)
				if countKept(s, append(notes, run)) > 0 {
					t.Error("the result outlasts its step")
				}
			})
		})
	}
}

func TestStore_S26_countsNeedsUntilTheirStepEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg := Config{Size: small, Dir: t.TempDir()}
		s, first := open(t, cfg), ended("alice", 10)
		step, _ := stepAfter("batch", first)
		mustWrite(t, s, step)
		batch := fill(t, s, 150, func() *Entry {
			return changed(ended("alice", 10<<10), func(_ *Entry, r *journal.Run) { r.Batch = first.Record.Run.Batch })
		})
		other := fill(t, s, 1, func() *Entry { return ended("bob", 10<<10) })[0]
		s.Close()
		s = open(t, cfg)
		pass(time.Minute)
		if !hasResult(s, batch[0]) || !hasResult(s, other) || s.Needed().Sum() < QueueShare(small) || s.Needed().Sum() > 150*12<<10 {
			t.Fatalf("a result is gone, or the store spares %v", s.Needed())
		}
		mustWrite(t, s, changed(step, func(_ *Entry, r *journal.Run) { r.State, r.Moves = journal.RunCanceled, 1 }))
		pass(2 * reviewEvery)
		if hasResult(s, batch[0]) || s.Needed().Sum() > 0 {
			t.Errorf("after the step, the store spares %v", s.Needed())
		}
	})
}

func TestStore_S26_leavesTimeToRetryAFailedStep(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, run := open(t, Config{Size: small}), ended("alice", 10<<10)
		step, _ := stepAfter("run", run)
		piece, more := pieceOf(run), func() *Entry { return ended("alice", 10<<10) }
		mustWrite(t, s, run, piece, step)
		fill(t, s, 150, more)
		mustWrite(t, s, changed(step, func(_ *Entry, r *journal.Run) { r.State, r.Moves = journal.RunFailed, 1 }))
		pass(2 * reviewEvery)
		fill(t, s, 10, more)
		if !hasResult(s, run) || s.Head(piece.ID()) == nil || s.Needed().Sum() > 0 {
			t.Fatalf("the result is gone at once, or the store spares %v", s.Needed())
		}
		fill(t, s, 150, more)
		if hasResult(s, run) || s.Head(piece.ID()) != nil {
			t.Error("the result outlasts newer ones")
		}
	})
}

func TestStore_S26_givesUpNeedsOnAFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const size = 30 << 10
		s, batch := open(t, Config{Size: 5 << 20}), identity.New()
		step, _ := stepAfter("batch", ended("alice", 0))
		step.Record.Run.After = batch
		mustWrite(t, s, step)
		member := func() *Entry {
			return changed(ended("alice", size), func(_ *Entry, r *journal.Run) { r.Batch = batch })
		}
		limitDisk(s, 12<<20)
		first := fill(t, s, 4<<20/size, member)[0]
		pass(expireEvery) // It makes its reserve.
		for s.Write(t.Context(), []*Entry{member()}) == nil {
			pass(time.Millisecond)
		}
		if !hasResult(s, first) || s.Needed().Sum() == 0 {
			t.Fatal("a moment without room has cost a result")
		}
		other := ended("bob", size)
		s.Put([]*Entry{other})
		pass(expireEvery)
		if !isOnDisk(s, other) || hasResult(s, first) {
			t.Errorf("the step holds up other work: the store spares %v, with the status %+v", s.Needed(), s.Status())
		}
	})
}

func TestStore_S8_removesPiecesBeforeRecords(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		all := fill(t, s, 10, func() *Entry { return ended("alice", 0) })
		pieces := fill(t, s, 200, func() *Entry { return pieceOf(ended("alice", 0)) })
		if countKept(s, all) < len(all) || s.Head(pieces[0].ID()) != nil || s.Head(pieces[199].ID()) == nil {
			t.Errorf("the store has %d records and %d pieces", countKept(s, all), countKept(s, pieces))
		}
	})
}

func TestStore_S8_removesOldResultsBeforeTheArgumentsOfAFewOpenRuns(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, run := open(t, Config{Size: small}), waiting(10)
		mustWrite(t, s, run)
		fill(t, s, 150, func() *Entry { return ended("alice", 20<<10) })
		if s.Get(run.ID()).Record.Args == nil {
			t.Error("the arguments are gone")
		}
	})
}
