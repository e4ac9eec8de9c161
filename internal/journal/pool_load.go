package journal

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// maxWaits is how many waits of one pool a node reports.
	maxWaits = 128
	// measureTime is how long a node measures jobs for one answer. The others get no figures.
	measureTime = 250 * time.Millisecond
)

// A PoolLoad is a pool with the work that waits and runs there.
type PoolLoad struct {
	Pool
	Work work.Pool
}

// AskWork asks a node for its pools, and for the work of its other names. The pools with the name jobsOf also list and
// measure their running jobs.
func (c *Collector) AskWork(ctx context.Context, node identity.UUID, jobsOf string) ([]PoolLoad, *work.Actors, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true, Pools: true, JobsOf: jobsOf})))
	if err != nil {
		return nil, nil, fmt.Errorf("ask node %v for its work: %w", node, err)
	}
	return b.poolLoads(), b.Actors, nil
}

// poolLoads returns the pools of b, which answers [Collector.AskWork].
func (b *batch) poolLoads() []PoolLoad {
	loads := make([]PoolLoad, min(len(b.Pools), len(b.PoolWork)))
	for i := range loads {
		loads[i] = PoolLoad{b.Pools[i], b.PoolWork[i]}
	}
	return loads
}

// answerPools fills b with the pools of this node and their work, and with the jobs of those that have the name
// q.JobsOf. It also adds the other names.
func (n *Node) answerPools(q *question, b *batch) {
	room, end := maxBatch, time.Now().Add(measureTime)
	var ends map[string]work.Pool
	var isPartial bool
	if n.Work != nil {
		ends, isPartial = n.Work.Ends()
	}
	pools := make(map[string]bool)
	for _, source := range n.oldestPools() {
		pool := source.look()
		name := countedName(pool.Actor.Name)
		pools[name] = true
		w := source.work(pool.Actor.Name == q.JobsOf)
		// During a reload, two pools have the name. Only one may report its counts.
		addEnds(&w, ends[name])
		delete(ends, name)
		slices.SortFunc(w.Waits, func(a, b work.Wait) int { return cmp.Compare(b.Age, a.Age) })
		slices.SortFunc(w.Jobs, func(a, b work.Job) int { return a.Since.Compare(b.Since) })
		w.Waits, w.Jobs = w.Waits[:min(len(w.Waits), maxWaits)], w.Jobs[:min(len(w.Jobs), room)]
		room -= len(w.Jobs)
		n.describeJobs(w.Jobs, end)
		b.Pools, b.PoolWork = append(b.Pools, pool), append(b.PoolWork, w)
	}
	if n.Work != nil {
		b.Actors = n.describeActors(countedName(q.JobsOf), ends, pools)
		b.Actors.IsPartial = b.Actors.IsPartial || isPartial
	}
}

// addEnds adds the ended jobs that the node has counted to w, the work of the pool.
func addEnds(w *work.Pool, counted work.Pool) {
	w.CountID = counted.CountID
	for _, e := range counted.Ends {
		w.Ends = work.AddEnds(w.Ends, e)
	}
	// Declared endpoints without jobs make room for the others.
	slices.SortStableFunc(w.Ends, func(a, b work.Ends) int { return cmp.Compare(min(b.Ended, 1), min(a.Ended, 1)) })
	w.Ends = w.Ends[:min(len(w.Ends), work.MaxEnds)]
}

// describeJobs marks the runs among jobs, and measures jobs until end.
func (n *Node) describeJobs(jobs []work.Job, end time.Time) {
	n.mu.Lock()
	keeper := n.runs
	n.mu.Unlock()
	for i := range jobs {
		j := &jobs[i]
		j.IsRun = keeper != nil && len(keeper.RunsWith([]identity.UUID{j.Opener.UUID})) > 0
		if j.Measure != nil && time.Now().Before(end) {
			j.Measure(j)
		}
	}
}

// halvePoolWork drops half of the jobs and waits of each pool, or else its counts. It reports whether there were any.
func (b *batch) halvePoolWork() (hasShrunk bool) {
	for i := range b.PoolWork {
		if w := &b.PoolWork[i]; len(w.Jobs)+len(w.Waits) > 0 {
			w.Jobs = w.Jobs[:len(w.Jobs)/2]
			w.Waits = w.Waits[:len(w.Waits)/2]
			hasShrunk = true
		} else if len(w.Ends) > 0 {
			w.Ends, hasShrunk = nil, true
		}
	}
	return hasShrunk
}

// checkPoolWork returns an error if w has a value that no pool reports. It also converts times to UTC
// and shortens long texts.
func checkPoolWork(w *work.Pool) error {
	if w.Waiting < 0 || w.Waiting > math.MaxInt32 {
		return fmt.Errorf("a pool at which %v jobs wait", w.Waiting)
	}
	w.Ends = w.Ends[:min(len(w.Ends), work.MaxEnds)]
	for i := range w.Ends {
		w.Ends[i].Endpoint = clip(w.Ends[i].Endpoint)
	}
	for i := range w.Jobs {
		j := &w.Jobs[i]
		hasNegativeUsage := j.Memory < 0 || j.CPU != nil && *j.CPU < 0
		if !isJSONTime(j.Since) || hasNegativeUsage {
			return fmt.Errorf("job %v has an impossible time or size", j.Context)
		}
		j.Since = j.Since.UTC()
		j.Endpoint = clip(j.Endpoint)
		j.Opener.Name = clip(j.Opener.Name)
	}
	return nil
}
