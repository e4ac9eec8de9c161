package runopt

import (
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

// A Policy is what a function or a run says about its attempts, as nodes send it. In each field, zero is unset.
type Policy struct {
	Retries    int           `cbor:"1,keyasint,omitempty"`
	RetryOn    RetryOn       `cbor:"2,keyasint,omitempty"`
	RetryDelay time.Duration `cbor:"3,keyasint,omitempty"`
	Timeout    time.Duration `cbor:"4,keyasint,omitempty"` // Of each attempt.
	DeployWait time.Duration `cbor:"-"`                    // Only nodes need it.

	AtLeastOnce bool `cbor:"5,keyasint,omitempty"`
	NoRetries   bool `cbor:"6,keyasint,omitempty"` // It says "at most once", or that it has zero retries.

	RequeueOnDrain   bool  `cbor:"50,keyasint,omitempty"`
	NoRequeueOnDrain bool  `cbor:"51,keyasint,omitempty"`
	Prefetch         *bool `cbor:"70,keyasint,omitempty"` // Nil is like false.
}

// Policy returns what o says about attempts. It brings values into range, because o may be from another node.
func (o *Options) Policy() Policy {
	p := Policy{RetryOn: o.RetryOn, RetryDelay: max(0, o.RetryDelay), Timeout: max(0, o.Timeout), DeployWait: o.DeployWait}
	p.AtLeastOnce, p.NoRetries = isOn(o.AtLeastOnce), o.AtMostOnce
	if o.AtLeastOnce != nil && !*o.AtLeastOnce {
		p.NoRetries, p.NoRequeueOnDrain = true, true
	}
	if o.Retries != nil {
		p.Retries = min(max(0, *o.Retries), MaxRetries)
		p.NoRetries = p.Retries == 0
	}
	if on := o.RequeueOnDrain; on != nil {
		p.RequeueOnDrain, p.NoRequeueOnDrain = *on, !*on
	}
	return p
}

func isOn(option *bool) bool { return option != nil && *option }
