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
