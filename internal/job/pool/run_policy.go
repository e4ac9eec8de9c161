package pool

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/worker"
)

// A RunPolicy says how a pool ends the runs of an endpoint, and what its function declares for them.
type RunPolicy struct {
	IsEnforced    bool          // A shim enforces [Deadlines], so they also hold while this process is frozen.
	Grace         time.Duration // How long a canceled job may take to end.
	LostAfter     time.Duration // That of the function. Zero is unset, and negative is never.
	PoolLostAfter time.Duration // The same for the pool.

	runopt.Policy // Its Prefetch is that of the function, or else of the pool.
}

// RunPolicy returns what the function behind endpoint declares for its runs, completed by what the pool knows: whether
// this operating system lets it kill workers at a deadline, and how long a canceled job may take to end. It also
// supplies the default for LostAfter, the time after which a run on an unresponsive node counts as lost.
func (p *Pool) RunPolicy(endpoint string) RunPolicy {
	p.mu.Lock()
	defer p.mu.Unlock()
	cfg := p.config()
	policy := cfg.runPolicies[endpoint]
	policy.IsEnforced, policy.Grace = process.EnforcesDeadlines, cfg.cancelGrace()
	policy.PoolLostAfter = time.Duration(cfg.LostAfter)
	policy.Prefetch = cmp.Or(policy.Prefetch, cfg.Prefetch)
	return policy
}

// Schedules returns the schedules that the workers declare. The caller must not change them.
func (p *Pool) Schedules() []worker.Schedule { return p.config().schedules }

// declaredPolicies parses what a worker's first frame declares for the runs of each endpoint: the defaults for retries
// and timeout, and how long a run's node may be out of contact before the run counts as lost (lost_after). An unknown
// endpoint or an invalid value is an error.
func declaredPolicies(hello *worker.Frame) (all map[string]RunPolicy, err error) {
	all = make(map[string]RunPolicy)
	for name, defaults := range hello.Defaults {
		if err = checkDeclared(hello, "defaults", name); err != nil {
			return nil, err
		}
		if all[name], err = parseDefaults(defaults); err != nil {
			return nil, fmt.Errorf("its endpoint %q has the %w", name, err)
		}
	}
	for name, lease := range hello.LostAfter {
		if err = checkDeclared(hello, "lost_after", name); err != nil {
			return nil, err
		}
		var o runopt.Options
		if err = o.Set("lost-after", lease); err != nil {
			return nil, fmt.Errorf("its endpoint %q has the lost_after %.100q: %w", name, lease, err)
		}
		policy := all[name]
		policy.LostAfter = o.LostAfter
		all[name] = policy
	}
	return all, nil
}

// checkDeclared returns an error unless hello, a worker's first frame, lists endpoint. what names the setting that
// refers to the endpoint, for the message.
func checkDeclared(hello *worker.Frame, what, endpoint string) error {
	if !slices.ContainsFunc(hello.Endpoints, func(d worker.Declared) bool { return d.Name == endpoint }) {
		return fmt.Errorf("it declares %s for %.100q, which is none of its endpoints", what, endpoint)
	}
	return nil
}

// parseDefaults checks and parses the retry and timeout settings that a function declares for its runs. An empty string
// leaves its setting unset.
func parseDefaults(d worker.Defaults) (RunPolicy, error) {
	o := runopt.Options{AtLeastOnce: d.AtLeastOnce, AtMostOnce: d.AtMostOnce}
	if d.RequeueOnDrain || d.NoRequeueOnDrain {
		o.RequeueOnDrain = &d.RequeueOnDrain
	}
	retries := ""
	if d.Retries != 0 || d.NoRetries {
		retries = strconv.Itoa(d.Retries)
	}
	err := o.SetAll("retries", retries, "retry-on", d.RetryOn, "retry-delay", d.RetryDelay, "deploy-wait", d.DeployWait, "timeout", d.Timeout)
	if err == nil && o.Check() != nil { // Each value is in range, so only this one can be wrong.
		return RunPolicy{}, errors.New("default at_most_once beside at_least_once, retries or requeue_on_drain: declare only one of them")
	}
	if wrong, ok := errors.AsType[*runopt.Error](err); ok {
		return RunPolicy{}, fmt.Errorf("%s %.100q: %w", strings.ReplaceAll(wrong.Name, "-", "_"), wrong.Text, wrong.Err)
	}
	policy := RunPolicy{Policy: o.Policy()}
	policy.Prefetch = d.Prefetch
	return policy, nil
}

// Limit (pools): Schedules that a worker declares: {}. With more, the pool does not start.
const maxSchedules = 256

// ReadSchedule checks and parses a schedule that a worker declares.
func ReadSchedule(s worker.Schedule) (read queue.PoolSchedule, err error) {
	read = queue.PoolSchedule{Timing: queue.Timing{Cron: s.Cron, Timezone: s.Timezone, Overlap: s.Overlap}, Unique: s.Unique}
	if s.Expires != "" {
		if read.ExpiresIn, err = runopt.ParsePause(s.Expires); err != nil {
			return read, fmt.Errorf("expires %.100q: %w", s.Expires, err)
		}
	}
	return read, cmp.Or(cron.CheckLenient(s.Cron, s.Timezone, s.Overlap), runopt.CheckUniqueTicks(s.Unique, s.Overlap))
}

// checkSchedules checks the cron schedules in a worker's first frame. Each must be valid, and be the only one of a
// declared endpoint.
func checkSchedules(hello *worker.Frame) error {
	if len(hello.Schedules) > maxSchedules {
		return fmt.Errorf("it declares more than %d schedules; spread them over several pools", maxSchedules)
	}
	for i, s := range hello.Schedules {
		if err := checkDeclared(hello, "a schedule", s.Endpoint); err != nil {
			return err
		}
		if slices.ContainsFunc(hello.Schedules[:i], func(o worker.Schedule) bool { return o.Endpoint == s.Endpoint }) {
			return fmt.Errorf("it declares two schedules for %q; declare one, and add the other to the cluster by hand", s.Endpoint)
		}
		if _, err := ReadSchedule(s); err != nil {
			return fmt.Errorf("the schedule of its endpoint %q: %w", s.Endpoint, err)
		}
	}
	return nil
}
