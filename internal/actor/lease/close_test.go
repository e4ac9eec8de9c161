package lease_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/transport"
)

// A lateBus delays each request for a name.
type lateBus struct{ transport.Bus }

func (b lateBus) Publish(subject, reply string, data []byte) error {
	if strings.Contains(string(data), "late") {
		pass(100 * time.Millisecond)
	}
	return b.Bus.Publish(subject, reply, data)
}

func TestClose_givesBackAClaimThatIsUnderWay(t *testing.T) {
	inWorld(t, 1, func(w *world, servers []*lease.Server) {
		c := lease.NewClient(lease.ClientConfig{Bus: lateBus{w.bus()}, Realm: "r", Node: identity.NodeID{Name: "a", UUID: identity.New()}})
		held := w.take(c, "x")
		go func() { _, _ = c.Try(context.Background(), "late", nil) }()
		synctest.Wait()
		c.Close(w.t.Context())
		c.Close(w.t.Context()) // A second call does nothing.
		if _, err := c.Try(w.t.Context(), "y", nil); !errors.Is(err, fault.ErrClosed) {
			w.t.Errorf("a claim after Close: %v", err)
		}
		synctest.Wait()
		if list, _ := servers[0].Leases("", 0); len(list) != 1 || list[0].Fence != held.Fence() {
			w.t.Errorf("the voter has %+v, want only the name that was not released", list)
		}
	})
}

func TestClose_tellsASilentVoterThatIsBack(t *testing.T) {
	for _, back := range []time.Duration{0, 500 * time.Millisecond} {
		inWorld(t, 0, func(w *world, _ []*lease.Server) {
			w.voters = 3
			w.voter(0, true)
			w.voter(1, true)
			from, to := w.fabric.Attach(), w.fabric.Attach()
			defer func() { _, _ = from.Close(), to.Close() }()
			silent, err := lease.Serve(lease.ServerConfig{Bus: to, Realm: "r", Name: "2", Fresh: true, Voters: 3})
			if err != nil {
				w.t.Fatal(err)
			}
			defer silent.Close()
			c := lease.NewClient(lease.ClientConfig{Bus: from, Realm: "r", Node: identity.NodeID{Name: "a", UUID: identity.New()}})
			held := w.take(c, "x")
			synctest.Wait()
			w.fabric.Cut(from, to)
			pass(2500 * time.Millisecond) // A request has timed out, and the next is not due.
			held.Release("a test")
			time.AfterFunc(back, func() { w.fabric.Heal(from, to) })
			synctest.Wait()
			c.Close(w.t.Context())
			pass(time.Second)
			if list, _ := silent.Leases("x", 0); len(list) != 1 || list[0].Fence != 0 {
				w.t.Errorf("the voter that is back after %v has %+v, want a free name", back, list)
			}
		})
	}
}
