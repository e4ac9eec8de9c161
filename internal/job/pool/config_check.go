package pool

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file finds the mistakes in a Config.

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
