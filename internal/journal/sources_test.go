package journal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/transport"
)

// Short-lived nodes are forgotten by number and by age. A node that keeps publishing is not, or its events
// would be collected twice.
func TestCollector_forgetsSilentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := transport.NewMemory().Attach()
		defer bus.Close()
		c := must.Get(Collect(CollectorConfig{Bus: bus}))
		defer c.Close()
		stays := &batch{Node: identity.NodeID{UUID: identity.New()}, To: 7}
		c.advance(stays)
		check := func(after time.Duration, most int) {
			time.Sleep(after)
			last := c.advance(stays)
			c.mu.Lock()
			defer c.mu.Unlock()
			if last != stays.To || len(c.sources) > most {
				t.Errorf("last event %d and %d nodes, want %d and at most %d", last, len(c.sources), stays.To, most)
			}
		}
		for range 3 {
			for range maxSources / 2 {
				c.advance(&batch{Node: identity.NodeID{UUID: identity.New()}})
			}
			check(time.Second, maxSources)
		}
		check(sourceTTL/2, maxSources)
		check(sourceTTL/2+tidyEvery, 1)
	})
}
