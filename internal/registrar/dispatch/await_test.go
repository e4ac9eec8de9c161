package dispatch

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// awaits asks to be told when the run id stops waiting. The result returns the answer, or nil if there is none yet.
func (w *world) awaits(id identity.UUID) func() *queue.Answer { return w.polls(&queue.Await{Run: id}) }

// awaitsEnd is like awaits for the end of the run.
func (w *world) awaitsEnd(id identity.UUID) func() *queue.Answer {
	return w.polls(&queue.Await{Run: id, ForEnd: true})
}

func (w *world) polls(r *queue.Await) func() *queue.Answer {
	reply := identity.New().String()
	w.step([]*call{{request: r, sent: time.Now(), reply: reply}}, false)
	return func() (a *queue.Answer) {
		if data := w.sent[reply]; data != nil {
			w.check(queue.Unmarshal(data, &a))
		}
		return a
	}
}

func TestAwait_isAnsweredOnceANodeHasTheRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		early := w.awaits(id)
		w.takes(a, id)
		for when, got := range map[string]*queue.Answer{"before": early(), "after": w.awaits(id)()} {
			if got == nil || got.Run == nil || got.Run.Node != a.Node {
				w.Errorf("a reader who asks %s the assignment gets %+v, want the run on its node", when, got)
			}
		}
	})
}

func TestAwait_isAnsweredWithoutARunWhenItsTimeIsUp(t *testing.T) {
	inWorld(t, func(w *world) {
		answer := w.awaits(w.add())
		w.live(queue.Park - maintainEvery)
		if got := answer(); got != nil {
			w.Fatalf("the reader gets %+v too early", got)
		}
		w.live(maintainEvery)
		if got := answer(); got == nil || got.Run != nil {
			w.Errorf("the reader gets %+v, want an answer without a run", got)
		}
	})
}

func TestAwait_causesNoMessageWhileTheRunWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add(withPlan(queue.Plan{Delay: time.Millisecond}))
		clear(w.sent)
		w.awaits(id)
		w.pass(time.Millisecond)
		if w.entries[id].Waiting.IsDelayed || len(w.sent) > 0 {
			w.Errorf("got the messages %q, want the delay to end without any", w.sent)
		}
	})
}

// A look at all readers in each round would slow down every request.
func TestAwait_timesOutOnlyWithTheMaintenance(t *testing.T) {
	inWorld(t, func(w *world) {
		answer := w.awaits(w.add())
		time.Sleep(queue.Park)
		w.add()
		if answer() != nil {
			w.Error("the round of another request has looked at the reader")
		}
		w.pass(0)
		if answer() == nil {
			w.Error("the maintenance has not answered the reader")
		}
	})
}

func TestAwait_refusesAnUnknownRun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(queue.Unknown, &queue.Await{Run: identity.New()})
	})
}

// returns42 returns the report that the run r has begun, and has returned 42.
func (w *world) returns42(r journal.Run) *queue.Exchange {
	x := w.ends(r, journal.RunOK)
	x.Ended[0].Run.Begun, x.Ended[0].Result = time.Now(), []byte("42")
	x.Ended[0].NoArgs = false
	return x
}

// wantSentOn checks that a reader is told to look for the end elsewhere.
func (w *world) wantSentOn(when string, got *queue.Answer) {
	w.Helper()
	if got == nil || got.End != nil || got.More {
		w.Errorf("%s, the reader gets %+v, want an empty answer", when, got)
	}
}

func TestQ38_theCommitOfAnEndAnswersItsReaders(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		first, forBegin := w.awaitsEnd(id), w.awaits(id)
		run := w.takes(a, id)[0]
		second := w.awaitsEnd(id)
		if first() != nil || second() != nil || forBegin() == nil {
			w.Fatalf("before the end, the readers get %+v, %+v and %+v", first(), second(), forBegin())
		}
		w.ask(w.returns42(run))
		for i, got := range []*queue.Answer{first(), second(), w.awaitsEnd(id)()} {
			if got == nil || got.End == nil || string(got.End.Result) != "42" {
				w.Errorf("reader %d gets %+v, want the result", i, got)
			}
		}
	})
}

func TestQ38_anEndThatLacksSomethingIsNotGiven(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for lack, change := range map[string]func(*journal.RunRecord){
			"a partial report": func(r *journal.RunRecord) { r.Partial = true },
			"a private run":    func(r *journal.RunRecord) { r.NoArgs = true },
			"a dropped result": func(r *journal.RunRecord) { r.NoResult = true },
			"a large result":   func(r *journal.RunRecord) { r.Result = make([]byte, journal.MaxRecordResult) },
			"dropped output":   func(r *journal.RunRecord) { r.Frames = 1 },
			"long output": func(r *journal.RunRecord) {
				r.Frames, r.Output = 1, []journal.RunFrame{{Data: make([]byte, journal.MaxRecordOutput)}}
			},
			"cut output": func(r *journal.RunRecord) { r.Cut = true },
		} {
			id := w.add()
			answer, x := w.awaitsEnd(id), w.returns42(w.takes(a, id)[0])
			change(&x.Ended[0])
			w.ask(x)
			w.wantSentOn("with "+lack, answer())
			w.wantSentOn("after "+lack, w.awaitsEnd(id)())
		}
	})
}

func TestQ38_theReportOfAnotherNodeIsNoEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add()
		answer, x := w.awaitsEnd(id), w.returns42(w.takes(a, id)[0])
		x.Node = b.Node
		w.ask(x)
		w.wantSentOn("after the report", answer())
	})
}

func TestQ38_everyEndWakesItsReaders(t *testing.T) {
	inWorld(t, func(w *world) {
		a, canceled := w.join("a", "job"), w.add()
		answer := w.awaitsEnd(canceled)
		w.ask(cancels(canceled))
		w.wantSentOn("after a cancel in the queue", answer())

		id := w.add()
		answer = w.awaitsEnd(id)
		w.ask(loses(w.takes(a, id)[0]))
		w.wantSentOn("after an end without an exchange", answer())
	})
}

func TestQ38_onlyTheOwnerOfAShortRunWaitsHere(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		owner := w.entries[id].Record.Run.By
		w.wantSentOn("for another owner", w.polls(&queue.Await{Run: id, ForEnd: true, Owner: owner + "2"})())
		atOnce := w.polls(&queue.Await{Run: id, ForEnd: true, Owner: owner, Left: queue.Disconnected})()
		later := w.polls(&queue.Await{Run: id, ForEnd: true, Owner: owner})
		w.live(queue.Park)
		for _, got := range []*queue.Answer{atOnce, later()} {
			if got == nil || !got.More {
				w.Errorf("the owner gets %+v, want to ask again", got)
			}
		}
		parked := w.awaitsEnd(id)
		w.takes(a, id)
		w.live(longRun)
		w.wantSentOn("when the run has become long", parked())
		w.wantSentOn("for a long run", w.awaitsEnd(id)())
	})
}

func TestQ38_theEndOfATermWakesTheReaders(t *testing.T) {
	inWorld(t, func(w *world) {
		answer := w.awaitsEnd(w.add())
		ended, stop := context.WithCancel(w.Context())
		stop()
		if err := w.queueState.run(ended, new(inbox)); err == nil {
			w.Fatal("the term goes on")
		}
		w.wantSentOn("after the term", answer())
	})
}

func TestQ38_onlyANodesEndOfAQueuedRunIsGiven(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for what, change := range map[string]func(*store.Entry){
			"a run that the registrars have given up": func(e *store.Entry) { e.Verdict = store.Given },
			"a run that was never queued":             func(e *store.Entry) { e.Record.Run.Stored = false },
			"a run that has never begun":              func(e *store.Entry) { e.Record.Run.Begun = time.Time{} },
			"a run that is known only from a list":    func(e *store.Entry) { e.Source = store.FromList },
		} {
			id := w.add()
			e := &store.Entry{Record: &w.returns42(w.takes(a, id)[0]).Ended[0], Source: store.FromReport}
			change(e)
			w.entries[id] = e
			w.newTerm()
			w.wantSentOn("for "+what, w.awaitsEnd(id)())
		}
	})
}
