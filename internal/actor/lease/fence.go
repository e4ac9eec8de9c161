package lease

import (
	"math"
	"slices"
	"time"
)

// Fencing numbers count microseconds, and so do these constants.
const (
	// fenceSlack is how far a fencing number may be ahead of a voter's clock.
	fenceSlack = 1_000_000
	// fenceStep is how far it may be ahead of the last number, whatever the clock says.
	fenceStep = 1 << 16
	// maxSkew is how much clocks may differ and still count as right.
	maxSkew = 2_000_000
)

// headroom is how much the times that two answers take may differ before a claim needs a second attempt.
const headroom = 500 * time.Millisecond

// micros returns the wall clock in the unit of fencing numbers.
func (m moment) micros() uint64 { return uint64(max(m.wall.UnixMicro(), 1)) }

// floor returns a number that no grant before the voter's start has exceeded (rule 8). In a group, a clock that is set
// back is taken for corrected, because the clocks of the others cover the opposite case (rule 10).
func (v *voter) floor(now moment) uint64 {
	if v.group.size() == 1 {
		return v.initial
	}
	return min(v.initial, moment{wall: now.wall.Add(-now.since)}.micros()+fenceSlack)
}

// bounds returns the range in which a new fencing number should be: above high, and at most limit (rule 7).
func (v *voter) bounds(now moment) (high, limit uint64) {
	high = max(v.floor(now), v.high)
	limit = max(now.micros()+fenceSlack, high+fenceStep)
	if v.ceiling > 0 {
		limit = v.ceiling
	}
	if v.latest <= limit { // Otherwise it may come from a wrong clock, and may never have had a majority.
		high = max(high, v.latest)
	}
	return high, limit
}

// A reading is what a voter's last answer says about fencing numbers.
type reading struct {
	high, limit uint64        // See answer.
	clock       uint64        // See answer.
	asked       time.Duration // The voter has read its clock after that.
	born        time.Duration // It knows all that it has granted since then.
}

// always is a time before all others.
const always = time.Duration(math.MinInt64)

// read returns the reading in the answer to a request that was sent at asked.
func read(asked, now time.Duration, a *answer) reading {
	r := reading{high: a.High, limit: a.Limit, clock: a.Clock, asked: asked, born: always}
	if a.Age > 0 {
		r.born = now - (a.Age - a.Age/40)
	}
	return r
}

// before returns a number that no term has exceeded that began before horizon, if the voter's clock is right.
func (r reading) before(horizon time.Duration) uint64 {
	if r.clock == 0 || horizon == always {
		return 0
	}
	return uint64(max(int64(r.clock)+(horizon-r.asked).Microseconds()+fenceSlack+maxSkew, 0))
}

// vouchesFor reports whether the voter's grant of t counts (rule 10). Any majority has a voter that took part in the
// previous term, and one with a right clock. The first covers terms since the horizon, and the second earlier ones.
func (r reading) vouchesFor(t *term) bool {
	return r.born <= t.horizon && t.fence > r.before(t.horizon)
}

// reach returns the highest number that a majority of the voters would grant, or false if no majority answers.
func (h *holder) reach(now time.Duration) (uint64, bool) {
	limits := make([]uint64, 0, 8)
	for _, p := range h.peers {
		if p.isAnswering() {
			limits = append(limits, p.limit+uint64((now-p.asked).Microseconds()))
		}
	}
	majority := h.voters()/2 + 1
	if len(limits) < majority {
		return 0, false
	}
	slices.Sort(limits)
	return limits[len(limits)-majority], true
}

// number gives the new terms their fencing number, as soon as a majority answers. It is the lowest that satisfies all
// voters, except for those that ask for more than a majority would grant (rule 9).
func (h *holder) number(now time.Duration) {
	if len(h.unnumbered) == 0 {
		return
	}
	reach, ok := h.reach(now)
	if !ok {
		return
	}
	fence, horizon := uint64(1), always
	for _, p := range h.peers {
		if p.isAnswering() && p.high > 0 && p.born != always {
			horizon = max(horizon, p.born+headroom)
		}
	}
	for _, p := range h.peers {
		if need := max(p.high, p.before(horizon)+uint64(headroom.Microseconds())) + 1; p.isAnswering() && need <= reach {
			fence = max(fence, need)
		}
	}
	for _, t := range h.unnumbered {
		t.fence, t.horizon = fence, horizon
	}
	for _, p := range h.peers {
		p.todo = append(p.todo, h.unnumbered...)
	}
	h.unnumbered = nil
}
