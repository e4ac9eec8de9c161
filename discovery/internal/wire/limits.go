package wire

import (
	"fmt"
	"time"
)

// Limits and timeouts on which nodes and registrars must agree.
const (
	// DefaultHeartbeat is the interval of heartbeats, unless another is configured.
	DefaultHeartbeat = 500 * time.Millisecond
	// Lease is how long an instance may fail its probes while a broker or the ring still sees it. It also limits
	// how long registrars and clients wait for missing information.
	Lease = 10 * time.Second
	// MaxEntries limits the actors of one instance.
	MaxEntries = 256 << 10
	// MaxAckers is the most registrars whose acknowledgments a client waits for.
	MaxAckers = 16
)

// Timing of probes.
const (
	ProbeWait     = 300 * time.Millisecond // time between two tries
	ProbeTries    = 2                      // tries of a first probe
	MaxProbeTries = 4                      // tries for a node that has failed before, and may just be far away
)

// CheckHeartbeat returns an error if d is too short for the interval of heartbeats.
func CheckHeartbeat(d time.Duration) error {
	if d < 10*time.Millisecond {
		return fmt.Errorf("heartbeat of %v is below 10ms", d)
	}
	return nil
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
