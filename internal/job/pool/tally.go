package pool

import (
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/worker"
)

// A tally counts the jobs that have ended in workers, by endpoint. It is safe for concurrent use.
type tally struct {
	mu   sync.Mutex
	ends []work.Ends // At most [work.MaxEnds]. A pool has few endpoints, so a search is quicker than a map.
}

// add counts the finished job j under its endpoint, unless it never had a worker. A failure counts unless the job was
// canceled before its deadline. For a run, add also counts how long it waited for a worker.
func (t *tally) add(j *job, failure error) {
	if j.worker == nil {
		return
	}
	one := work.Counts{Ended: 1}
	if failure != nil && (j.ctx.Err() == nil || j.isTimedOut()) { // A cancel is no failure.
		one.Failed = 1
	}
	// Only a run has a Due time, since which it has waited.
	if j.tracker != nil && !j.tracker.attempt.Due.IsZero() {
		one.Runs, one.WaitedMS = 1, max(0, j.began.Sub(j.tracker.attempt.Due).Milliseconds())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(j.endpoint).Add(one)
}

// of returns an endpoint's counts of finished jobs, and creates them if needed. The list is limited to MaxEnds entries,
// as many as the dashboard plots. The last has the empty name and is shared by all further endpoints. t.mu is held.
func (t *tally) of(endpoint string) *work.Counts {
	if i := slices.IndexFunc(t.ends, func(e work.Ends) bool { return e.Endpoint == endpoint }); i >= 0 {
		return &t.ends[i].Counts
	}
	if endpoint != "" && len(t.ends) >= work.MaxEnds-1 {
		return t.of("")
	}
	t.ends = append(t.ends, work.Ends{Endpoint: endpoint})
	return &t.ends[len(t.ends)-1].Counts
}

// read returns the counts of finished jobs of the declared endpoints, and of all others that have had a job.
func (t *tally) read(declared []worker.Declared) []work.Ends {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range declared {
		// This creates a zero entry for an endpoint that has had no job.
		t.of(d.Name)
	}
	return slices.Clone(t.ends)
}

func (t *tally) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ends = nil
}
