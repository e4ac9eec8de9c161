package remote

import (
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
)

const (
	// maxFailures is how often nodes may fail to store the files of one job. It bounds the cost of a job that is too
	// large for all nodes of a large cluster.
	maxFailures = 16
	// maxWaits is how often a job waits for room, each time twice as long as before.
	maxWaits  = 3
	firstWait = 500 * time.Millisecond
)

// A placement decides where and when a job is tried again after nodes could not store its files. It is a pure state
// machine. The job first tries all other nodes. Then it waits, and returns to those where other jobs had taken room.
type placement struct {
	failures []*job.NotStoredError
	avoided  map[string]bool // The actors that the next attempt avoids. The value is true for those that get another.
	waits    int
}

// avoid returns the actors that must not get the next attempt, as name@node.
func (p *placement) avoid() []string { return slices.Sorted(maps.Keys(p.avoided)) }

// failed records a failure. If ok is true, the job is tried again after the pause.
func (p *placement) failed(e *job.NotStoredError) (pause time.Duration, ok bool) {
	if p.failures = append(p.failures, e); len(p.failures) >= maxFailures {
		return 0, false
	}
	if p.avoided == nil {
		p.avoided = make(map[string]bool)
	}
	_, wasAvoided := p.avoided[e.Source]
	p.avoided[e.Source] = e.Label == job.TypeStorageInUse
	if wasAvoided { // A proxy may have dropped the header.
		return p.wait()
	}
	return 0, true
}

// exhausted records that only avoided actors are left. If other jobs had taken the room of some, ok is true, and
// the job returns to those after the pause.
func (p *placement) exhausted() (pause time.Duration, ok bool) {
	before := len(p.avoided)
	maps.DeleteFunc(p.avoided, func(_ string, isInUse bool) bool { return isInUse })
	if len(p.avoided) == before {
		return 0, false
	}
	return p.wait()
}

func (p *placement) wait() (pause time.Duration, ok bool) {
	p.waits++
	return firstWait << (p.waits - 1), p.waits <= maxWaits
}
