package dispatch

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// putsSchedule returns the request that adds an hourly schedule.
func putsSchedule(name, overlap string, options ...option) *queue.ScheduleRequest {
	add := start(append(options, inGroup)...)
	s := &queue.Schedule{Timing: queue.Timing{Cron: "@hourly", Overlap: overlap}, Template: *add}
	s.Owner, s.Name = add.Record.Run.By, name
	return &queue.ScheduleRequest{Action: queue.PutSchedule, Put: s}
}

// onSchedule returns a request about the schedule s of alice.
func onSchedule(action queue.ScheduleAction) *queue.ScheduleRequest {
	return &queue.ScheduleRequest{Action: action, ID: identity.New(), Key: queue.ScheduleKey{Owner: "alice", Name: "s"}}
}

// schedule returns the first schedule of alice, or zero.
func (w *world) schedule() queue.ScheduleState {
	return append(w.ask(onSchedule(queue.ListSchedules)).Schedules, queue.ScheduleState{})[0]
}

// hasTicks checks the hours of the ticks of all stored runs. A run without a tick has hour zero.
func (w *world) hasTicks(want ...int) {
	w.Helper()
	var got []int
	for _, e := range w.entries {
		if e.Record != nil {
			got = append(got, e.Record.Run.Tick.Hour())
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.Fatalf("the store has runs for the hours %v, want %v", got, want)
	}
}

// declaresCron has the node of a declare the schedule s, or none if text is empty.
func (w *world) declaresCron(a identity.ActorID, text string) {
	var all []queue.Schedule
	if text != "" {
		all = append(all, *putsSchedule("s", cron.Replace).Put)
		all[0].Cron = text
	}
	w.ask(queue.Declare{Schedules: &queue.Declared{Node: a.Node, Pools: map[string][]queue.Schedule{"farm": all}}})
}

// declaresSchedules has the node of a declare n schedules of alice with that expression.
func (w *world) declaresSchedules(a identity.ActorID, n int, text string, options ...option) {
	all := make([]queue.Schedule, n)
	for i := range all {
		all[i] = *putsSchedule(strconv.Itoa(i), cron.Skip, options...).Put
		all[i].Cron = text
	}
	w.ask(queue.Declare{Schedules: &queue.Declared{Node: a.Node, Pools: map[string][]queue.Schedule{"farm": all}}})
}

// hasSchedules checks that the cluster has n schedules, which all have that expression.
func (w *world) hasSchedules(n int, text string) {
	w.Helper()
	var got []string
	for _, s := range w.lists("", queue.ScheduleFilter{}) {
		got = append(got, s.Cron)
	}
	if !slices.Equal(got, slices.Repeat([]string{text}, n)) {
		w.Fatalf("the schedules have the expressions %q, want %d times %q", got, n, text)
	}
}

func (w *world) hasCron(want string) {
	w.Helper()
	if got := w.schedule().Cron; got != want {
		w.Fatalf("the schedule has the expression %q, want %q", got, want)
	}
}

func TestSchedule_S1TickFiresOnceWhenCommitsFail(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", cron.Replace))
		for _, w.fails = range []failure{beforeWrite, afterWrite, 0} {
			w.pass(time.Hour)
			w.expect(0, putsSchedule("s", cron.Replace))
			w.pass(time.Second)
			w.newTerm()
			w.pass(time.Second)
		}
		w.hasTicks(1, 2, 3)
	})
}

func TestSchedule_ticksIfAddedUnderAClockFarAhead(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", cron.Replace))
		for _, e := range w.entries {
			if e.Note != nil && e.Note.Kind == store.NoteSchedule {
				var d scheduleData
				w.check(queue.Unmarshal(e.Note.Data, &d))
				d.Past = cron.Past{}.Start(time.Now().AddDate(1, 0, 0))
				e.Note.Data = queue.Marshal(d)
			}
		}
		w.newTerm()
		w.pass(time.Hour - time.Second)
		w.pass(2 * time.Second)
		w.hasTicks() // This clock may be the wrong one.
		w.pass(trustClockAfter)
		w.newTerm()
		w.pass(time.Hour)
		w.hasTicks(1, 2)
	})
}

func TestSchedule_S2MakesUpOneTick(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", cron.Replace))
		w.room = 0
		w.pass(5 * time.Hour)
		if s := w.schedule(); s.Reason == "" {
			w.Fatalf("with a full queue, the schedule is %+v, want a reason", s)
		}
		if got := w.status().Suspect; got.Count != 0 {
			w.Errorf("a full queue casts doubt on the expressions of %+v", got)
		}
		w.room = 1 << 30
		w.pass(time.Second)
		w.pass(time.Second)
		w.hasTicks(1)
		w.pass(time.Hour)
		w.hasTicks(1, 6)
	})
}

func TestSchedule_S3RunsDoNotOverlap(t *testing.T) {
	for overlap, want := range map[string][]int{cron.Skip: {1}, cron.Wait: {1, 2}, cron.Replace: {1, 2, 3}} {
		t.Run(overlap, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.expect(0, putsSchedule("s", overlap))
				w.pass(time.Hour)
				first := w.takes(a, w.schedule().LastRun)[0]
				w.pass(time.Hour)
				w.pass(time.Hour)
				w.takes(a)
				w.hasTicks(want...)
				if got := len(w.notice(a).Cancels) > 0; got != (overlap == cron.Replace) {
					w.Errorf("the first run is canceled: %v", got)
				}
				if got := w.schedule().Skipped; got != 3-len(want) {
					w.Errorf("%d ticks are skipped, want %d", got, 3-len(want))
				}
				w.ask(w.ends(first, journal.RunOK))
				w.pass(time.Hour)
				w.takes(a, w.schedule().LastRun)
			})
		})
	}
}

func TestSchedule_S4CancelOfItsOwnerPausesIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", cron.Replace))
		w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Owner: "bob"}})
		w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Owner: "alice", Batch: identity.New()}})
		w.pass(time.Hour)
		w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Owner: "alice"}})
		w.newTerm()
		w.expect(0, putsSchedule("s", cron.Replace))
		w.pass(2 * time.Hour)
		w.expect(0, onSchedule(queue.ResumeSchedule))
		w.pass(time.Hour)
		w.hasTicks(1, 4)
		w.is(journal.RunQueued, w.schedule().LastRun)
	})
}

func TestSchedule_S5FollowsTheNodesThatAreUp(t *testing.T) {
	inWorld(t, func(w *world) {
		old, updated := w.join("old", "job"), w.join("updated", "job")
		w.declaresCron(old, "@hourly")
		w.declaresCron(updated, "@hourly")
		w.hasCron("@hourly")
		w.expect(queue.Invalid, onSchedule(queue.RemoveSchedule))
		w.newTerm()
		w.declaresCron(updated, "@daily")
		w.hasCron("@hourly") // The old node has said nothing in this term.
		w.declaresCron(old, "@hourly")
		w.hasCron("@hourly")
		w.leave(old)
		w.hasCron("@daily")
		w.declaresCron(updated, "")
		w.declaresCron(old, "@hourly") // Its pool is gone.
		w.hasCron("")
	})
}

// declaresInGo returns the request by which the Go actor a declares the schedule farm/job.
func declaresInGo(a identity.ActorID, owner string) queue.DeclareActors {
	all := []goworker.Schedule{{Actor: "farm", Endpoint: "job", Cron: "@hourly"}}
	return queue.DeclareActors{Declaration: &goworker.Declaration{Node: a.Node, Owner: owner, Schedules: all}}
}

func TestSchedule_ofAGoActorIsFoundWithoutItsOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		pauses := func(owner string) *queue.ScheduleRequest {
			return &queue.ScheduleRequest{Action: queue.PauseSchedule, ID: identity.New(), Key: queue.ScheduleKey{Owner: owner, Name: "farm/job"}}
		}
		w.expect(0, declaresInGo(w.join("a", "job"), "alice"))
		w.expect(queue.Unknown, pauses("bob"))
		other := pauses(queue.AppOwner("farm"))
		other.Key.Name = "farm/other"
		w.expect(queue.Unknown, other)
		w.expect(0, pauses(queue.AppOwner("farm")))
		w.expect(0, declaresInGo(w.join("b", "job"), "bob"))
		w.expect(queue.Unknown, pauses("bob")) // It has one owner at a time.
		w.expect(0, pauses(queue.AppOwner("farm")))
	})
}

func TestSchedule_S5OutlastsAllNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresCron(a, "@hourly")
		w.pass(time.Second)
		if w.queueState.schedules.needsComparison() {
			w.Error("maintenance keeps comparing a schedule whose declaration has not changed")
		}
		w.leave(a)
		w.pass(time.Hour)
		w.hasTicks(1)
		w.expect(0, onSchedule(queue.PauseSchedule))
		w.join("silent", "job")
		w.pass(declareWithin)
		w.hasCron("@hourly")
		w.expect(0, onSchedule(queue.ResumeSchedule))
		w.pass(time.Second)
		w.hasCron("")
	})
}

func TestSchedule_requestsMayBeRepeated(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", ""))
		run, remove := onSchedule(queue.RunSchedule), onSchedule(queue.RemoveSchedule)
		w.round(run, onSchedule(queue.RunSchedule))
		w.expect(0, cancels(run.ID))
		w.expect(0, run)
		w.expect(0, remove)
		w.expect(0, remove)
		w.newTerm()
		w.expect(queue.Unknown, onSchedule(queue.RemoveSchedule))
		w.pass(time.Hour)
		w.hasTicks(0)
	})
}

func TestSchedule_S5EachOfAPoolFollowsItsOwnDeclaration(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresSchedules(a, 2, "@hourly")
		w.hasSchedules(2, "@hourly")
		w.declaresSchedules(a, 1, "@hourly")
		w.hasSchedules(1, "@hourly")
	})
}

func TestSchedule_isCheckedAndLimited(t *testing.T) {
	inWorld(t, func(w *world) {
		w.declare(queue.Pool{Endpoints: []string{"job"}, Allow: []string{"alice", "bob"}})
		w.expect(queue.NoEndpoint, putsSchedule("s", "", at("typo")))
		w.expect(queue.NotAllowed, putsSchedule("s", "", by("eve"), checked))
		w.expect(queue.Invalid, putsSchedule("s", "always"))
		const limit = schedulePage + 1
		w.queueState.schedules.ownLimit = limit
		for i := range limit {
			w.expect(0, putsSchedule(strconv.Itoa(i), ""))
		}
		w.expect(queue.Full, putsSchedule("s", ""))
		w.expect(0, putsSchedule("0", cron.Wait))
		w.expect(0, putsSchedule("s", "", by("bob")))
		list, listed := onSchedule(queue.ListSchedules), 0
		for more := true; more; {
			a := w.ask(list)
			more, listed = a.More, listed+len(a.Schedules)
			list.After = a.Schedules[len(a.Schedules)-1].ScheduleKey
		}
		if listed != limit {
			w.Errorf("alice lists %d schedules, want %d", listed, limit)
		}
	})
}
