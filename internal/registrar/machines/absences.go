package machines

import (
	"cmp"
	"time"
)

const (
	// Limit (cluster): Time after an outage of a server in which no ephemeral machine is removed: {}, or its
	// `--remove-after` if that is longer. Machines can connect again meanwhile.
	returnGrace = 30 * time.Second
	// Limit (cluster): Time for which a missing server delays the removal of ephemeral machines: {}. After that, the others
	// decide without it.
	maxServerWait = 24 * time.Hour
	// maxGap is the longest time between two rounds. A server that takes longer has stood still.
	maxGap = 3 * storeTimeout
)

// absences measures how long machines have been gone (M6). It counts only time in which this server would have seen
// them, and begins anew after any other. It has no clock and does no I/O, and its zero value is ready.
type absences struct {
	now          time.Time
	soundSince   time.Time // Since when this server has seen all others without a gap.
	missingSince time.Time // Since when a server is missing, or zero.
	lastMissing  time.Time // When a server was last missing.
	goneSince    map[string]time.Time
}

// advance notes the hashes of the machines that are gone at now. If lacksServer is set, they may be connected there.
func (a *absences) advance(now time.Time, gone []string, lacksServer bool) {
	if lacksServer {
		a.missingSince, a.lastMissing = cmp.Or(a.missingSince, now), now
	} else {
		a.missingSince = time.Time{}
	}
	if now.Sub(a.now) > maxGap || lacksServer && now.Sub(a.missingSince) < maxServerWait {
		a.soundSince, a.goneSince = now, nil
	}
	next := make(map[string]time.Time, len(gone))
	for _, hash := range gone {
		next[hash] = cmp.Or(a.goneSince[hash], now)
	}
	a.now, a.goneSince = now, next
}

// hasLasted reports whether the machine has been gone for d.
func (a *absences) hasLasted(hash string, d time.Duration) bool {
	since, isGone := a.goneSince[hash]
	return isGone && a.now.Sub(since) >= d && a.now.Sub(a.soundSince) >= returnGrace
}

// areServersBack reports whether all servers have been up for so long that no stale ledger is still on its way.
func (a *absences) areServersBack() bool { return a.now.Sub(a.lastMissing) >= returnGrace }
