package pool

import (
	"cmp"
	"fmt"
	"runtime"
	"time"

	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// This file fills in the defaults of a Config, and derives the rules of the pool from it.

// withDefaults returns c with defaults for its unset fields. Negative values that mean "none" become zero, and huge
// ones are capped, so that sums cannot overflow. Slots has a set of environment variables for each worker, so its
// length is the default number of workers. With Concurrency, workers are always kept after a cancel, because replacing
// one would end its other jobs.
func (c Config) withDefaults() Config {
	c.Protocol = cmp.Or(c.Protocol, Worker)
	c.Concurrency = max(1, c.Concurrency)
	// With PerKey, each key that callers name gets its own worker, and Workers limits how many of these a node runs.
	if c.PerKey {
		c.Workers, c.IdleTimeout = cmp.Or(c.Workers, c.defaultWorkers(defaultKeys)), cmp.Or(c.IdleTimeout, defaultKeyIdle)
	}
	// One HTTP server is the default, because it often holds a model and uses all cores.
	if c.Protocol == HTTP {
		c.Workers, c.Keep = cmp.Or(c.Workers, len(c.Slots), 1), cmp.Or(c.Keep, new(true))
	}
	// One MCP server is the default, because it may keep state between calls. It never confirms a cancel, so it is not
	// kept after one.
	if c.Protocol == MCP {
		c.Workers, c.Keep = cmp.Or(c.Workers, len(c.Slots), 1), new(false)
	}
	// Limit (pools): Jobs that wait for a pool: {}, or with `concurrency` as many as can run. Further ones get
	// `ErrBusy`, or status 429. Setting: `queue`.
	queue := 64
	if c.Concurrency > 1 {
		c.Workers, c.Keep = cmp.Or(c.Workers, len(c.Slots), 1), new(true)
		queue = max(queue, c.Workers*c.Concurrency)
	}
	// defaultWorkers lowers the given number if the node has too little memory or too few user ids for it.
	c.Workers = cmp.Or(c.Workers, len(c.Slots), c.defaultWorkers(runtime.GOMAXPROCS(0)))
	c.Queue = max(0, cmp.Or(c.Queue, queue))
	// The protocol Lines starts a plain program for each job, so a process is never drained or pinged.
	if c.Protocol != Lines {
		c.DrainTimeout = max(0, cmp.Or(c.DrainTimeout, 30*time.Second))
		c.Ping.Interval = max(0, cmp.Or(c.Ping.Interval, 5*time.Second))
		// Limit (pools): Answer of an idle worker to a ping: {}. The worker is replaced. Setting: `ping.timeout`.
		c.Ping.Timeout = cmp.Or(c.Ping.Timeout, 10*time.Second)
	}
	c.StartTimeout = c.StartTime()
	c.MaxMessage = cmp.Or(c.MaxMessage, defaultMaxMessage)
	// Ladder has the time for each step that ends a canceled job, from asking the worker to killing it.
	c.Ladder.Ask = cmp.Or(c.Ladder.Ask, time.Second)
	for _, n := range []*int{&c.Workers, &c.Queue, &c.PerOwner.Queue} {
		*n = min(*n, maxCount)
	}
	for _, d := range []*time.Duration{
		&c.Ladder.Ask, &c.Ladder.Interrupt, &c.Ladder.Terminate, &c.Ladder.Kill,
		&c.DrainTimeout, &c.IdleTimeout, &c.Ping.Interval, &c.Ping.Timeout,
	} {
		*d = min(*d, maxTime)
	}
	// A plain program cannot declare endpoints, so it gets a default one.
	if c.Protocol == Lines && len(c.Endpoints) == 0 {
		c.Endpoints = []string{"run"}
	}
	return c
}

// KeepsHistory reports whether registrars may store the arguments, results and output of the pool's runs.
func (c Config) KeepsHistory() bool { return c.History == nil || *c.History }

// StartTime returns how long a worker may take to be ready for jobs.
//
// Limit (pools): Start of a worker: {}. The worker is killed, and counts as failed. Setting: `start_timeout`.
func (c Config) StartTime() time.Duration { return min(cmp.Or(c.StartTimeout, time.Minute), maxTime) }

// defaultWorkers returns one worker per core, or fewer if the memory limit or the range of user ids is too
// small for that. A container often sees all cores of a large machine, but has little of its memory.
func (c Config) defaultWorkers(cores int) int {
	n := int64(cores)
	if c.NodeMemory > 0 {
		n = min(n, c.NodeMemory/int64(max(workerMemory, c.Limits.Memory)))
	}
	if user, _ := c.user(); user.IsRange() {
		// Each worker needs two user ids, because its replacement starts while it still ends.
		n = min(n, int64(user.Count()/2))
	}
	return int(max(1, n))
}

// rules translates c, whose defaults must be filled in, into the settings of the scheduler. A plain program (Lines)
// starts once for each job. With PerKey, each key that callers name gets a worker with a scheduler of its own, which
// closes when that worker ends (Once). Further limits the extra workers that may start for work that the pool's own
// jobs wait for.
func (c Config) rules() scheduler.Rules {
	r := scheduler.Rules{
		Workers: c.Workers, Concurrency: c.Concurrency, Queue: c.Queue, PerJob: c.Protocol == Lines, Once: c.PerKey,
		Policy:  spread.Policy{Fair: c.Fair, Workers: c.PerOwner.Workers, Queue: c.PerOwner.Queue},
		MaxJobs: c.Recycle.Jobs, MaxMemory: int64(c.Recycle.Memory), Further: c.furtherWorkers(),
		CancelTimeout: c.Ladder.Ask, DrainTimeout: c.DrainTimeout, IdleTimeout: c.IdleTimeout,
		PingInterval: c.Ping.Interval, PingTimeout: c.Ping.Timeout, PingBusy: c.Ping.Busy,
	}
	// Slots has a set of environment variables for each worker. The scheduler only compares the sets, so one string for
	// each is enough.
	for _, variables := range c.Slots {
		r.Variables = append(r.Variables, fmt.Sprintf("%q", environ(variables)))
	}
	return r
}

// cancelGrace returns how long a job may take to end after its cancel: all steps from the request to SIGKILL (the
// ladder), plus the time for its caller to read the last output. The defaults of c must be filled in.
func (c Config) cancelGrace() time.Duration {
	grace := process.Ladder(c.Ladder).Longest() + outputWait
	// A shared worker is stopped only after the job's time to answer, and the time for its other jobs to finish.
	if c.Concurrency > 1 {
		grace += c.Ladder.Ask + c.DrainTimeout
	}
	return grace
}
