package lease

import "time"

// A Record says what a voter that was alone had promised when it stopped (rules 16 to 18). It holds only for the next
// voter, because that makes promises of its own.
type Record struct {
	// Wait is how much longer its promises lasted, and those from before its start. It is a duration, so that no time
	// of day decides when a name is free.
	Wait time.Duration `json:"wait"`
	// Fence is the highest fencing number that it knew to be granted.
	Fence uint64 `json:"fence"`
}

// isAlone reports whether the voter is the only one, and has neither met another nor been told of one.
func (g *group) isAlone() bool { return g.size() == 1 && !g.hasOthers }

// stop ends the voting, and returns the record for the next voter, or nil if that cannot rely on one.
func (v *voter) stop(now moment) *Record {
	v.isStopped = true
	if !v.group.isAlone() {
		return nil
	}
	until, fence := max(v.ready, now.since), max(v.inherited, v.high)
	for _, s := range v.lessees {
		for e := range s.names {
			until, fence = max(until, s.until), max(fence, e.Fence)
		}
	}
	return &Record{Wait: until - now.since, Fence: fence}
}

// resume lets a new voter go on from the record of the last one, which may be nil.
func (v *voter) resume(r *Record) {
	switch {
	case r == nil:
		return
	case v.group.isAlone():
		v.ready = r.Wait
	default: // The last voter may have granted longer leases than this one.
		v.ready = max(v.ready, r.Wait)
	}
	if r.Fence < maxFence/2 { // A higher one comes from a wrong clock, and might leave no numbers for new terms.
		v.inherited, v.initial = r.Fence, max(v.initial, r.Fence)
	}
}
