package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

func TestSchedule_S11SharesAUniqueRun(t *testing.T) {
	inWorld(t, func(w *world) {
		unique := []option{withText("u"), withPlan(queue.Plan{})}
		w.expect(0, putsSchedule("s", "", unique...))
		button := w.add(unique...)
		if got := w.expect(0, onSchedule(queue.RunSchedule)).Schedules[0].LastRun; got != button {
			w.Errorf("the run by hand is %v, want %v", got, button)
		}
		w.ask(cancels(button))
		button = w.add(unique...)
		w.pass(time.Hour)
		if s := w.schedule(); s.LastRun != button || s.Skipped != 1 {
			w.Errorf("the schedule is %+v, want one tick skipped for %v", s, button)
		}
		w.ask(cancels(button))
		w.pass(time.Hour)
		w.add(unique...)
		w.hasTicks(0, 0, 2)
	})
}

func TestSchedule_S11WaitsBehindAUniqueRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a, unique := w.join("a", "job"), []option{withText("u"), withPlan(queue.Plan{})}
		w.expect(0, putsSchedule("s", cron.Wait, unique...))
		button := w.begins(a, w.add(unique...))
		w.pass(time.Hour)
		w.takes(a)
		w.ask(w.ends(button, journal.RunOK))
		w.pass(maintainEvery)
		w.pass(lostPause)
		w.takes(a, w.schedule().LastRun)
	})
}

func TestSchedule_S11SkipsNoTickForACanceledRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", cron.Skip, unique))
		w.pass(time.Hour)
		old := w.begins(a, w.schedule().LastRun).ID
		w.ask(cancels(old))
		w.pass(time.Hour)
		w.follows(w.schedule().LastRun, old)
	})
}

func TestSchedule_followsDeclaredOptions(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, expires := range []time.Duration{0, time.Minute} {
			s := putsSchedule("s", "", withPlan(queue.Plan{ExpiresIn: expires})).Put
			w.ask(queue.Declare{Schedules: &queue.Declared{Node: a.Node, Pools: map[string][]queue.Schedule{"farm": {*s}}}})
			w.pass(maintainEvery)
		}
		run := w.expect(0, onSchedule(queue.RunSchedule)).Schedules[0].LastRun
		w.pass(time.Minute + time.Second)
		w.is(journal.RunDeadline, run)
	})
}
