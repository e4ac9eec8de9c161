package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// awaits asks to be told when the run id stops waiting. The result returns the answer, or nil if there is none yet.
func (w *world) awaits(id identity.UUID) func() *queue.Answer { return w.polls(&queue.Await{Run: id}) }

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
