package httpapi

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// JobCounts counts the jobs that have ended during some time. Ended and Failed are always sent, so that programs
// can read them without a check.
type JobCounts struct {
	Ended          int64    `json:"ended" doc:"Jobs that have ended and were not refused. Each attempt of a run counts."`
	Failed         int64    `json:"failed" doc:"Those that have failed or timed out. Canceled and snoozed ones have not failed."`
	Uncounted      bool     `json:"uncounted,omitempty" doc:"The jobs are unknown, so ended and failed are 0 and mean nothing."`
	MeanSeconds    *float64 `json:"mean_seconds,omitempty" doc:"How long they ran on average, without their wait. Absent if none was timed."`
	RunWaitSeconds *float64 `json:"run_wait_seconds,omitempty" doc:"How long the runs among them had waited on average, since they were due."`
}

// jobCountsOf converts c for the API. The average wait is omitted if none of the jobs was a run.
func jobCountsOf(c work.Counts) JobCounts {
	counts := JobCounts{Ended: c.Ended, Failed: c.Failed}
	if c.Timed > 0 {
		counts.MeanSeconds = new(float64(c.TookUS/c.Timed) / 1e6)
	}
	if c.Runs > 0 {
		counts.RunWaitSeconds = new(float64(c.WaitedMS/c.Runs) / 1000)
	}
	return counts
}

// A PoolFunction is an endpoint of a pool or actor, with its jobs of the last hour.
type PoolFunction struct {
	Name string `json:"name"`
	JobCounts
}

// maxTotals is how many counts an endCounter keeps although the latest poll lacks them. A program that generates the
// names of its actors leaves hundreds each minute.
const maxTotals = 10_000

// An endCounter turns the totals that pools report into the jobs between two samples. It has no clock and no lock.
type endCounter struct {
	began time.Time                    // It has forgotten no count that was made after that.
	pools map[identity.UUID]poolTotals // By countID.
	// unsure has the names for which the latest call of since had to leave out jobs.
	unsure map[string]bool
}

// poolTotals is the latest report of one pool.
type poolTotals struct {
	at   time.Time
	ends map[string]work.Counts
}

// since returns, by pool name, the jobs that ended since the previous call. Pools report running totals, so it
// subtracts each pool's previous report. A first report counts only if the pool started after the counter and within
// sampleAge. Otherwise its jobs could have ended at any time, and it serves only as the baseline.
func (c *endCounter) since(now time.Time, pools []journal.PoolLoad) map[string][]work.Ends {
	// Forget the pools that stopped reporting.
	maps.DeleteFunc(c.pools, func(_ identity.UUID, p poolTotals) bool { return now.Sub(p.at) > sampleAge })
	if c.pools == nil {
		c.pools = make(map[identity.UUID]poolTotals)
	}
	ended := make(map[string][]work.Ends)
	c.unsure = make(map[string]bool)
	for i := range pools {
		p := &pools[i]
		// The node omits the totals if its answer is too large. Keep the previous baseline.
		if len(p.Work.Ends) == 0 {
			continue
		}
		before, isKnown := c.pools[countID(p)]
		born := identity.Born(countID(p))
		isNew := born.After(c.began) && now.Sub(born) < sampleAge
		totals := poolTotals{now, make(map[string]work.Counts, len(p.Work.Ends))}
		for _, e := range p.Work.Ends {
			totals.ends[e.Endpoint] = e.Counts
			e.Counts = e.Since(before.ends[e.Endpoint])
			if e.Ended > 0 && (isKnown || isNew) {
				ended[p.Actor.Name] = work.AddEnds(ended[p.Actor.Name], e)
			} else if e.Ended > 0 {
				c.unsure[p.Actor.Name] = true
			}
		}
		c.pools[countID(p)] = totals
	}
	if len(c.pools) > len(pools)+maxTotals {
		maps.DeleteFunc(c.pools, func(_ identity.UUID, p poolTotals) bool { return p.at.Before(now) })
		c.began = now // One of them may return, and must not pass for a new one.
	}
	return ended
}

// endpointsOf returns the endpoints of the pools with that name, without counts. AddEnds merges equal endpoints, so
// each appears once.
func endpointsOf(pools []journal.PoolLoad, name string) (all []work.Ends) {
	for i := range pools {
		for _, e := range pools[i].Work.Ends {
			if pools[i].Actor.Name == name {
				all = work.AddEnds(all, work.Ends{Endpoint: e.Endpoint})
			}
		}
	}
	return all
}
