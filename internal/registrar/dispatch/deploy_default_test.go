package dispatch

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func ofKind(k runopt.Kind) option { return func(a *queue.Add) { a.Waiting.Kind = k } }

// lacksNow lets a refuse the endpoint "new" for long enough that the dispatcher acts on it.
func (w *world) lacksNow(a version) { w.lacks(a.ActorID, 3*refusalTimeout) }

func TestDeploy_Q29OnlyWorkAwaitsAFunctionByDefault(t *testing.T) {
	inWorld(t, func(w *world) {
		work, never := ofKind(runopt.Work), withPlan(queue.Plan{Extras: queue.Extras{DeployWait: -1}})
		a := w.joinWith("a", "old")
		for _, refusal := range []queue.Refusal{queue.AskNode, queue.NoEndpoint} {
			w.add(at("new"), work)
			w.add(at("new"), ofKind(runopt.Call), withPlan(queue.Plan{AtLeastOnce: new(true)}))
			w.expect(refusal, start(at("new"), ofKind(runopt.Call)))
			w.expect(refusal, start(at("new"), work, never))
			w.expect(refusal, start(at("new:exec"), work))
			w.expect(queue.Unknown, start(work, func(a *queue.Add) { a.Record.Run.Actor.Name = "barn" }))
			w.leave(a.ActorID)
		}
	})
}

func TestDeploy_Q29ATypoFailsAfterAnHourButNoRolledBackFunction(t *testing.T) {
	for isRolledBack, want := range map[bool]string{false: journal.RunFailed, true: journal.RunQueued} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.joinWith("a", "old")
				for i := range maxExists {
					w.add(at("typo"+strconv.Itoa(i)), ofKind(runopt.Work))
				}
				text := "it waits for a deploy until"
				if isRolledBack {
					w.declare(queue.Pool{Node: "a", Endpoints: []string{"job", "new"}})
					text = "it lacks new"
				}
				id := w.add(at("new"), ofKind(runopt.Work))
				w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}})
				w.lacksNow(a)
				w.pass(59 * time.Minute)
				w.lacksNow(a)
				w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: text})
				w.pass(time.Minute)
				w.lacksNow(a)
				w.is(want, id)
			})
		})
	}
}

func TestDeploy_Q29AFunctionMayTurnTheWaitOff(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.joinWith("old", "old")
		w.leave(w.joinWith("new", "new").ActorID)
		w.add(ofKind(runopt.Work))
		w.rejects(old, -1)
		w.spares(old, nearlyKeepCode)
		w.pass(keepCode)
		w.lastTries(old)
	})
}

func TestDeploy_Q29TheTickOfAGoActorWaitsDuringARollback(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.join("first")
		w.expect(0, putsSchedule("s", cron.Skip, at("new"), ofKind(runopt.Work), checked, func(a *queue.Add) { a.GoActor = first.UUID }))
		w.leave(first)
		old := version{ActorID: w.join("old")}
		for range 3 {
			w.pass(time.Hour)
			w.lacksNow(old)
		}
		if s := w.schedule(); s.Skipped != 2 {
			w.Errorf("the schedule is %+v, want that its first run still waits", s)
		}
	})
}

func TestName_Q10AGoActorThatIsAwayHasNoPrograms(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a")
		w.takes(a, w.add(checked))
		w.leave(a)
		w.expect(queue.NoEndpoint, start(at("new:exec"), ofKind(runopt.Work)))
		w.add(at("new"), ofKind(runopt.Work))
	})
}

func TestEntities_Q29ARejectedRunAsksEverLessOften(t *testing.T) {
	inWorld(t, func(w *world) {
		const wait = 10 * time.Minute
		id, host := w.add(forCart("a"), checked, ofKind(runopt.Work)), w.joinHost()
		for tries := 0; ; w.pass(time.Second) {
			given := w.ask(wantsCarts(host)).Assigned
			if len(given) == 0 {
				continue
			}
			if given[0].Waiting.Deploy.HasWaited() {
				break
			}
			if tries++; tries > 40 || !given[0].Run.Expires.IsZero() {
				w.Fatalf("try %d is %+v", tries, given[0].Run)
			}
			w.ask(mismatches(given[0].Run, queue.Mismatch{Wait: wait}))
			w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "entity:cart", Text: "it waits for a deploy until"})
		}
	})
}

func TestAhead_readsRunsThatMayWaitForADeploy(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for range 20 {
			w.add(ofKind(runopt.Work))
		}
		w.ask(wants(a, 4))
		if w.queueState.round.ahead.bytes == 0 {
			w.Error("no run was read ahead")
		}
	})
}
