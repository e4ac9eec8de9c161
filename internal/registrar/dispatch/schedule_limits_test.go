package dispatch

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

func TestSchedule_causesNoNeedlessReads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.schedule()
		if w.reads != 0 {
			w.Errorf("an empty list takes %d reads", w.reads)
		}
		w.expect(0, putsSchedule("s", ""))
		w.room = 0
		w.pass(time.Hour)
		w.reads = 0
		w.status()
		if w.reads != 0 {
			w.Errorf("a tick that waits for room adds %d reads to an unrelated request", w.reads)
		}
	})
}

func TestSchedule_S1TicksThatExceedARoundFireInTheNext(t *testing.T) {
	inWorld(t, func(w *world) {
		const n = roundBytes / (2 * queue.MaxInline) // A tick writes the request with its run, and with its schedule.
		large := func(a *queue.Add) { a.Waiting.Request = make([]byte, queue.MaxInline) }
		for i := range n {
			w.expect(0, putsSchedule(strconv.Itoa(i), "", large))
		}
		w.pass(time.Hour)
		if got := w.status().Queues[0].Waiting; got == 0 || got >= n {
			w.Errorf("one round queues %d of %d runs, want only some", got, n)
		}
		w.live(2 * maintainEvery)
		w.hasTicks(slices.Repeat([]int{1}, n)...)
	})
}

func TestSchedule_theLastEighthOfTheClusterIsKeptForApps(t *testing.T) {
	inWorld(t, func(w *world) {
		const limit = 16
		stored := 0
		fill := func(n int) {
			for ; stored < n; stored++ {
				d := scheduleData{Past: cron.Past{}.Start(time.Now())}
				d.Owner, d.Cron = strconv.Itoa(stored), "@every 24h"
				w.put(&store.Entry{Note: &store.Note{ID: identity.New(), Kind: store.NoteSchedule, Data: queue.Marshal(d)}})
			}
			w.newTerm()
			w.queueState.schedules.limit = limit
		}
		a := w.join("a", "job")
		fill(limit - limit/8)
		w.expect(queue.Full, putsSchedule("s", ""))
		w.declaresCron(a, "@hourly")
		w.hasCron("@hourly")
		w.declaresCron(a, "")
		w.hasCron("")

		fill(limit)
		w.declaresCron(a, "@hourly")
		w.hasCron("")
	})
}

func TestSchedule_manyShareAThirdOfTheRoom(t *testing.T) {
	inWorld(t, func(w *world) {
		w.queueState.schedules.few = 2
		w.room = 1
		w.expect(0, putsSchedule("s", ""))
		w.expect(0, putsSchedule("t", ""))
		w.expect(queue.Full, putsSchedule("u", ""))
		w.expect(0, putsSchedule("s", "")) // It does not grow.
		w.room = 3 * queue.MaxInline
		w.expect(0, putsSchedule("u", ""))
		w.expect(queue.Full, putsSchedule("u", "", bulkySchedule))
	})
}

// bulkySchedules is how many schedules with the option bulkySchedule exceed one round.
const bulkySchedules = 9

func bulkySchedule(a *queue.Add) { a.Waiting.Request = make([]byte, roundBytes/(bulkySchedules-1)) }

// wroteSomeSchedules checks that the last round has stored some of the bulky schedules, and left others to the next.
func (w *world) wroteSomeSchedules() {
	w.Helper()
	if got := len(w.queueState.round.writes); got == 0 || got >= bulkySchedules {
		w.Fatalf("one round stores %d of %d schedules, want only some", got, bulkySchedules)
	}
}

func TestSchedule_S5ChangesThatExceedARoundFollowInTheNext(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresSchedules(a, bulkySchedules, "@hourly", bulkySchedule)
		w.pass(0)
		w.declaresSchedules(a, bulkySchedules, "@daily", bulkySchedule)
		w.pass(0)
		w.wroteSomeSchedules()
		w.pass(0)
		w.hasSchedules(bulkySchedules, "@daily")
	})
}

func TestSchedule_S10PausesAreStoredAlsoIfTheClientHasLeft(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range bulkySchedules + 1 {
			w.storesSchedule(strconv.Itoa(i), func(d *scheduleData) { bulkySchedule(&d.Template) })
		}
		w.newTerm()
		if !w.ask(cancelsAll(identity.UUID{}, "alice")).More {
			w.Fatal("one round stores all pauses")
		}
		w.serveSchedules()
		w.newTerm()
		w.pass(time.Hour)
		w.hasTicks()
	})
}

func TestSchedule_S7CountsLeaveHalfOfARoundToTicks(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range bulkySchedules {
			w.storesSchedule(strconv.Itoa(i), withRemovedRuns(1), func(d *scheduleData) { bulkySchedule(&d.Template) })
		}
		w.newTerm()
		w.pass(maintainEvery)
		w.wroteSomeSchedules()
		w.live(2 * maintainEvery)
		w.hasCountedAllRuns()
	})
}

func TestSchedule_S7ReadsTheEndsOfManyRunsInPortions(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range roundSchedules/maxUncounted + 1 {
			w.storesSchedule(strconv.Itoa(i), withRemovedRuns(maxUncounted))
		}
		w.newTerm()
		w.pass(maintainEvery)
		if w.readIDs > roundSchedules {
			w.Errorf("one round reads %d runs, want at most %d", w.readIDs, roundSchedules)
		}
		w.pass(maintainEvery)
		w.hasCountedAllRuns()
	})
}
