package cluster_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/transport"
)

// H-18: nodes do not find a restarted broker at the same moment. A call that begins in between waits for
// its callee, but not beyond ResumeGrace.
func TestBlip_H18_calleeComesBackLater(t *testing.T) {
	t.Parallel()
	for later, isLost := range map[time.Duration]bool{2 * time.Second: false, 5 * time.Second: false, 9 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			memory := transport.NewMemory()
			busA := memory.Attach()
			busB := memory.Attach()
			busR := memory.Attach()
			r, errR := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: "r", Bus: busR, Fresh: true})
			a, errA := cluster.Start(t.Context(), cluster.Config{Name: "a", Bus: busA})
			b, errB := cluster.Start(t.Context(), cluster.Config{Name: "b", Bus: busB})
			if err := errors.Join(errR, errA, errB); err != nil {
				t.Fatal(err)
			}
			p := spawnOn(t, a, b, block.Serve(func(context.Context, cluster.None) (none cluster.None, err error) { return none, nil }))
			busR.Disconnect()
			busA.Disconnect()
			busB.Disconnect()
			time.Sleep(3 * time.Second)
			busB.Reconnect()
			time.AfterFunc(later, busA.Reconnect)
			time.Sleep(time.Second)
			if _, err := block.Call(t.Context(), p, cluster.None{}); (err != nil) != isLost {
				t.Errorf("the callee is back %v later: Call = %v, want an error: %t", later, err, isLost)
			}
			if err := errors.Join(a.Close(), b.Close(), r.Close(t.Context()), busR.Close()); err != nil {
				t.Error(err)
			}
		})
	}
}
