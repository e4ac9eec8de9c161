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
