package discovery

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"
)

// subscribed is a broker that has every subscription, so that silent nodes are only suspect for a lease.
type subscribed struct{}

func (subscribed) Holds(context.Context, string) (holds, known bool) { return true, true }

// Rule 19.
func TestRegistrar_tellsAllOfALargeClusterOnlyWhatAllNeed(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.registrarOf(RegistrarConfig{Fresh: true, Oracle: subscribed{}})
		defer r.bus.Kill() // Otherwise it would tell every node about the end of every other.
		caller := w.node("caller")
		steady := w.node("steady")
		late := w.node("late")
		var toAll atomic.Int32
		if _, err := caller.bus.Subscribe(caller.subjects.Node(), "", func(_, _ string, _ []byte) { toAll.Add(1) }); err != nil {
			w.Fatal(err)
		}
		want := func(when string, actors int, announcements int32) {
			w.Helper()
			if got, err := caller.QueryAll(w.Context(), "pool"); err != nil || len(got) != actors {
				w.Errorf("%s: the caller knows %d actors, want %d: %v", when, len(got), actors, err)
			}
			if got := toAll.Swap(0); got != announcements {
				w.Errorf("%s: %d messages to all nodes, want %d", when, got, announcements)
			}
		}
		leave := func(n *testNode) {
			if err := n.Close(w.Context()); err != nil {
				w.Error(err)
			}
			wait(0)
		}
		steady.register("pool")
		late.register("pool")
		leave(w.node("command"))
		want("a command has left a small cluster", 2, 1)

		for i := range 128 {
			w.node(fmt.Sprint("n", i))
		}
		wait(2 * refreshFirst)
		leave(w.node("command"))
		want("a command has left a large cluster", 2, 0)
		late.bus.frozen.Store(true)
		wait(3 * time.Second)
		want("a node is suspect", 1, 0)
		late.bus.frozen.Store(false)
		wait(time.Second)
		want("it is back", 2, 0)
		leave(late)
		want("it has left", 1, 1)
	})
}

func TestRegistrar_tellsALargeClusterOfManyEndsAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		defer r.bus.Kill() // Otherwise it would tell every node about the end of every other.
		for i := range largeCluster {
			w.node(fmt.Sprint("n", i))
		}
		caller := w.node("caller")
		var toAll atomic.Int32
		if _, err := caller.bus.Subscribe(caller.subjects.Node(), "", func(_, _ string, _ []byte) { toAll.Add(1) }); err != nil {
			w.Fatal(err)
		}
		wantMessages := func(when string, want int32) {
			leaving := []*testNode{w.node("a"), w.node("b"), w.node("c"), w.node("d")}
			for _, n := range leaving {
				n.register("pool")
				if err := n.Close(w.Context()); err != nil {
					w.Error(err)
				}
			}
			wait(defaultHeartbeat)
			for _, n := range leaving {
				if !caller.IsGone(n.id.UUID) {
					w.Errorf("%s: the caller does not know that %v is gone", when, n.id)
				}
			}
			if got := toAll.Swap(0); got != want {
				w.Errorf("%s: %d messages to all nodes, want %d", when, got, want)
			}
		}
		wait(0)
		wantMessages("after four nodes have left", 2)
	})
}
