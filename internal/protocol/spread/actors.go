package spread

import (
	"math"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// minJobTime is the least time for which a job counts as load. Without it, most short jobs would go to the
	// nearest actor, which is the first to be done with them.
	minJobTime = 50 * time.Millisecond
	// choices is how many actors are compared for a job, so that the choice takes no longer in a large cluster.
	choices = 16
)

// An actor is one of those that have the name, with the load that this node has put on it.
type actor struct {
	id      identity.ActorID
	isPlain bool // It is known to lack BacklogEndpoint, so it takes any job at once.
	isGone  bool // It no longer has the name.

	running int       // The number of jobs that have not ended.
	counted int       // The number of waiting jobs that count there.
	ended   float64   // The weight that short jobs still have after their end; see minJobTime.
	at      time.Time // When ended was computed.

	inOrder link[actor]
}

// decayed returns the weight of ended jobs at now. It falls exponentially with time.
func (a *actor) decayed(now time.Time) float64 {
	if a.ended == 0 {
		return 0
	}
	return a.ended * math.Exp(-float64(now.Sub(a.at))/float64(minJobTime))
}

// actors are all that have the name.
type actors struct {
	byID    map[identity.UUID]*actor
	order   list[actor] // First those that are new or have just had room, then those that were asked longest ago.
	running int         // The sum over all of them.
	plain   int         // How many are known to be plain.
}

// markPlain records that a lacks BacklogEndpoint.
func (all *actors) markPlain(a *actor) {
	if !a.isPlain && !a.isGone {
		a.isPlain = true
		all.plain++
	}
}

// begin records that a gets a job.
func (all *actors) begin(a *actor) {
	a.running++
	all.running++
}

// end records that a job of a has ended after the duration took.
func (all *actors) end(now time.Time, a *actor, took time.Duration) {
	a.running--
	all.running--
	a.ended, a.at = a.decayed(now)+max(0, 1-float64(took)/float64(minJobTime)), now
}

// prefer lets a be among the next to be asked.
func (all *actors) prefer(a *actor) {
	if !a.isGone {
		all.order.pushFront(&a.inOrder, a)
	}
}

// pick compares the first n actors that fit, and returns the one with the fewest jobs, or nil. Silent actors rank last.
// Just before them rank actors that hold more than twice their share of the running jobs, because they may be stuck.
func (d *Dispatcher) pick(n int, fits func(*actor) bool) (best *actor) {
	order := &d.actors.order
	fewest := math.Inf(1)
	seen := 0
	for a := range order.all() {
		d.looked++
		if !fits(a) {
			order.pushBack(&a.inOrder, a) // The next pick need not skip it again.
		} else {
			if load := d.load(a, fewest); load < fewest {
				best, fewest = a, load
			}
			n--
		}
		if seen++; n == 0 || best != nil && seen >= 4*choices {
			break
		}
	}
	if best != nil {
		if a := order.first(); a.running > 0 { // Busy actors must not stay the only choices.
			order.pushBack(&a.inOrder, a)
		}
		order.pushBack(&best.inOrder, best)
	}
	return best
}

// load returns the rank of a for pick. It may be too low if it is not below best.
func (d *Dispatcher) load(a *actor, best float64) float64 {
	jobs := float64(a.running+a.counted) + a.decayed(d.now)
	if a.running*d.actors.order.len > 2*d.actors.running {
		jobs += 1e9
	}
	mayBeatOthers := jobs < best && d.actors.order.len > 1 // Otherwise IsSilent cannot change the choice.
	if mayBeatOthers && d.IsSilent != nil && d.IsSilent(a.id) {
		jobs += 1e12
	}
	return jobs
}
