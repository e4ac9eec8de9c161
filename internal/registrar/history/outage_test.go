package history

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// wantUnconfirmed fails the test unless r lists a run in its last state, and says that this may be out of date.
func (w *world) wantUnconfirmed(r *registrar, id identity.UUID) {
	w.Helper()
	list := r.Page(journal.RunQuery{ID: id.String(), Limit: 1})
	if len(list.Runs) != 1 || list.Runs[0].State != journal.RunRunning || !list.Runs[0].IsSilent() || list.Doubt == "" {
		w.Errorf("the list is %+v", list)
	}
}

func TestOutage_H2_awaitsTheEndsThatWereToldWithoutTheStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var isDown atomic.Bool
		w.configure = func(cfg *Config) {
			cfg.Database = &flakyDatabase{Store: openFile(t), fails: func(string) bool { return isDown.Load() }}
		}
		r := w.registrar("r0", "")
		k, gateway := w.node("worker"), w.node("gateway")
		told, untold := k.run(journal.RunRunning), k.run(journal.RunRunning)
		w.pass(time.Second)
		isDown.Store(true)
		k.kill()
		w.pass(time.Minute)
		isDown.Store(false)
		w.pass(3 * time.Second)
		w.wantUnconfirmed(r, told)
		gateway.PassEnds(t.Context(), journal.Run{ID: told, Node: k.id, State: journal.RunOK, Ended: time.Now()})
		w.pass(backWait)
		if a, b := stateAt(r, told), stateAt(r, untold); a != journal.RunOK || b != journal.RunUnknown {
			t.Errorf("the runs are %q and %q, want ok and unknown", a, b)
		}
	})
}

func TestOutage_H2_awaitsTheEndsBehindASilentRegistrar(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k, r := w.node("worker"), w.named("r0")
		run := k.run(journal.RunRunning)
		w.pass(time.Second)
		w.memory.Cut(k.bus, r.bus)
		w.named("r2").stop()
		w.pass(awayWait / 2)
		w.wantUnconfirmed(r, run)
		w.pass(awayWait)
		if got := stateAt(r, run); got != journal.RunUnknown {
			w.Errorf("in the end, the run is %q", got)
		}
	})
}

func TestOutage_makesNoKeeperOfAGatewayWithManyEnds(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k, id := w.node("worker"), identity.NodeID{Name: "gateway", UUID: identity.New()}
		gateway, bus := journal.NewNode(id), w.memory.Attach()
		defer bus.Close()
		w.check(gateway.Serve(bus, "", nothingRuns))
		ends := make([]journal.Run, 200)
		for i := range ends {
			ends[i] = journal.Run{ID: k.run(journal.RunRunning), Node: k.id, State: journal.RunOK, Ended: time.Now(), Reason: strings.Repeat("x", 200)}
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, stop := context.WithCancel(w.Context())
		defer stop()
		bus.Disconnect()
		gateway.PassEnds(ctx, ends...)
		bus.Reconnect()
		wg.Go(func() { gateway.Publish(ctx) })
		w.pass(100 * time.Millisecond)
		w.named("r0").nodes.change(id, func(n *node) {
			if n.managesRuns {
				w.Error("the gateway counts as a node that keeps runs")
			}
		})
		if got := stateAt(w.named("r0"), ends[len(ends)-1].ID); got != journal.RunOK {
			w.Errorf("the last run is %q", got)
		}
	})
}
