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
	"github.com/tandem-actors/tandem/internal/protocol/spread"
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
	// IsOld says that the node has not described the work, as those of earlier releases do. Work then has no waits, and
	// its jobs have neither figures nor IsRun.
	IsOld bool
}

// AskWork asks a node for its pools, and for the work of its other names. The pools with the name jobsOf also list and
// measure their running jobs.
func (c *Collector) AskWork(ctx context.Context, node identity.UUID, jobsOf string) ([]PoolLoad, *work.Actors, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true, Pools: true, Actors: true, JobsOf: jobsOf})))
	if err != nil {
		return nil, nil, fmt.Errorf("ask node %v for its work: %w", node, err)
	}
	return b.poolLoads(jobsOf), b.Actors, nil
}

// poolLoads returns the pools of b, which answers [Collector.Pools].
func (b *batch) poolLoads(jobsOf string) []PoolLoad {
	loads := make([]PoolLoad, len(b.Pools))
	for i, p := range b.Pools {
		l := &loads[i]
		l.Pool = p
		if i < len(b.PoolWork) && b.PoolWork[i] != nil {
			l.Work = *b.PoolWork[i]
			continue
		}
		l.IsOld, l.Work.Waiting = true, cmp.Or(p.Share, float64(p.Waiting))
		for j := 0; j < len(b.Events) && p.Actor.Name == jobsOf; j++ {
			// The oldest contexts have the workers, and the others wait.
			if e := &b.Events[j]; e.Actor.UUID == p.Actor.UUID && !spread.IsQueue(e.Endpoint) && len(l.Work.Jobs) < max(p.Running, p.Busy) {
				l.Work.Jobs = append(l.Work.Jobs, work.Job{Context: e.Context, Opener: e.Peer, Endpoint: e.Endpoint, Since: e.Time})
			}
		}
	}
	return loads
}

// answerPools fills b with the pools of this node and their work, and with the jobs of those that have the name
// q.JobsOf. If q asks for that, it adds the other names.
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
		var w *work.Pool
		if source.work != nil {
			w = new(source.work(pool.Actor.Name == q.JobsOf))
			// During a reload, two pools have the name. Only one may report its counts.
			source.addEnds(w, ends[name], q.Actors)
			delete(ends, name)
			slices.SortFunc(w.Waits, func(a, b work.Wait) int { return cmp.Compare(b.Age, a.Age) })
			slices.SortFunc(w.Jobs, func(a, b work.Job) int { return a.Since.Compare(b.Since) })
			w.Waits, w.Jobs = w.Waits[:min(len(w.Waits), maxWaits)], w.Jobs[:min(len(w.Jobs), room)]
			room -= len(w.Jobs)
			n.describeJobs(w.Jobs, end)
		}
		b.Pools, b.PoolWork = append(b.Pools, pool), append(b.PoolWork, w)
	}
	if q.Actors && n.Work != nil {
		b.Actors = n.describeActors(countedName(q.JobsOf), ends, pools)
		b.Actors.IsPartial = b.Actors.IsPartial || isPartial
	}
}

// addEnds adds the ended jobs that the node has counted to w, the work of the pool. An asker who does not know the id of
// that count takes all jobs of a new pool for new ones, and so gets only those.
func (s *poolSource) addEnds(w *work.Pool, counted work.Pool, knowsID bool) {
	if knowsID {
		w.CountID = counted.CountID
	}
	for _, e := range counted.Ends {
		i := slices.IndexFunc(s.before, func(earlier work.Ends) bool { return earlier.Endpoint == e.Endpoint })
		if i >= 0 && !knowsID {
			e.Counts = e.Since(s.before[i].Counts)
		}
		w.Ends = work.AddEnds(w.Ends, e)
	}
	// Declared endpoints without jobs make room for the others.
	slices.SortStableFunc(w.Ends, func(a, b work.Ends) int { return cmp.Compare(min(b.Ended, 1), min(a.Ended, 1)) })
	w.Ends = w.Ends[:min(len(w.Ends), work.MaxEnds)]
}

// describeJobs marks the runs among jobs, and measures jobs until end.
func (n *Node) describeJobs(jobs []work.Job, end time.Time) {
	n.mu.Lock()
	keeper, keepsRuns := n.runs.(indexedKeeper)
	n.mu.Unlock()
	for i := range jobs {
		j := &jobs[i]
		j.IsRun = keepsRuns && len(keeper.RunsWith([]identity.UUID{j.Opener.UUID})) > 0
		if j.Measure != nil && time.Now().Before(end) {
			j.Measure(j)
		}
	}
}

// halvePoolWork drops half of the jobs and waits of each pool, or else its counts. It reports whether there were any.
func (b *batch) halvePoolWork() (hasShrunk bool) {
	for _, w := range b.PoolWork {
		if w != nil && len(w.Jobs)+len(w.Waits) > 0 {
			w.Jobs = w.Jobs[:len(w.Jobs)/2]
			w.Waits = w.Waits[:len(w.Waits)/2]
			hasShrunk = true
		} else if w != nil && len(w.Ends) > 0 {
			w.Ends, hasShrunk = nil, true
		}
	}
	return hasShrunk
}

// checkPoolWork returns an error if w, which may be nil, has a value that no pool reports. It also converts times to UTC
// and shortens long texts.
func checkPoolWork(w *work.Pool) error {
	if w == nil {
		return nil
	}
	if math.IsNaN(w.Waiting) || w.Waiting < 0 || w.Waiting > math.MaxInt32 {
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
