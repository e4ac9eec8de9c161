package history

import (
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// During an outage, clients are told ends that the store lacks. These arrive soon after it (H2).
const (
	// Limit (failures): Time for which no run becomes `unknown`: {} after the store is back, and {awayWait}
	// after a registrar has fallen silent. Until then, the runs of a silent node keep their state, and lists have a doubt.
	backWait = 5 * time.Second
	awayWait = 20 * time.Second
)

// An outage says until when ends may be on their way to the store.
type outage struct{ until atomic.Pointer[time.Time] }

// prolong makes o last for at least d from now.
func (o *outage) prolong(d time.Duration) {
	next := time.Now().Add(d)
	// The swap is retried until it succeeds, or the stored end is late enough. That is nil before the first outage.
	for old := o.until.Load(); (old == nil || old.Before(next)) && !o.until.CompareAndSwap(old, &next); {
		old = o.until.Load()
	}
}

func (o *outage) lasts() bool {
	until := o.until.Load()
	return until != nil && time.Now().Before(*until)
}

// watchRegistrars pings the other registrars until the history closes, and records an outage when fewer answer than
// before. Nodes connected to the message broker of a silent registrar may finish runs without reaching the store, so
// for awayWait their runs are not shown as unknown. Gossip would notice too late, and does not test the brokers.
func (h *History) watchRegistrars() {
	for before := int32(0); sleep.For(h.lifetime, shortWait) == nil; {
		var answers atomic.Int32
		forEachParallel(h.cfg.Group().Others, func(r Registrar) {
			// The question which store a registrar uses serves as the ping.
			if _, err := h.askOrigin(r, shortWait); err == nil {
				answers.Add(1)
			}
		})
		if answers.Load() < before {
			h.outage.prolong(awayWait)
		}
		before = answers.Load()
	}
}
