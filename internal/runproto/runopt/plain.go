package runopt

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Plain has the fields of RunOptions in package cluster, as Go programs send them for a run, a schedule or an endpoint.
// Nodes refuse a field that they do not know, so a new one is omitted while it is zero.
type Plain struct {
	Retries                        int // Negative is none.
	RetryOn                        string
	RetryDelay, Timeout, LostAfter time.Duration
	DeployWait                     time.Duration `cbor:",omitempty"`
	Priority                       int
	Label                          string
	RequeueOnDrain                 bool
	AtLeastOnce, AtMostOnce        bool `cbor:",omitempty"`

	// Only a run or a schedule has these.

	Delay, ExpiresIn                    time.Duration   `cbor:",omitempty"`
	At                                  time.Time       `cbor:",omitzero"`
	Group                               string          `cbor:",omitempty"`
	Replace                             bool            `cbor:",omitempty"`
	Unique, UniqueWhile, IdempotencyKey string          `cbor:",omitempty"`
	After                               []identity.UUID `cbor:",omitempty"`
	AfterTree, AfterAny                 bool            `cbor:",omitempty"`
}

// Parse returns the options that p stands for, and checks them. The error names a field of p.
func (p *Plain) Parse() (Options, error) {
	o := Options{
		Timeout: p.Timeout, Label: p.Label, LostAfter: max(NeverLost, p.LostAfter),
		Priority: p.Priority, Group: p.Group, Replace: p.Replace,
		RetryDelay: p.RetryDelay, DeployWait: p.DeployWait,
		Delay: p.Delay, At: p.At, ExpiresIn: p.ExpiresIn,
		Unique: p.Unique, AfterTree: p.AfterTree, AfterAny: p.AfterAny, AtMostOnce: p.AtMostOnce,
	}
	if p.AtLeastOnce {
		o.AtLeastOnce = new(true)
	}
	if p.DeployWait != 0 && p.DeployWait <= noDeployWait {
		o.DeployWait = -1
	}
	if p.Retries != 0 {
		o.Retries = new(max(0, p.Retries))
	}
	if p.RequeueOnDrain {
		o.RequeueOnDrain = new(true)
	}
	if len(p.After) > 0 {
		o.SetAfter(p.After)
	}
	if p.Timeout < 0 {
		return o, fmt.Errorf("want a positive Timeout, not %v", p.Timeout)
	}
	err := cmp.Or(o.SetAll("retry-on", p.RetryOn, "unique-while", p.UniqueWhile), o.Check())
	if wrong, ok := errors.AsType[*Error](err); ok {
		return o, fmt.Errorf("%s: %w", fieldOf(wrong.Name), wrong.Err)
	}
	return o, err
}

// fieldOf returns the field of [Plain] for the name of an option.
func fieldOf(name string) (field string) {
	if name == "expires" {
		return "ExpiresIn"
	}
	for word := range strings.SplitSeq(name, "-") {
		field += strings.ToUpper(word[:1]) + word[1:]
	}
	return field
}

// Plain is the reverse of [Plain.Parse] for the options that a schedule can have.
func (o *Options) Plain() Plain {
	p := Plain{
		Timeout: o.Timeout, Label: o.Label, LostAfter: o.LostAfter, Priority: o.Priority,
		RetryOn: o.RetryOn.String(), RetryDelay: o.RetryDelay, DeployWait: o.DeployWait,
		RequeueOnDrain: isOn(o.RequeueOnDrain), ExpiresIn: o.ExpiresIn, Unique: o.Unique,
		AtLeastOnce: isOn(o.AtLeastOnce), AtMostOnce: o.AtMostOnce,
	}
	if o.Retries != nil {
		p.Retries = cmp.Or(*o.Retries, -1)
	} else if o.Policy().NoRetries && !o.AtMostOnce { // Go has no false for AtLeastOnce.
		p.Retries = -1
	}
	return p
}

// Over returns the defaults of an endpoint that has declared earlier, and now declares p.
func (p *Plain) Over(earlier *Plain) Plain {
	return Plain{
		AtLeastOnce:    p.AtLeastOnce || earlier.AtLeastOnce,
		AtMostOnce:     p.AtMostOnce || earlier.AtMostOnce,
		Retries:        cmp.Or(p.Retries, earlier.Retries),
		RetryOn:        cmp.Or(p.RetryOn, earlier.RetryOn),
		RetryDelay:     cmp.Or(p.RetryDelay, earlier.RetryDelay),
		RequeueOnDrain: p.RequeueOnDrain || earlier.RequeueOnDrain,
		DeployWait:     cmp.Or(p.DeployWait, earlier.DeployWait),
		Timeout:        cmp.Or(p.Timeout, earlier.Timeout),
		LostAfter:      cmp.Or(p.LostAfter, earlier.LostAfter),
	}
}
