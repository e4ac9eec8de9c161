package runopt

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"
)

// RetryOn is a set of the ends after which a run is tried again. Zero is unset.
type RetryOn uint8

// The members of a [RetryOn].
const (
	OnError RetryOn = 1 << iota
	OnTimeout
	OnDrained
	OnLost

	OnAny = OnError | OnTimeout | OnDrained | OnLost
)

var retryOnNames = []string{"error", "timeout", "drained", "lost"}

var errRetryOn = errors.New("want one or more of error, timeout, drained and lost, separated by commas")

// parseRetryOn parses a list like "error,lost" into a bit set. Bit i stands for retryOnNames[i].
func parseRetryOn(text string) (on RetryOn, _ error) {
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(retryOnNames, strings.TrimSpace(name))
		if i < 0 {
			return 0, errRetryOn
		}
		on |= 1 << i
	}
	return on, nil
}

// String returns the names of the set bits, separated by commas, such as "error,lost". It is empty for zero.
func (on RetryOn) String() string {
	var names []string
	for i, name := range retryOnNames {
		if on&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}

// A Policy is what a function declares for its runs, as nodes send it and the queue stores it. In each field, zero is unset.
type Policy struct {
	Retries    int           `cbor:"1,keyasint,omitempty"`
	RetryOn    RetryOn       `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration `cbor:"3,keyasint,omitempty"`
	Timeout    time.Duration `cbor:"4,keyasint,omitempty"` // Of each attempt.
	DeployWait time.Duration `cbor:"-"`                    // Only nodes need it.

	RequeueOnDrain bool  `cbor:"50,keyasint,omitempty"`
	Prefetch       *bool `cbor:"70,keyasint,omitempty"` // Nil is like false, except at a dispatcher of release 0.6.
}

// Policy returns o as the defaults of a function. It brings values into range, because o may be from another node.
func (o *Options) Policy() Policy {
	p := Policy{RetryOn: o.RetryOn, RetryDelay: max(0, o.RetryDelay), Timeout: max(0, o.Timeout), DeployWait: o.DeployWait}
	if o.Retries != nil {
		p.Retries = min(*o.Retries, MaxRetries)
	}
	p.RequeueOnDrain = o.RequeueOnDrain != nil && *o.RequeueOnDrain
	return p
}

// Under returns the policy of a run with the options o, which override p. By default, errors and drains are retried,
// starting with a delay of one second.
func (p Policy) Under(o Options) Policy {
	if o.Retries != nil {
		p.Retries = *o.Retries
	}
	if o.RequeueOnDrain != nil {
		p.RequeueOnDrain = *o.RequeueOnDrain
	}
	p.RetryOn = cmp.Or(o.RetryOn, p.RetryOn, OnError|OnDrained)
	p.RetryDelay = cmp.Or(o.RetryDelay, p.RetryDelay, time.Second)
	p.Timeout = cmp.Or(o.Timeout, p.Timeout)
	p.DeployWait = cmp.Or(o.DeployWait, p.DeployWait)
	return p
}

// Limit (runs): Pause before a retry: it doubles up to {}, and up to a quarter is added at random. A longer
// `--retry-delay` stays as it is.
const maxPause = 10 * time.Minute

// Pause returns the backoff after the given attempt, counted from 1. The delay doubles with each attempt up to
// maxPause; a longer initial delay stays as it is, up to MaxDelay, the furthest ahead that any run may be due. random,
// from 0 to 1, adds up to a quarter as jitter.
func (p Policy) Pause(attempt int, random float64) time.Duration {
	pause := min(p.RetryDelay, MaxDelay)
	for ; attempt > 1 && pause < maxPause; attempt-- {
		pause = min(2*pause, maxPause)
	}
	return pause + time.Duration(random*float64(pause/4))
}
