package dispatch

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// succeeds lets a do a new run.
func (w *world) succeeds(a identity.ActorID, options ...option) identity.UUID {
	w.Helper()
	id := w.add(options...)
	w.ask(w.ends(w.takes(a, id)[0], journal.RunOK))
	return id
}

// content returns what the store has of that kind for run, once it has settled.
func (w *world) content(run identity.UUID, kind queue.ContentKind) (data []byte) {
	w.Helper()
	for i, tries := 0, 0; tries < 100; tries++ {
		a := w.ask(queue.FetchPiece{Run: run, Kind: kind, Index: i})
		if a.Refusal != 0 {
			return data
		}
		if !a.More {
			var p queue.Piece
			w.check(queue.Unmarshal(a.Data, &p))
			data, i = append(data, p.Content.Data...), i+1
		}
	}
	w.Fatal("the content does not settle")
	return nil
}

// largeText takes several rounds to convert.
var largeText = strings.Repeat("x", roundWritten)

// withRequest gives a start the request and the record of spec.
func (w *world) withRequest(spec job.Spec) option {
	return func(a *queue.Add) {
		full := (&runs.Addition{ID: a.Record.Run.ID, By: "alice", Actor: "farm", Spec: spec}).Inline(w.Context())
		a.Record = full.Record
		a.Waiting.Request, a.Waiting.Size = nil, full.Waiting.Size
		for _, p := range (&queue.Content{Data: full.Waiting.Request}).Pieces(identity.UUID{}) {
			part := &queue.Part{ID: identity.New(), Data: p.Content.Data}
			w.expect(0, part)
			a.Waiting.Parts = append(a.Waiting.Parts, part.ID)
		}
	}
}

func TestArguments_Q37OutlastEveryEndButASuccess(t *testing.T) {
	fail := func(state string) func(*world, identity.ActorID, identity.UUID) {
		return func(w *world, a identity.ActorID, id identity.UUID) {
			run := w.begins(a, id)
			w.pass(maintainEvery)
			w.ask(w.ends(run, state))
		}
	}
	for name, end := range map[string]func(w *world, a identity.ActorID, id identity.UUID){
		"failed": fail(journal.RunFailed), "deadline": fail(journal.RunDeadline), "lost": fail(journal.RunLost), "ok": fail(journal.RunOK),
		"canceled in the queue": func(w *world, _ identity.ActorID, id identity.UUID) { w.ask(cancels(id)) },
		"between two terms": func(w *world, a identity.ActorID, id identity.UUID) {
			w.put(w.report(w.begins(a, id), journal.RunFailed))
			w.newTerm()
			w.pass(maintainEvery)
		},
	} {
		for _, isPrivate := range []bool{false, true} {
			t.Run(name+", private "+strconv.FormatBool(isPrivate), func(t *testing.T) {
				inWorld(t, func(w *world) {
					a := w.join("a", "job")
					spec := job.Spec{Arg: []byte(`{"text":"` + largeText + `","stdin":"secret"}`)}
					id := w.add(w.withRequest(spec), func(a *queue.Add) { a.Waiting.Private = isPrivate })
					end(w, a, id)
					w.round()
					w.newTerm() // The conversion begins again.
					w.pass(2 * keepLoose)
					want := `{"text":"` + largeText + `",` + journal.HiddenStdin + `}`
					if isPrivate || name == "ok" {
						want = ""
					}
					if got := w.content(id, queue.OfArguments); string(got) != want {
						w.Errorf("the arguments have %d bytes, want %d", len(got), len(want))
					}
					w.hasParts(0)
				})
			})
		}
	}
}

func TestArguments_Q37LackTheVariables(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		id := w.add(w.withRequest(job.Spec{Program: &job.ExecArgs{Args: [][]byte{[]byte(largeText)}, Env: map[string]string{"KEY": "secret"}}}))
		w.ask(cancels(id))
		if got := w.content(id, queue.OfArguments); !bytes.Contains(got, []byte(largeText)) {
			w.Errorf("the arguments have only %d bytes", len(got))
		}
		for _, e := range w.entries {
			if bytes.Contains(store.Marshal(e), []byte("secret")) {
				w.Errorf("entry %v has the variable", e.ID())
			}
		}
	})
}

func TestResult_Q37IsTakenOnlyFromTheNodeOfItsRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.succeeds(a)
		send := func(want queue.Refusal, node identity.UUID, kind queue.ContentKind, data string) {
			w.Helper()
			w.expect(want, (&queue.Content{Run: id, Kind: kind, By: "eve", Data: []byte(data)}).Pieces(node)[0])
		}
		send(0, a.Node.UUID, queue.OfResult, "first attempt")
		send(0, a.Node.UUID, queue.OfResult, "second attempt")
		send(queue.Invalid, identity.New(), queue.OfResult, "other node")
		send(queue.Invalid, a.Node.UUID, queue.OfArguments, "not from the request")
		if got := w.content(id, queue.OfResult); string(got) != "second attempt" {
			w.Errorf("the result is %q", got)
		}
		if e := w.entries[queue.FetchPiece{Run: id}.ID()]; e.IsPinned() || e.Owner() != "alice" || e.Note.ResultOf.Run != id {
			w.Errorf("the note is %+v, want one that ages for the run of alice", e.Note)
		}
	})
}

// resultOf returns the only piece of a result that the attempt run has made.
func resultOf(run journal.Run, data string) *queue.Piece {
	return (&queue.Content{Run: run.ID, Attempt: run.Attempt, Data: []byte(data)}).Pieces(run.Node.UUID)[0]
}

func TestResult_Q37IsTakenIfTheStoreHasLostTheAssignment(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(retries(1, 0))
		beforeFirst := w.backup()
		first := w.begins(a, id)
		beforeSecond := w.backup()
		w.ask(w.ends(first, journal.RunFailed))
		w.pass(time.Minute)
		second := w.begins(b, id)
		for _, restore := range []func(){beforeFirst, beforeSecond} {
			restore()
			w.expect(0, resultOf(second, "result"))
			if got := w.content(id, queue.OfResult); string(got) != "result" {
				w.Errorf("the result is %q", got)
			}
		}
	})
}

func TestResult_Q37IsNotTakenFromAnEarlierAttempt(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(retries(1, runopt.OnLost))
		first := w.begins(a, id)
		w.ask(loses(first))
		w.expect(queue.Invalid, resultOf(first, "early"))
		w.live(2 * time.Minute)
		second := w.begins(a, id)
		w.expect(0, resultOf(second, "result"))
		w.expect(queue.Invalid, resultOf(first, "late"))
		second.Node.UUID, second.Attempt = identity.New(), 3
		w.expect(queue.Invalid, resultOf(second, "of another node"))
	})
}

func TestResult_Q37OfRelease070IsConverted(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id, part := w.succeeds(a), identity.New()
		kept := map[int]any{1: map[int]any{1: id, 2: a.Node.UUID, 3: 5, 4: []identity.UUID{part}}, 2: journal.Run{ID: id, By: "alice"}}
		w.put(
			&store.Entry{Note: &store.Note{ID: part, Kind: store.NotePart, Data: []byte("large")}},
			&store.Entry{Note: &store.Note{ID: identity.New(), Kind: 16, Data: queue.Marshal(kept)}},
		)
		w.newTerm()
		if got := w.content(id, queue.OfResult); string(got) != "large" {
			w.Errorf("the result is %q", got)
		}
		w.hasParts(0)
	})
}
