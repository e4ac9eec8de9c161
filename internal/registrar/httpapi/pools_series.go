package httpapi

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Limits of the history of pools.
const (
	sampleEvery = 10 * time.Second
	sampleAge   = time.Hour
	maxSamples  = int(sampleAge / sampleEvery) // Of one name.
	maxSeries   = 512                          // How many names have samples.
	maxCounts   = 200_000                      // Of endpoints, in all samples. Further samples count only for their pools.
)

// A PoolSample has the numbers of a name at one moment.
type PoolSample struct {
	Time        time.Time `json:"time"`
	Waiting     int       `json:"waiting"`
	Running     int       `json:"running"`
	WaitSeconds *float64  `json:"wait_seconds,omitempty" doc:"Absent if it was unknown."`
	Partial     bool      `json:"partial,omitempty" doc:"A node with that name was silent or did not count its work, so the numbers may be too low."`
	JobCounts             // Since the previous sample.
}

// A poolSeries keeps the samples of the last hour for each name. It has no clock and no lock. The zero value is ready.
type poolSeries struct {
	names map[string]*nameSeries
}

// A nameSeries has the samples of one name.
type nameSeries struct {
	points []point // The oldest first. There is at least one.
	usedAt int64   // The time of the last point with any job, or 0.
	isPool bool    // It has been the name of a pool.
	isGo   bool    // It has been that of Go actors, entities or a topic.
}

// A point is a PoolSample in less room.
type point struct {
	at               int64 // Unix time in seconds.
	waiting, running int32
	waitMS           int32 // Negative if it is unknown.
	isPartial        bool
	isUncounted      bool        // Its ended jobs are unknown.
	ends             []work.Ends // Only endpoints of which a job has ended.
}

// add records a sample of each pool, and drops samples older than sampleAge.
//
// Two limits bound the memory. A sample counts the finished jobs of each endpoint in ends. Once all samples have
// maxCounts such counts together, a new one keeps only its pool's total, and is marked as partial. Beyond maxSeries
// names, a new name is recorded only if it has jobs, and replaces an idle one; see dropUnused.
func (s *poolSeries) add(now time.Time, pools []NamedPool) {
	if s.names == nil {
		s.names = make(map[string]*nameSeries)
	}
	room := maxCounts
	for name, n := range s.names {
		// Points from the future are left after the clock was set back.
		n.points = slices.DeleteFunc(n.points, func(p point) bool { return p.isExpired(now) || p.at >= now.Unix() })
		// usedAt is when the name last had jobs. Only the new sample may set it to now, which protects it from
		// replacement.
		n.usedAt = min(n.usedAt, now.Unix()-1)
		if len(n.points) == 0 {
			delete(s.names, name)
		}
		for i := range n.points {
			room -= len(n.points[i].ends)
		}
	}
	// New names are added last, when it is known which of the others have jobs now.
	var newcomers []*NamedPool
	for i := range pools {
		if room -= len(pools[i].ends); room < 0 && len(pools[i].ends) > 0 {
			pools[i].ends, pools[i].Partial = []work.Ends{{Counts: sumOf(pools[i].ends, "")}}, true
		}
		if n := s.names[pools[i].Name]; n != nil {
			n.add(now, &pools[i])
		} else {
			newcomers = append(newcomers, &pools[i])
		}
	}
	for _, p := range newcomers {
		if len(s.names) < maxSeries || p.hasJobs() && s.dropUnused(now, p.Type == TypePool) {
			s.names[p.Name] = new(nameSeries)
			s.names[p.Name].add(now, p)
		}
	}
}

// dropUnused makes room for a name, and reports whether it could. Go programs may generate names by the thousand. So only a
// pool replaces a pool, and it replaces any other name first.
func (s *poolSeries) dropUnused(now time.Time, isForPool bool) bool {
	if !isForPool {
		return s.dropLeastUsed(false, now.Unix())
	}
	return s.dropLeastUsed(false, math.MaxInt64) || s.dropLeastUsed(true, now.Unix())
}

// dropLeastUsed removes the pool, or the other name, that has had no jobs for the longest time. It reports false if all
// of these have had jobs at or after the Unix time before.
func (s *poolSeries) dropLeastUsed(isPool bool, before int64) bool {
	unused, since := "", before
	for name, n := range s.names {
		if n.isPool == isPool && n.usedAt < since {
			unused, since = name, n.usedAt
		}
	}
	if since == before {
		return false
	}
	delete(s.names, unused)
	return true
}

// samplesOf returns the unexpired samples of the pools with that name, the oldest first. If function is set, the counts
// of ended jobs cover only that endpoint. Partial marks a sample whose numbers may be too low.
func (s *poolSeries) samplesOf(name, function string, now time.Time) (samples []PoolSample) {
	n := s.names[name]
	if n == nil {
		return nil
	}
	for _, p := range n.points {
		if p.isExpired(now) {
			continue
		}
		sample := PoolSample{Time: time.Unix(p.at, 0).UTC(), Waiting: int(p.waiting), Running: int(p.running), Partial: p.isPartial}
		sample.JobCounts = jobCountsOf(sumOf(p.ends, function))
		sample.Uncounted = !p.knows(function)
		// A negative wait means that it is unknown.
		if p.waitMS >= 0 {
			sample.WaitSeconds = new(float64(p.waitMS) / 1000)
		}
		samples = append(samples, sample)
	}
	return samples
}

// sumSince returns the jobs of a name in the samples after a time, or nil if none of these has counts.
func (s *poolSeries) sumSince(name string, after time.Time) *JobCounts {
	n := s.names[name]
	if n == nil {
		return nil
	}
	var sum work.Counts
	isCounted := false
	for _, p := range n.points {
		if p.at > after.Unix() && !p.isUncounted {
			sum.Add(sumOf(p.ends, ""))
			isCounted = true
		}
	}
	if !isCounted {
		return nil
	}
	return new(jobCountsOf(sum))
}

// recentGoNames returns the names that have had jobs in the last hour, and never a pool.
func (s *poolSeries) recentGoNames(now time.Time) (names []string) {
	for name, n := range s.names {
		if n.isGo && !n.isPool && n.usedAt > now.Add(-sampleAge).Unix() {
			names = append(names, name)
		}
	}
	return names
}

// functionsOf returns the jobs of the last hour for each endpoint of pool, sorted by name. Current endpoints without
// jobs are included. Counts without an endpoint are totals of the whole pool, and are left out. They may hide
// the jobs of an endpoint that seems to have had none, so that is marked as uncounted.
func (s *poolSeries) functionsOf(pool *NamedPool, now time.Time) (all []PoolFunction) {
	sums := make(map[string]work.Counts)
	add := func(ends []work.Ends) {
		for _, e := range ends {
			e.Add(sums[e.Endpoint])
			sums[e.Endpoint] = e.Counts
		}
	}
	// Here pool.ends only names the current endpoints, so no job is counted twice.
	add(pool.ends)
	if n := s.names[pool.Name]; n != nil {
		for _, p := range n.points {
			if !p.isExpired(now) {
				add(p.ends)
			}
		}
	}
	hasUnnamed := sums[""].Ended > 0
	delete(sums, "")
	for name, sum := range sums {
		f := PoolFunction{name, jobCountsOf(sum)}
		f.Uncounted = sum.Ended == 0 && hasUnnamed
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b PoolFunction) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// sumOf sums up the counts of an endpoint, or those of all if that is empty.
func sumOf(ends []work.Ends, endpoint string) (sum work.Counts) {
	for _, e := range ends {
		if endpoint == "" || e.Endpoint == endpoint {
			sum.Add(e.Counts)
		}
	}
	return sum
}

// add appends a sample of pool, and drops the oldest samples beyond maxSamples. An unknown wait is stored as -1. ends
// counts the jobs that ended since the previous sample, and Partial says that the numbers may be too low.
func (n *nameSeries) add(now time.Time, pool *NamedPool) {
	p := point{at: now.Unix(), waiting: toInt32(float64(pool.Waiting)), running: toInt32(float64(pool.Running)), waitMS: -1, isPartial: pool.Partial, isUncounted: pool.Uncounted && len(pool.ends) == 0, ends: pool.ends}
	if pool.WaitSeconds != nil {
		// An int32 holds 24 days in milliseconds, and toInt32 caps a longer wait.
		p.waitMS = toInt32(*pool.WaitSeconds * 1000)
	}
	n.isPool = n.isPool || pool.Type == TypePool
	n.isGo = n.isGo || pool.Type != "" && pool.Type != TypePool
	// If there are too many names, the one with the oldest usedAt is dropped.
	if pool.hasJobs() {
		n.usedAt = p.at
	}
	n.points = append(slices.Delete(n.points, 0, max(0, len(n.points)-maxSamples+1)), p)
}

// knows reports whether p has the ended jobs of a function, or of all if that is empty. Those of a function that it does not
// list may be among the jobs that found no room, and have no endpoint.
func (p point) knows(function string) bool {
	has := func(endpoint string) bool {
		return slices.ContainsFunc(p.ends, func(e work.Ends) bool { return e.Endpoint == endpoint })
	}
	if p.isUncounted {
		return false
	}
	return function == "" || has(function) || !has("")
}

func (p point) isExpired(now time.Time) bool { return p.at <= now.Add(-sampleAge).Unix() }

func (p *NamedPool) hasJobs() bool { return p.Waiting > 0 || p.Running > 0 || len(p.ends) > 0 }

func toInt32(n float64) int32 { return int32(min(math.Round(n), math.MaxInt32)) }
