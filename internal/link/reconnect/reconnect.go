// Package reconnect tells whether the connection of a bus may end although its process and its broker live. Peers and
// registrars then wait for the node to return.
package reconnect

import (
	"sync/atomic"
	"time"
)

// Causes are the reasons why the bus that embeds them may reconnect. They have no exported field or method, so they add
// nothing to the API of that bus. The zero value has no cause. Causes are safe for concurrent use.
type Causes struct {
	isProxied   atomic.Bool
	movingUntil atomic.Pointer[time.Time] // nil before the first move
}

func (c *Causes) mayReconnect() bool {
	until := c.movingUntil.Load()
	return c.isProxied.Load() || until != nil && time.Now().Before(*until)
}

// SetProxied records whether the latest connection passes a proxy, a tunnel or address translation.
func SetProxied(c *Causes, isProxied bool) { c.isProxied.Store(isProxied) }

// ExpectMove records that the bus will move to another broker within that time.
func ExpectMove(c *Causes, within time.Duration) { c.movingUntil.Store(new(time.Now().Add(within))) }

// IsExpected reports whether bus embeds [Causes], and has one now. It never blocks.
func IsExpected(bus any) bool {
	b, ok := bus.(interface{ mayReconnect() bool })
	return ok && b.mayReconnect()
}
