package pool

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/internal/base/bytesize"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/pool/httpworker"
	"github.com/tandem-actors/tandem/internal/job/secrets"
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
	// none. Those with Tandem's own secrets, such as `TANDEM_TOKEN`, match no pattern. Default: all others.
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
