package spread

import (
	"math"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// minJobTime is the least time for which a job counts as load. Without it, most short jobs would go to the
// nearest actor, which is the first to be done with them.
const minJobTime = 50 * time.Millisecond

const (
	// passTime is how long a pass is valid. Callers that wait in the queue may be overtaken for that long.
	passTime = shortJob
	// minStream is how much weight of recent short jobs makes a stream. That takes about 40 jobs a second.
	minStream = 2
)

// A Load knows how many jobs one node has given to each actor. The zero Load is ready for use. It
// is not safe for concurrent use.
type Load struct{ shares map[identity.UUID]*share }

// A share is the load that this node has put on one actor.
type share struct {
	running int       // The number of jobs that have not ended.
	ended   float64   // The weight that short jobs still have after their end; see minJobTime.
	at      time.Time // When ended was computed.

	pass  int       // See [Place].Pass.
	asked time.Time // When the pool was asked for that.
}

// Begin records that the actor gets a job.
func (l *Load) Begin(now time.Time, actor identity.UUID) {
	s := l.shares[actor]
	if s == nil {
		// Forget idle actors. The scan is rare, because new actors are.
		for id, old := range l.shares {
			if old.running == 0 && old.decayed(now) < 0.01 {
				delete(l.shares, id)
			}
		}
		if l.shares == nil {
			l.shares = make(map[identity.UUID]*share)
		}
		s = &share{at: now}
		l.shares[actor] = s
	}
	s.running++
}

// End records that a job of the actor has ended after the duration took.
func (l *Load) End(now time.Time, actor identity.UUID, took time.Duration) {
	s := l.shares[actor]
	s.running--
	s.ended = s.decayed(now) + max(0, 1-float64(took)/float64(minJobTime))
	s.at = now
}

// SetPass records the pass that an actor has given when it was asked at that time. A pass of 0
// takes an earlier one away.
func (l *Load) SetPass(asked time.Time, actor identity.UUID, pass int) {
	if s := l.shares[actor]; s != nil {
		s.pass, s.asked = pass, asked
	}
}

// HasPass reports whether the job that has just begun for the actor may be sent without asking. Asking also proves
// that the actor lives, so another job must be under way, whose failure would take the pass away.
func (l *Load) HasPass(now time.Time, actor identity.UUID) bool {
	s := l.shares[actor]
	return s != nil && s.running > 1 && s.running <= s.pass && now.Sub(s.asked) < passTime && s.decayed(now) >= minStream
}

// decayed returns the weight of ended jobs at now. It falls exponentially with time.
func (s *share) decayed(now time.Time) float64 {
	return s.ended * math.Exp(-float64(now.Sub(s.at))/float64(minJobTime))
}

// Pick returns the index of the actor that gets the next job: the first of those with the fewest jobs. Silent
// actors rank last. Just before them rank actors that hold more than twice their share of the running jobs,
// because they may be stuck. Pick returns -1 if there is no actor.
func (l *Load) Pick(now time.Time, actors []identity.ActorID, isSilent func(identity.ActorID) bool) int {
	total := 0
	for _, id := range actors {
		if s := l.shares[id.UUID]; s != nil {
			total += s.running
		}
	}
	best, fewest := -1, math.Inf(1)
	for i, id := range actors {
		jobs := 0.0
		if s := l.shares[id.UUID]; s != nil {
			jobs = float64(s.running) + s.decayed(now)
			if s.running*len(actors) > 2*total {
				jobs += 1e9
			}
		}
		if isSilent(id) {
			jobs += 1e12
		}
		if jobs < fewest {
			best, fewest = i, jobs
		}
	}
	return best
}
