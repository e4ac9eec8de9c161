package journal

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestCollector_pollsLargeClustersLessOften(t *testing.T) {
	t.Parallel()
	for nodes, want := range map[int]time.Duration{127: time.Second, 128: 2 * time.Second, 2000: 10 * time.Second} {
		c := &Collector{cfg: CollectorConfig{Call: time.Second}, sources: make(map[identity.UUID]source)}
		for range nodes {
			c.advance(&batch{Node: identity.NodeID{UUID: identity.New()}})
		}
		if got := c.pollPause(time.Now().Add(time.Hour)); got != time.Second {
			t.Errorf("%d nodes that have ended make the pause %v", nodes, got)
		}
		if got := c.pollPause(time.Time{}); got != want {
			t.Errorf("%d nodes are polled every %v, want %v", nodes, got, want)
		}
	}
}
