package runopt

import (
	"cmp"
	"time"
)

// This file is the one place for the defaults of runs, and for what the preset "at least once" stands for. Clients and
// workers pass on only what their users have said.

// A Kind says which defaults a run has. Stores keep its values.
type Kind uint8

// The kinds of runs.
const (
	// NoKind is a run that was stored without a kind. Only its options have it repeated.
	NoKind Kind = iota
	// Work is queued work. It starts again when Tandem or its machine has interrupted it, and waits for its code.
	Work
	// Call is a call that waits in the queue. Its caller sees each failure, so it is repeated only on request.
	Call
)

const (
	// Limit (runs): Repeats of a queued run after crashes: {}. The run ends as `lost`. `--retries` changes it.
	defaultLosses = 3
	// DefaultDeployWait leaves time to notice a broken version, and to deploy another.
	// Limit (runs): Wait of a queued run for code that can take it: {}. The run fails. `--deploy-wait` changes it.
	DefaultDeployWait = time.Hour
	// A timeout is left out. The default is a day, so a job that hangs would hold a worker for weeks.
	defaultRetryOn = OnError | OnDrained | OnLost

	// Limit (runs): Retries of `--at-least-once`: {}, which take about three hours. `--retries` changes it.
	presetRetries = 25
	// presetLease is short enough for a retry one minute after a crash: the servers wait 10 seconds beyond a lease, and
	// the retry pauses for 5. A shorter one would let the restart of a server or a database end more attempts.
	// Limit (runs): Lease of `--at-least-once`: {}. `--lost-after` changes it.
	presetLease = 45 * time.Second
)

// Rules say what happens to one attempt of a run. The queue stores them while a node has the run.
type Rules struct {
	Retries    int           `cbor:"1,keyasint,omitempty"`
	RetryOn    RetryOn       `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration `cbor:"3,keyasint,omitempty"`
	Timeout    time.Duration `cbor:"4,keyasint,omitempty"` // Zero if neither the run nor its function has one.
	DeployWait time.Duration `cbor:"-"`                    // Zero or negative is none.

	RequeueOnDrain bool `cbor:"50,keyasint,omitempty"`
	// Losses is how often a run without retries starts again after a loss.
	Losses int `cbor:"51,keyasint,omitempty"`

	runLease, functionLease time.Duration // Those of their presets, or zero.
}

// Resolve returns the rules for a run of that kind. What the run says overrides what its function declares, and each
// overrides its own preset.
func Resolve(kind Kind, run *Options, function Policy) Rules {
	own, function := run.Policy().inForce(), function.inForce()
	r := Rules{
		RetryOn:       cmp.Or(own.RetryOn, function.RetryOn, defaultRetryOn),
		RetryDelay:    cmp.Or(own.RetryDelay, function.RetryDelay, time.Second),
		Timeout:       cmp.Or(own.Timeout, function.Timeout),
		DeployWait:    cmp.Or(own.DeployWait, function.DeployWait),
		runLease:      own.lease(),
		functionLease: function.lease(),
	}
	counted := function
	if own.Retries > 0 || own.NoRetries {
		counted = own
	}
	r.Retries = counted.Retries
	isRepeatable := kind == Work && !counted.NoRetries
	isOnce := own.NoRetries && kind != NoKind // That overrides all that the function says about repeats.
	if isOnce {
		r.functionLease = 0
	}
	if kind == NoKind && cmp.Or(own.RetryOn, function.RetryOn) == 0 {
		r.RetryOn = OnError | OnDrained
	}
	switch {
	case own.RequeueOnDrain, own.NoRequeueOnDrain:
		r.RequeueOnDrain = own.RequeueOnDrain
	case isOnce:
		r.RequeueOnDrain = false
	case function.RequeueOnDrain, function.NoRequeueOnDrain:
		r.RequeueOnDrain = function.RequeueOnDrain
	default:
		r.RequeueOnDrain = isRepeatable && r.RetryOn&OnDrained != 0
	}
	if isRepeatable && r.Retries == 0 && r.RetryOn&OnLost != 0 {
		r.Losses = defaultLosses
	}
	if kind == Work {
		r.DeployWait = cmp.Or(r.DeployWait, DefaultDeployWait)
	}
	return r
}

// inForce returns what p means. Zero retries mean "at most once", also beside the preset.
func (p Policy) inForce() Policy {
	p.AtLeastOnce = p.AtLeastOnce && !p.NoRetries
	return p.withPreset()
}

// withPreset gives the values of the preset to what p leaves unset, if p has the preset.
func (p Policy) withPreset() Policy {
	if !p.AtLeastOnce {
		return p
	}
	if !p.NoRetries {
		p.Retries = cmp.Or(p.Retries, presetRetries)
	}
	p.RetryOn = cmp.Or(p.RetryOn, defaultRetryOn)
	p.RequeueOnDrain = !p.NoRequeueOnDrain
	p.DeployWait = cmp.Or(p.DeployWait, DefaultDeployWait)
	return p
}

func (p Policy) lease() time.Duration {
	if p.AtLeastOnce {
		return presetLease
	}
	return 0
}

// RepeatsLoss reports whether the run may start again after the loss of its node.
func (r *Rules) RepeatsLoss() bool { return r.Losses > 0 || r.Retries > 0 && r.RetryOn&OnLost != 0 }

// Lease returns the first lease that is set of the run's, its function's and its machine's. If none is, a run that may
// start again after a loss gets the default, because only a lease shows that its silent attempt is gone. In the
// arguments and the result, zero is unset and negative is never.
func (r *Rules) Lease(run, function, machine time.Duration) time.Duration {
	lease := cmp.Or(run, r.runLease, function, r.functionLease, machine)
	if lease == 0 && r.RepeatsLoss() {
		return DefaultLostAfter
	}
	return lease
}

// Limit (runs): Pause before a retry: it doubles up to {}, and up to a quarter is added at random. A longer
// `--retry-delay` stays as it is.
const maxPause = 10 * time.Minute

// Pause returns the backoff after the given attempt, counted from 1. The delay doubles with each attempt up to
// maxPause; a longer initial delay stays as it is, up to MaxDelay, the furthest ahead that any run may be due. random,
// from 0 to 1, adds up to a quarter as jitter.
func (r *Rules) Pause(attempt int, random float64) time.Duration {
	pause := min(r.RetryDelay, MaxDelay)
	for ; attempt > 1 && pause < maxPause; attempt-- {
		pause = min(2*pause, maxPause)
	}
	return pause + time.Duration(random*float64(pause/4))
}

// Spelled returns o with single options in place of its presets. Stores keep the hashes of requests, which cover that
// form. isForEntity leaves out the wait for a deploy.
func (o *Options) Spelled(isForEntity bool) Options {
	s, p := *o, o.Policy().withPreset()
	s.AtLeastOnce, s.AtMostOnce = nil, false
	if o.AtLeastOnce == nil && !o.AtMostOnce {
		return s
	}
	s.Retries, s.RequeueOnDrain = &p.Retries, &p.RequeueOnDrain
	s.RetryOn, s.LostAfter = p.RetryOn, cmp.Or(s.LostAfter, p.lease())
	if !isForEntity {
		s.DeployWait = p.DeployWait
	}
	return s
}
