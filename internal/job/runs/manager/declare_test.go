package manager

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestDeclare_isRepeatedOnlyForSchedules(t *testing.T) {
	t.Parallel()
	for want, timings := range map[int]map[string]queue.PoolSchedule{1: nil, 2: {"count": {Timing: queue.Timing{Cron: "@daily"}}}} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.emptyQueue()
			w.manager.Declare(queue.Pool{Name: "math", Endpoints: []string{"count"}, Schedules: timings})
			time.Sleep(queue.RedeclareEvery + time.Second)
			got := slices.DeleteFunc(d.asked(), func(r queue.Request) bool {
				declare, _ := r.(queue.Declare)
				return declare.Schedules == nil
			})
			if len(got) != want {
				w.Errorf("with the schedules %v, the node declares %d times, want %d", timings, len(got), want)
			}
		})
	}
}
