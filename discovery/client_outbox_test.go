package discovery

import (
	"testing"

	"github.com/tandem-actors/tandem/transport"
)

func TestClient_queuesOneLargeSnapshotForEachRegistrar(t *testing.T) {
	t.Parallel()
	bus := transport.NewMemory().Attach()
	t.Cleanup(func() { _ = bus.Close() })
	c := &Client{cfg: ClientConfig{Bus: bus}, done: t.Context(), log: authorWith(1, partSize/op{}.Size()).log}
	for round := range 2 {
		c.outbox = make(chan outMsg, maxOutbox)
		for _, registrar := range []string{"a", "b", "a"} {
			c.enqueueSnapshot(registrar)
		}
		if len(c.outbox) != 2 {
			t.Errorf("round %d: %d snapshots wait, want 2", round, len(c.outbox))
		}
		close(c.outbox)
		c.sendLoop()
	}
}
