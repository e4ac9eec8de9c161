package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// allLogins is a cluster in which each owner is a login.
type allLogins struct{ Machines }

func (allLogins) NeedsProof(string) bool { return true }

func TestSchedule_Q39StaysIfItsChangeIsDenied(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.declaresSchedules(a, 1, "@hourly")
		w.hasSchedules(1, "@hourly")
		w.queueState.schedules.cfg.Machines = allLogins{}
		changed := *putsSchedule("0", cron.Skip).Put
		changed.Cron = "@daily"
		declared := &queue.Declared{Node: a.Node, Pools: map[string][]queue.Schedule{"farm": {changed}}}
		w.step([]*call{{request: queue.Declare{Schedules: declared}, needsProof: true}}, false)
		w.pass(declareWithin)
		w.hasSchedules(1, "@hourly")
	})
}
