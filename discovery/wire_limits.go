package discovery

import (
	"fmt"
	"time"
)

// Limits and timeouts on which nodes and registrars must agree.
const (
	// defaultHeartbeat is the interval of heartbeats, unless another is configured.
	defaultHeartbeat = 500 * time.Millisecond
	// nodeLease is how long an instance may fail its probes while a broker or the ring still sees it. It also limits
	// how long registrars and clients wait for missing information.
	nodeLease = 10 * time.Second
	// maxEntries limits the actors of one instance.
	// Limit (cluster): Actors on a node: {}, each with {maxEndpoints} endpoints. Further ones are not registered.
	maxEntries = 1 << 20
	// maxAckers is the most registrars whose acknowledgments a client waits for.
	maxAckers = 16
)

// Timing of probes.
const (
	probeWait     = 300 * time.Millisecond // time between two tries
	probeTries    = 2                      // tries of a first probe
	maxProbeTries = 4                      // tries for a node that has failed before, and may just be far away
)

// checkHeartbeat returns an error if d is too short for the interval of heartbeats.
func checkHeartbeat(d time.Duration) error {
	if d < 10*time.Millisecond {
		return fmt.Errorf("heartbeat of %v is below 10ms", d)
	}
	return nil
}

// laterOf returns the later of two times.
func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// earlierOf returns the earlier of two times.
func earlierOf(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
