package pool

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/process"
)

// The protocols that a pool speaks with its program.
const (
	Worker = "worker" // The protocol of package worker. A program does many jobs.
	Lines  = "lines"  // No protocol. The program runs once for each job, see [Run].
)

// A Config configures a pool. Only Command is required.
type Config struct {
	// Command is the program and its arguments.
	Command []string `yaml:"command"`
	// Env has variables for the program, besides those of this process.
	Env map[string]string `yaml:"env"`
	// Dir is the working directory of the program; if empty, the one of Tmp, or that of this process.
	Dir string `yaml:"dir"`
	// Protocol is [Worker] or [Lines]; if empty, it is Worker.
	Protocol string `yaml:"protocol"`
	// Endpoints are the endpoints of a program without a protocol; if empty, it has one
	// with the name "run". Workers declare their endpoints themselves.
	Endpoints []string `yaml:"endpoints" sep:","`
	// Workers is how many workers there are, so how many jobs run at once. If zero, one
	// per core, as far as NodeMemory and a range of users allow.
	Workers int `yaml:"workers"`
	// Queue is how many jobs may wait for a worker. Further ones fail with
	// [cluster.ErrBusy]. If zero, 64; if negative, none may wait.
	Queue int `yaml:"queue"`
	// Ladder says how the worker of a canceled job is ended.
	Ladder Ladder `yaml:"ladder"`
	// Keep lets a worker stay if it ends its canceled job within Ladder.Ask. Processes
	// that the job has left behind then live as long as the worker.
	Keep bool `yaml:"keep"`
	// Recycle says when a worker is replaced.
	Recycle Recycle `yaml:"recycle"`
	// StartTimeout is how long a worker may take to be ready for jobs. If zero, a minute.
	StartTimeout time.Duration `yaml:"start_timeout"`

	// Inherit lists the variables of this process that the program gets, by names or by patterns like
	// LC_*. If it is nil, the program gets all.
	Inherit []string `yaml:"inherit" sep:","`
	// User is who the program runs as, see [process.LookupUser]; if empty, the user of this process.
	User string `yaml:"user"`
	// Tmp gives each process a temporary directory. What a job has put there is removed when the job ends.
	Tmp bool `yaml:"tmp"`
	// Limits bound each job. A job that exceeds one fails with a [*LimitError].
	Limits Limits `yaml:"limits"`
	// Quiet keeps the output of the program out of the log.
	Quiet bool `yaml:"quiet"`

	// Allow lists the owners that may use the pool; if empty, all may. The owner of a job is the
	// name of its caller up to the first slash. See [IsNotAllowed].
	Allow []string `yaml:"allow" sep:","`
	// Fair lets the owners of waiting jobs take turns. Otherwise the job that has waited longest is next.
	Fair bool `yaml:"fair"`
	// PerOwner limits the jobs of each owner.
	PerOwner PerOwner `yaml:"per_owner"`

	// NodeMemory is the memory limit of this process and its children; 0 if there is none.
	NodeMemory int64 `yaml:"-"`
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
	Ask       time.Duration `yaml:"ask"`       // After the worker was asked to end; default 1 s.
	Interrupt time.Duration `yaml:"interrupt"` // After SIGINT; default 600 ms.
	Terminate time.Duration `yaml:"terminate"` // After SIGTERM; default 1 s.
	Kill      time.Duration `yaml:"kill"`      // After SIGKILL; default 2 s.
}

// PerOwner says how much of a pool one owner may take. Zero fields have no effect.
type PerOwner struct {
	Workers int `yaml:"workers"` // Jobs that run at once. Further ones wait.
	Queue   int `yaml:"queue"`   // Jobs that wait; if negative, none. Further ones fail with [cluster.ErrBusy].
}

// Bounds of the numbers in a Config.
const (
	// maxWorkers is how many workers of the protocol a pool may have. They all start at once.
	maxWorkers = 10000
	// maxCount and maxTime stand in for larger values, which mean "no limit" and would overflow.
	maxCount = 1 << 29
	maxTime  = 365 * 24 * time.Hour
	// workerMemory is how much of the node's memory limit counts for one worker, unless Limits say more.
	workerMemory = 64 << 20
)

// Recycle says when a worker is replaced after a job. Zero fields have no effect.
type Recycle struct {
	Jobs   int   `yaml:"jobs"`   // After this many jobs.
	Memory Bytes `yaml:"memory"` // When its resident memory is larger.
}

// Bytes is a size. As text it may have a unit, as in 512MiB or 2GB, in small letters, too.
type Bytes int64

var units = []struct {
	name string
	size Bytes
}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"B", 1}, {"", 1}}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (b *Bytes) UnmarshalText(text []byte) error {
	for _, u := range units {
		digits, ok := strings.CutSuffix(strings.ToLower(string(text)), strings.ToLower(u.name))
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
		if err != nil || n < 0 || Bytes(n) > (1<<62)/u.size {
			break
		}
		*b = Bytes(n) * u.size
		return nil
	}
	return fmt.Errorf("%q is not a size; write it like 512MiB or 2GB", text)
}

// MarshalText implements [encoding.TextMarshaler]. It uses the largest unit that needs
// no fraction.
func (b Bytes) MarshalText() ([]byte, error) {
	for _, u := range []int{2, 1, 0} {
		if unit := units[u]; b != 0 && b%unit.size == 0 {
			return fmt.Appendf(nil, "%d%s", b/unit.size, unit.name), nil
		}
	}
	return fmt.Appendf(nil, "%d", b), nil
}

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
	for _, name := range slices.Sorted(maps.Keys(c.Env)) {
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(c.Env[name], "\x00") {
			wrong("env: %q is not a valid name of a variable, or its value has a zero byte", name)
		}
	}
	switch c.Protocol {
	case "", Worker:
		if len(c.Endpoints) > 0 {
			wrong("endpoints: workers declare their endpoints themselves; leave this out, or set protocol: %s", Lines)
		}
		if c.Workers > maxWorkers {
			wrong("workers: %d are too many, because they all start at once; give at most %d", c.Workers, maxWorkers)
		}
	case Lines:
		if c.Keep || c.Recycle != (Recycle{}) {
			wrong("keep, recycle: with protocol: %s each job has its own process; leave them out", Lines)
		}
	default:
		wrong("protocol: %q is unknown; use %s or %s", c.Protocol, Worker, Lines)
	}
	for i, name := range c.Endpoints {
		if err := identity.CheckName(name); err != nil {
			wrong("endpoints: %w", err)
		} else if slices.Contains(c.Endpoints[:i], name) {
			wrong("endpoints: %q is listed twice", name)
		}
	}
	for _, owner := range c.Allow {
		if err := identity.CheckName(owner); err != nil {
			wrong("allow: %w", err)
		} else if name, _, isToken := strings.Cut(owner, "~"); isToken {
			wrong("allow: an entry looks like a whole token; give only the name before the ~, %q", name)
		} else if strings.Contains(owner, "/") {
			wrong("allow: %q has a slash, and no token proves what follows it; give only the name before the slash", owner)
		}
	}
	if c.Workers < 0 || c.Recycle.Jobs < 0 || c.Recycle.Memory < 0 || c.StartTimeout < 0 {
		wrong("workers, recycle, start_timeout: negative; leave a setting out to use its default")
	}
	if c.PerOwner.Workers < 0 {
		wrong("per_owner.workers: negative; leave it out for no limit")
	}
	c.checkRights(wrong)
	if c.Keep && c.Ladder.Ask < 0 {
		wrong("keep: needs a ladder.ask that is not negative, so that workers can answer")
	}
	return errors.Join(mistakes...)
}

// program returns the path of the program, relative to the directory of this process.
func (c Config) program() string {
	path := c.Command[0]
	if c.Dir != "" && !filepath.IsAbs(path) && strings.ContainsRune(path, filepath.Separator) {
		// filepath.Join would shorten ./a/../b to b, which is looked up in $PATH.
		return c.Dir + string(filepath.Separator) + path
	}
	return path
}

func (c Config) withDefaults() Config {
	c.Protocol = cmp.Or(c.Protocol, Worker)
	c.Workers = cmp.Or(c.Workers, c.defaultWorkers(runtime.GOMAXPROCS(0)))
	c.Queue = max(0, cmp.Or(c.Queue, 64))
	c.StartTimeout = c.StartTime()
	c.Ladder.Ask = cmp.Or(c.Ladder.Ask, time.Second)
	for _, n := range []*int{&c.Workers, &c.Queue, &c.PerOwner.Queue} {
		*n = min(*n, maxCount)
	}
	for _, d := range []*time.Duration{&c.Ladder.Ask, &c.Ladder.Interrupt, &c.Ladder.Terminate, &c.Ladder.Kill} {
		*d = min(*d, maxTime)
	}
	if c.Protocol == Lines && len(c.Endpoints) == 0 {
		c.Endpoints = []string{"run"}
	}
	return c
}

// StartTime returns how long a worker may take to be ready for jobs.
func (c Config) StartTime() time.Duration { return min(cmp.Or(c.StartTimeout, time.Minute), maxTime) }

// defaultWorkers returns one worker per core, or fewer if the memory limit or the range of user ids is too
// small for that. A container often sees all cores of a large machine, but has little of its memory.
func (c Config) defaultWorkers(cores int) int {
	n := int64(cores)
	if c.NodeMemory > 0 {
		n = min(n, c.NodeMemory/int64(max(workerMemory, c.Limits.Memory)))
	}
	if user, _ := c.user(); user.IsRange() {
		n = min(n, int64(user.Count()/2))
	}
	return int(max(1, n))
}

// rules returns the settings of the pool's machine.
func (c Config) rules() rules {
	r := rules{
		workers: c.Workers, dying: c.Workers, queue: c.Queue,
		jobs: c.Recycle.Jobs, memory: int64(c.Recycle.Memory), once: c.Protocol == Lines,
	}
	if c.Keep {
		r.keep = c.Ladder.Ask
	}
	return r
}

// command returns the command that starts the program, with more arguments after its own.
func (c Config) command(more ...string) process.Command {
	env := make([]string, 0, len(c.Env)+2)
	for _, name := range slices.Sorted(maps.Keys(c.Env)) {
		env = append(env, name+"="+c.Env[name])
	}
	return process.Command{Path: c.Command[0], Args: slices.Concat(c.Command[1:], more), Env: env, Dir: c.Dir, Ladder: process.Ladder(c.Ladder)}
}
