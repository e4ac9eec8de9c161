package discovery

import (
	"testing"
	"testing/synctest"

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

// A publishingBus passes all that is published to a function.
type publishingBus struct {
	Bus
	publish func(data []byte)
}

func (publishingBus) Err() error { return nil }

func (b publishingBus) Publish(_, _ string, data []byte) error {
	b.publish(data)
	return nil
}

func TestClient_streamsASnapshotWhileItsLogChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := newRegistry(benchBeat), authorWith(1, partSize/op{}.Size())
		parts := make(chan []byte, 8)
		bus := publishingBus{publish: func(data []byte) { parts <- data }}
		c := &Client{cfg: ClientConfig{Bus: bus}, done: t.Context(), head: a.head, log: a.log, outbox: make(chan outMsg, 1)}
		c.mu.Lock()
		c.streamSnapshot("a")
		c.enqueueSnapshot("a")
		c.log.Drop(countedUUID(0))
		c.mu.Unlock()
		synctest.Wait()
		if len(parts) != 1 || len(c.outbox) != 0 {
			t.Errorf("%d parts are sent at once and %d snapshots wait, want 1 and 0", len(parts), len(c.outbox))
		}
		c.wg.Wait()
		close(parts)
		for data := range parts {
			m, err := decodeMessage(data)
			if err != nil {
				t.Fatal(err)
			}
			r.merge(epoch, *m.Update, true)
		}
		if got := r.instances[a.head.Node.UUID].log.progress; got != a.log.progress || len(c.snapshotsFor) > 0 {
			t.Errorf("the replica is at %v, want %v; under way: %q", got, a.log.progress, c.snapshotsFor)
		}
	})
}
