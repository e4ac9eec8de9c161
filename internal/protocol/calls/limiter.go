package calls

import (
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

const (
	// Limit (history): Failed calls of Go code that a node records: {} a minute for each function and type of error. Beyond
	// {maxFailures} such pairs, the others share one limit. The rest is counted in `tandem_history_calls_dropped_total`.
	perMinute   = 1000
	maxFailures = 256
)

// A Failure is one way in which calls of a function fail. Each has its own limit, so that an error that is an ordinary
// answer hides no panic, deadline or loss.
type Failure struct{ Actor, Endpoint, State, ErrorType string }

// A Limiter decides which failed calls get a record. The zero value is ready. It is not safe for concurrent use.
type Limiter struct {
	until  time.Time
	counts map[Failure]int
}

// Allow counts f, and reports whether it is within the limit. The entities of a kind count as one actor.
func (l *Limiter) Allow(f Failure, now time.Time) bool {
	if !now.Before(l.until) {
		l.until, l.counts = now.Add(time.Minute), make(map[Failure]int)
	}
	f.Actor = actorname.Queue(f.Actor)
	if len(l.counts) >= maxFailures && l.counts[f] == 0 {
		f = Failure{}
	}
	if l.counts[f] == perMinute {
		return false
	}
	l.counts[f]++
	return true
}
