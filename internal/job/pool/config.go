package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/bytesize"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/pool/httpworker"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// The protocols that a pool speaks with its program.
const (
	Worker = "worker" // The protocol of package worker. A program does many jobs.
	Lines  = "lines"  // No protocol. The program runs once for each job, see [Run].
	HTTP   = "http"   // The program is an HTTP server, and each job is a request. See package httpworker.
	MCP    = "mcp"    // The program is an MCP server, and each job is a call of a tool. See package mcpworker.
)

// A Config configures a pool. Only Command is required, and a zero field has its default.
//
// docs/settings.md shows the first paragraph of each setting's comment, so that is written for users.
type Config struct {
	// Command is the program and its arguments, like `[sort, -r]`. `sort -r` works, too, if nothing needs quotes.
	Command []string `yaml:"command"`
	// Env has variables for the program, besides those of the node.
	Env map[string]string `yaml:"env"`
	// Dir is the working directory of the program, relative to the settings file. Default: the directory of
	// [Config.Tmp], or else that of the node.
	Dir string `yaml:"dir"`
	// Protocol says how the program gets its jobs. With `worker`, it runs many jobs; with `lines`, it runs once for
	// each job. With `http` or `mcp`, it is such a server. Default: `worker`.
	Protocol string `yaml:"protocol"`
	// Endpoints names the endpoints of a pool with the protocol `lines`; each one runs the program. Workers declare
	// their endpoints themselves. Default: `[run]`.
	Endpoints []string `yaml:"endpoints" sep:","`
	// HTTP has the settings of a pool with the protocol `http`.
	HTTP httpworker.Config `yaml:"http"`
	// Workers is how many programs run at the same time; with the protocol `worker`, at most 10,000. Default: one for
	// each of [Config.Slots]; else 1 with [Config.Concurrency] and for servers; else one for each core. If the node
	// has a memory limit, the last is at most one for each 64 MiB of it, or for each [Limits.Memory] if that is more.
	// With a range of users, it is at most one for every two ids.
	Workers int `yaml:"workers"`
	// Concurrency is how many jobs each worker runs at once. Default: 1.
	Concurrency int `yaml:"concurrency"`
	// Slots has more variables for each worker, such as the number of its GPU. No two live workers have the same
	// entry.
	Slots []map[string]string `yaml:"slots"`
	// Queue is how many jobs may wait for a worker, also for one that is starting. Further ones fail at once as
	// `busy`; with -1, none may wait. Default: 64 or, with [Config.Concurrency], as many as can run if that is more.
	//
	// Go callers get [cluster.ErrBusy].
	Queue int `yaml:"queue"`
	// Ladder says how long each step may take that ends a canceled job. A negative time skips its step, except for
	// [Ladder.Kill].
	Ladder Ladder `yaml:"ladder"`
	// Keep says whether a worker may stay after a cancel. It must answer within [Ladder.Ask], and the job must have
	// left nothing running. With `true`, it also stays if the pool cannot verify that. Default: it stays only if the
	// pool can; `true` with [Config.Concurrency] or the protocol `http`.
	Keep *bool `yaml:"keep"`
	// DrainTimeout is how long the other jobs of a worker may go on after one has ignored its cancel, or after a
	// cancel has broken the worker. With -1s, they end at once. Default: 30s.
	DrainTimeout time.Duration `yaml:"drain_timeout"`
	// IdleTimeout is how long a worker may have no job before it is stopped. Default: forever; with [Config.PerKey],
	// 10m.
	IdleTimeout time.Duration `yaml:"idle_timeout"`
	// Ping says how the pool finds workers that have stopped answering, which it replaces.
	Ping Ping `yaml:"ping"`
	// Recycle says when a worker is replaced after a job. Default: never.
	Recycle Recycle `yaml:"recycle"`
	// Fork loads a Python program once, and forks the workers from that process, so that a new worker or key needs no
	// import. It needs Linux, and an import that leaves no thread, process, connection or open GPU.
	Fork bool `yaml:"fork"`
	// StartTimeout is how long a worker may take to be ready for jobs; with [Config.PerKey], at most 5m. Default: 1m.
	StartTimeout time.Duration `yaml:"start_timeout"`
	// LostAfter gives the runs of the pool a lease, of at least 10s: a run is killed and lost when no registrar has
	// confirmed its machine for that long. With `never`, they have none. A run or a function can override it. Default:
	// that of the machine, or else 15m for a run that is in a group or is retried when lost.
	LostAfter runopt.LostAfter `yaml:"lost_after"`
	// Prefetch lets the node take short queued runs before workers are free. If the machine never returns, they are
	// lost like those that had begun. A function can override it. Default: false.
	Prefetch *bool `yaml:"prefetch"`

	// PerKey runs one worker for each key in the cluster. [Config.Workers] is then how many keys a node runs: by
	// default 100, as far as memory and a range of users allow. [Config.Queue] applies to each key, and [Config.Tmp]
	// keeps its files until the key ends. A new key lives at least for the link timeout of its node. The protocol
	// `lines`, [Config.Concurrency], [Config.Slots], [Config.Recycle], [Config.Fair] and [Config.PerOwner] are errors
	// then.
	//
	// See [Keyed].
	PerKey bool `yaml:"per_key"`
	// SharedKeys lets all owners reach the same worker with the same key. Otherwise each owner has its own keys. Give
	// it the same value on all nodes.
	SharedKeys bool `yaml:"shared_keys"`

	// Inherit lists the variables of the node that the program gets, by names or by patterns like `LC_*`. `[]` means
	// none. Default: all.
	Inherit []string `yaml:"inherit" sep:","`
	// User is who the program runs as: `NAME`, `NAME:GROUP`, numbers like `1000:1000`, or a range of ids like
	// `60800-61099`. It needs Linux, and root or `CAP_SETUID`, `CAP_SETGID` and `CAP_KILL`. Default: the user of the
	// node.
	//
	// See [process.LookupUser].
	User string `yaml:"user"`
	// Tmp gives each process an empty directory in `$TMPDIR`. What a job has put there is removed when the job ends.
	Tmp bool `yaml:"tmp"`
	// Limits bounds each job, and needs the control groups of Linux. A job that exceeds a limit is killed, and fails
	// with an error of the type `job_limit`. Default: none.
	//
	// See [LimitError].
	Limits Limits `yaml:"limits"`
	// Quiet keeps the output of the program out of the node's log.
	Quiet bool `yaml:"quiet"`
	// History lets registrars store the arguments, results and output of runs. Default: `true`.
	History *bool `yaml:"history"`

	// Accept says what callers may pass to a program with the protocol `lines`. Default: nothing.
	Accept Accept `yaml:"accept"`

	// Owner is the name in the token of the application that the pool is part of. The schedules that its workers declare
	// belong to that owner. Its jobs for that owner may do to the pool and to [Config.Calls] all that this token may,
	// also after the token is revoked. Default: none, and a job reaches only the work that it has started.
	Owner string `yaml:"owner"`
	// Allow lists the owners that may use the pool. The owner of a job is the name of its caller up to the first
	// slash. Default: all.
	Allow []string `yaml:"allow" sep:","`
	// Fair lets the owners of waiting jobs take turns. Otherwise the job that has waited longest is next.
	Fair bool `yaml:"fair"`
	// PerOwner limits the jobs of each owner. Default: no limits.
	PerOwner PerOwner `yaml:"per_owner"`
	// Calls names the actors that jobs may call in the name of their owner. Default: none.
	//
	// See package grant.
	Calls []string `yaml:"calls" sep:","`
	// FurtherWorkers is how many more workers may start for the calls and runs that jobs of this pool wait for; with -1,
	// none. Default: 64 or four times [Config.Workers] if that is more, as far as memory and a range of users allow; none
	// with [Config.Slots] or [Config.PerKey].
	//
	// See package lend.
	FurtherWorkers int `yaml:"further_workers"`

	// Name is the name of the pool in its metrics.
	Name string `yaml:"-"`
	// NodeMemory is the memory limit of this process and its children; 0 if there is none.
	NodeMemory int64 `yaml:"-"`
	// MaxMessage is that of the node, see cluster.Config. If zero, it is the same default.
	MaxMessage int `yaml:"-"`
	// Jobs lets gateways watch the jobs of the pool. It may be nil.
	Jobs *parent.Jobs `yaml:"-"`
	// CheckCaller returns an error if the caller of the endpoint that runs in ctx may not use its name. It may be nil.
	CheckCaller func(ctx context.Context) error `yaml:"-"`
	// Grants gets the tokens of jobs. Only Calls and Owner need it.
	Grants *grant.Table `yaml:"-"`
	// Secrets are hidden from jobs. It may be nil.
	Secrets *secrets.Machine `yaml:"-"`
	// Waits lets jobs lend their seats. It may be nil.
	Waits *lend.Table `yaml:"-"`
	// Values passes large arguments and results on while they arrive. It may be nil.
	Values *large.Carrier `yaml:"-"`
	// Hold is called before a job for a worker is queued, and may delay or refuse it. It may be nil.
	Hold func(context.Context) error `yaml:"-"`
	// MeterProvider gets the pool's metrics. If nil, the global one of OpenTelemetry does.
	MeterProvider metric.MeterProvider `yaml:"-"`
}

// A Ladder has the steps that end a program, and how long each may take before the next
// one. A zero field has a default. A negative one skips its step, except for Kill.
//
// All steps but Kill should together be shorter than the CancelGrace of callers, by
// default 3 seconds. Otherwise callers give up with a [*cluster.TooSlow] before the
// program has ended.
type Ladder struct {
	// Ask is the time from the request to cancel until SIGINT. The protocol `lines` skips this step. Default: 1s.
	Ask time.Duration `yaml:"ask"`
	// Interrupt is the time from SIGINT until SIGTERM. Default: 600ms.
	Interrupt time.Duration `yaml:"interrupt"`
	// Terminate is the time from SIGTERM until SIGKILL. Default: 1s.
	Terminate time.Duration `yaml:"terminate"`
	// Kill is how long the pool waits for the processes after SIGKILL. Default: 2s.
	Kill time.Duration `yaml:"kill"`
}

// Ping has the settings for pings. A worker that does not answer one is replaced.
type Ping struct {
	// Interval is how long a worker may be silent before it gets a ping. With -1s, there are no pings. Default: 5s.
	Interval time.Duration `yaml:"interval"`
	// Timeout is how long a worker may take to answer. Default: 10s.
	Timeout time.Duration `yaml:"timeout"`
	// Busy also pings workers that run jobs. It is off by default, because a job may block its worker for good reasons.
	Busy bool `yaml:"busy"`
}

// PerOwner says how much of a pool one owner may take. Zero fields have no effect.
type PerOwner struct {
	// Workers is how many jobs of one owner run at once. Further ones wait.
	Workers int `yaml:"workers"`
	// Queue is how many jobs of one owner may wait; with -1, none. Further ones fail as `busy`.
	Queue int `yaml:"queue"`
}

// Bounds of the numbers in a Config.
const (
	// maxWorkers is how many workers of the protocol a pool may have. They all start at once.
	maxWorkers = 10000
	// maxConcurrency is how many jobs a worker may run at once.
	maxConcurrency = 10000
	// maxCount and maxTime stand in for larger values, which mean "no limit" and would overflow.
	maxCount = 1 << 29
	maxTime  = 365 * 24 * time.Hour
	// workerMemory is how much of the node's memory limit counts for one worker, unless Limits say more.
	// Limit (pools): Workers of a pool: one per core, but at most one for each {bytes} of the node's memory limit. The
	// next job waits. Setting: `workers`.
	workerMemory = 64 << 20
)

// Recycle says when a worker is replaced after a job. Zero fields have no effect.
type Recycle struct {
	// Jobs replaces a worker after this many jobs.
	Jobs int `yaml:"jobs"`
	// Memory replaces a worker whose processes together have more resident memory than this.
	Memory Bytes `yaml:"memory"`
}

// Bytes is a size, which may have a unit as text.
type Bytes = bytesize.Bytes

// Check returns all mistakes in c together, each with its correction. The program must
// exist.
func (c Config) Check() error {
	var mistakes []error
	// wrong records a mistake.
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	if c.Dir != "" {
		if info, err := os.Stat(c.Dir); err != nil {
			wrong("dir: %w", err)
		} else if !info.IsDir() {
			wrong("dir: %s is not a directory", c.Dir)
		}
	}
	if len(c.Command) == 0 || c.Command[0] == "" {
		wrong("command: missing; name the program and its arguments, like [python3, worker.py]")
	} else if _, err := exec.LookPath(c.program()); err != nil && strings.Contains(c.Command[0], " ") {
		wrong("command: %w; put commas between the program and its arguments", err)
	} else if err != nil {
		wrong("command: %w", err)
	}
	c.checkVariables(wrong)
	switch c.Protocol {
	case "", Worker, HTTP, MCP:
		// For HTTP, checkHTTP gives a better message.
		if len(c.Endpoints) > 0 && c.Protocol != HTTP {
			wrong("endpoints: workers declare their endpoints themselves; leave this out, or set protocol: %s", Lines)
		}
		// With PerKey, workers start only on demand.
		if c.Workers > maxWorkers && !c.PerKey {
			wrong("workers: %d are too many, because they all start at once; give at most %d", c.Workers, maxWorkers)
		}
	case Lines:
		if c.Keep != nil && *c.Keep || c.Recycle != (Recycle{}) {
			wrong("keep, recycle: with protocol: %s each job has its own process; leave them out", Lines)
		}
		hasWorkerTimeouts := c.IdleTimeout != 0 || c.DrainTimeout != 0 || c.Ping != (Ping{})
		if c.Concurrency > 1 || hasWorkerTimeouts {
			wrong("concurrency, idle_timeout, drain_timeout, ping: with protocol: %s each job has its own process; leave them out", Lines)
		}
	default:
		wrong("protocol: %q is unknown; use %s, %s, %s or %s", c.Protocol, Worker, Lines, HTTP, MCP)
	}
	for i, name := range c.Endpoints {
		if err := identity.CheckName(name); err != nil {
			wrong("endpoints: %w", err)
		} else if slices.Contains(c.Endpoints[:i], name) {
			wrong("endpoints: %q is listed twice", name)
		}
	}
	c.checkOwners(wrong)
	isRecycleNegative := c.Recycle.Jobs < 0 || c.Recycle.Memory < 0
	if c.Workers < 0 || isRecycleNegative || c.StartTimeout < 0 {
		wrong("workers, recycle, start_timeout: negative; leave a setting out to use its default")
	}
	if c.PerOwner.Workers < 0 {
		wrong("per_owner.workers: negative; leave it out for no limit")
	}
	c.checkCalls(wrong)
	c.checkHTTP(wrong)
	c.checkRights(wrong)
	c.checkAccept(wrong)
	c.checkLifetime(wrong)
	c.checkPerKey(wrong)
	c.checkFork(wrong)
	return errors.Join(mistakes...)
}

// checkVariables calls wrong for each mistake in the environment variables: Env, which all workers get, and Slots,
// which has one set for each worker.
func (c Config) checkVariables(wrong func(format string, args ...any)) {
	check := func(setting string, variables map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			if name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(variables[name], "\x00") {
				wrong("%s: %q is not a valid name of a variable, or its value has a zero byte", setting, name)
			} else if name == "TMPDIR" && c.hasTmp() {
				wrong("%s: tmp sets TMPDIR; to move the directories of jobs, set TMPDIR for the node", setting)
			}
		}
	}
	check("env", c.Env)
	for i, variables := range c.Slots {
		check(fmt.Sprint("slots.", i), variables)
	}
	if n := len(c.Slots); n > 0 && c.Workers > n {
		wrong("workers: %d are more than the %d slots; leave workers out, and list a slot twice if two workers may have its variables", c.Workers, n)
	} else if n > maxWorkers {
		wrong("slots: %d are too many; give at most %d", n, maxWorkers)
	}
}

// checkLifetime reports the mistakes in the settings that say how many jobs a worker runs at once, and how long it
// stays. It calls wrong for each.
func (c Config) checkLifetime(wrong func(format string, args ...any)) {
	if err := runopt.CheckLostAfter(time.Duration(c.LostAfter)); err != nil {
		wrong("lost_after: %w", err)
	}
	if c.Concurrency < 0 || c.Concurrency > maxConcurrency {
		wrong("concurrency: %d is not between 1 and %d", c.Concurrency, maxConcurrency)
	}
	if c.IdleTimeout < 0 || c.Ping.Timeout < 0 {
		wrong("idle_timeout, ping.timeout: negative; leave a setting out to use its default")
	}
	// The protocol Lines starts a process for each job, and Check rejects any drain_timeout with another message.
	if c.Protocol != Lines && c.DrainTimeout != 0 && c.Concurrency == 0 {
		wrong("drain_timeout: applies only to a worker that runs several jobs at once; set concurrency, or leave it out")
	}
	if c.Ping.Interval < 0 && c.Ping.Busy {
		wrong("ping.busy: a negative ping.interval turns pings off; leave out one of the two")
	}
	// Keep says whether a worker may stay after a cancel, and is nil if unset. To stay, the worker must answer the
	// cancel within Ladder.Ask. If that is negative, the worker is not asked.
	switch {
	case c.Protocol == MCP && c.Keep != nil && *c.Keep:
		wrong("keep: an MCP server does not confirm a cancel, so it is always replaced after one; leave keep out")
	case c.Concurrency > 1 && c.Keep != nil && !*c.Keep:
		wrong("keep: with concurrency, false would let each cancel end the other jobs of its worker; leave keep out")
	case c.Concurrency > 1 && c.Ladder.Ask < 0:
		wrong("concurrency: needs a ladder.ask that is not negative, so that workers can answer a cancel")
	case c.Keep != nil && *c.Keep && c.Ladder.Ask < 0:
		wrong("keep: needs a ladder.ask that is not negative, so that workers can answer")
	}
}

// program returns the path by which this process finds the program. A relative path is resolved against Dir, where the
// program runs. A bare name stays as it is, because it is looked up in $PATH.
func (c Config) program() string {
	path := c.Command[0]
	if c.Dir != "" && !filepath.IsAbs(path) && strings.ContainsRune(path, filepath.Separator) {
		// filepath.Join would shorten ./a/../b to b, which is looked up in $PATH.
		return c.Dir + string(filepath.Separator) + path
	}
	return path
}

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

// command returns the command that starts the program, with more arguments after its own.
func (c Config) command(more ...string) process.Command {
	return process.Command{Path: c.Command[0], Args: slices.Concat(c.Command[1:], more), Env: environ(c.Env), Dir: c.Dir, Ladder: process.Ladder(c.Ladder)}
}

// environ returns variables in the form NAME=value, sorted by name.
func environ(variables map[string]string) (env []string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		env = append(env, name+"="+variables[name])
	}
	return env
}
