package dispatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// putsMany adds n hourly schedules of owner.
func (w *world) putsMany(owner string, n int) {
	for i := range n {
		r := putsSchedule(fmt.Sprintf("user-%d", i), "", by(owner))
		r.Put.Template.Record.Run.Group = r.Put.Name
		w.expect(0, r)
	}
}

// serveSchedules does the rounds that the schedules ask for now.
func (w *world) serveSchedules() {
	for {
		if at, ok := w.queueState.schedules.nextWake(); !ok || at.After(time.Now()) {
			return
		}
		w.step(nil, false)
	}
}

// lists returns all pages of a list.
func (w *world) lists(owner string, only queue.ScheduleFilter) (all []queue.ScheduleState) {
	r := &queue.ScheduleRequest{Action: queue.ListSchedules, Key: queue.ScheduleKey{Owner: owner}, Only: only}
	for {
		a := w.expect(0, r)
		if size := len(queue.Marshal(a)); size > w.cfg.Bus.MaxPayload() {
			w.Fatalf("a page has %d bytes", size)
		}
		all = append(all, a.Schedules...)
		if !a.More {
			return all
		}
		r.After = all[len(all)-1].ScheduleKey
	}
}

// tickTogether adds n schedules for each of two owners, and checks that they tick once and are otherwise left alone.
func (w *world) tickTogether(n int) {
	w.putsMany("alice", n)
	w.putsMany("bob", n)
	w.pass(time.Hour)
	w.newTerm()
	w.serveSchedules()
	w.hasTicks(slices.Repeat([]int{1}, 2*n)...)
	for len(w.queueState.schedules.toCount) > 0 {
		w.pass(maintainEvery)
	}
	w.reads = 0
	w.pass(maintainEvery)
	w.status()
	w.lists("", queue.ScheduleFilter{Failing: true})
	w.lists("", queue.ScheduleFilter{Troubled: true})
	if at, _ := w.queueState.schedules.nextWake(); w.reads != 0 || at.UTC().Hour() != 2 {
		w.Errorf("idle schedules take %d reads, and wake at %v", w.reads, at)
	}
	if got := len(w.lists("bob", queue.ScheduleFilter{})); got != n {
		w.Errorf("bob lists %d schedules, want %d", got, n)
	}
}

func TestSchedule_S9CostsNothingBetweenTicks(t *testing.T) {
	inWorld(t, func(w *world) { w.tickTogether(roundRuns + 1) })
}

func TestLongSchedule_ownersHaveTenThousandEach(t *testing.T) {
	testkit.Long(t)
	inWorld(t, func(w *world) {
		w.tickTogether(10_000)
		w.expect(queue.Full, putsSchedule("s", ""))
		w.expect(0, putsSchedule("s", "", by("carol")))
		w.room = 1 << 20
		w.expect(queue.Full, putsSchedule("t", "", by("carol")))
		w.expect(0, putsSchedule("s", "", by("carol")))
	})
}

func TestSchedule_S10CancelIsConfirmedWhenAllPausesAreStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.putsMany("alice", roundSchedules+1)
		w.putsMany("bob", 1)
		cancel := queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Owner: "alice"}}
		for _, want := range []bool{true, false} {
			if got := w.ask(cancel).More; got != want {
				w.Fatalf("the client must ask again: %v, want %v", got, want)
			}
			w.newTerm()
		}
		w.pass(time.Hour)
		w.hasTicks(1)
	})
}

func TestSchedule_listsSelectAndFitIntoAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(0, putsSchedule("s", ""))
		for range 2 {
			w.pass(time.Hour)
			run := w.takes(a, w.schedule().LastRun)[0]
			w.pass(time.Second)
			w.ask(w.ends(run, journal.RunFailed))
			w.pass(time.Second)
		}
		w.room = 0
		w.pass(time.Hour)
		large := func(a *queue.Add) { a.Record.Run.Label = strings.Repeat("x", 100_000) }
		for i := range 12 {
			w.expect(0, putsSchedule(fmt.Sprintf("user-%d", i), "", large))
		}
		for only, want := range map[queue.ScheduleFilter]int{
			{}: 13, {Failing: true}: 1, {Troubled: true}: 1, {Name: "user-1"}: 1, {Name: "user"}: 0, {Words: "1 USER"}: 3, {Actor: "other"}: 0,
		} {
			for _, owner := range []string{"", "alice"} {
				if got := len(w.lists(owner, only)); got != want {
					w.Errorf("%+v selects %d schedules of %q, want %d", only, got, owner, want)
				}
			}
		}
	})
}

func TestSchedule_ticksEachSecondWithoutMaintenance(t *testing.T) {
	inWorld(t, func(w *world) {
		r := putsExpression("* * * * * *")
		r.Put.Timezone = "europe/berlin"
		if got := w.expect(0, r).Schedules[0].Timezone; got != "Europe/Berlin" {
			w.Errorf("the zone is stored as %q, which release 0.5.0 cannot read", got)
		}
		for range 3 {
			time.Sleep(time.Second)
			w.serveSchedules()
		}
		w.hasTicks(0, 0, 0)
	})
}
