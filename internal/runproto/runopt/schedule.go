package runopt

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// ScheduleOptions are the options that a schedule gives its runs, as requests and answers have them.
type ScheduleOptions struct {
	Timeout    string `json:"timeout,omitempty" cbor:"1,keyasint,omitempty" doc:"How long each run may work, like 10m."`
	Retries    *int   `json:"retries,omitempty" cbor:"2,keyasint,omitempty" doc:"As the header X-Tandem-Retries."`
	RetryOn    string `json:"retry_on,omitempty" cbor:"3,keyasint,omitempty" doc:"As the header X-Tandem-Retry-On."`
	RetryDelay string `json:"retry_delay,omitempty" cbor:"4,keyasint,omitempty" doc:"As the header X-Tandem-Retry-Delay."`
	DeployWait string `json:"deploy_wait,omitempty" cbor:"60,keyasint,omitempty" doc:"As the header X-Tandem-Deploy-Wait."`
	LostAfter  string `json:"lost_after,omitempty" cbor:"5,keyasint,omitempty" doc:"The lease of each run. The default is that of its function or machine, or else 15m."`
	Priority   int    `json:"priority,omitempty" cbor:"6,keyasint,omitempty" doc:"As the header X-Tandem-Priority."`
	Label      string `json:"label,omitempty" cbor:"7,keyasint,omitempty" doc:"A text by which to find the runs."`
	Unique     string `json:"unique,omitempty" cbor:"8,keyasint,omitempty" doc:"The unique text of its runs. overlap then applies to any open run of the owner with this text, and cannot be replace."`
	Expires    string `json:"expires,omitempty" cbor:"9,keyasint,omitempty" doc:"A run ends as deadline unless it has begun this long after it was queued, like 10m."`

	AtLeastOnce    *bool `json:"at_least_once,omitempty" cbor:"51,keyasint,omitempty" doc:"As the header X-Tandem-At-Least-Once."`
	AtMostOnce     bool  `json:"at_most_once,omitempty" cbor:"52,keyasint,omitempty" doc:"As the header X-Tandem-At-Most-Once."`
	RequeueOnDrain *bool `json:"requeue_on_drain,omitempty" cbor:"50,keyasint,omitempty" doc:"As the header X-Tandem-Requeue-On-Drain."`
}

// Parse returns the options that s stands for. It does not call [Options.Check].
func (s *ScheduleOptions) Parse() (Options, error) {
	o := Options{Retries: s.Retries, RequeueOnDrain: s.RequeueOnDrain, Priority: s.Priority, Label: s.Label, Unique: s.Unique}
	o.AtLeastOnce, o.AtMostOnce = s.AtLeastOnce, s.AtMostOnce
	err := o.SetAll(
		"timeout", WithUnit("timeout", s.Timeout),
		"retry-on", s.RetryOn,
		"retry-delay", WithUnit("retry-delay", s.RetryDelay),
		"deploy-wait", WithUnit("deploy-wait", s.DeployWait),
		"lost-after", WithUnit("lost-after", s.LostAfter),
	)
	if wrong, ok := errors.AsType[*Error](err); ok {
		return o, fmt.Errorf("%s %.40q: %w", strings.ReplaceAll(wrong.Name, "-", " "), wrong.Text, wrong.Err)
	}
	if s.Expires == "" {
		return o, nil
	}
	if o.ExpiresIn, err = ParsePause(WithUnit("expires", s.Expires)); err != nil { // A time would not suit every tick.
		return o, fmt.Errorf("expires %.40q: %w", s.Expires, err)
	}
	return o, nil
}

// ForSchedule is the reverse of [ScheduleOptions.Parse].
func (o *Options) ForSchedule() ScheduleOptions {
	return ScheduleOptions{
		AtLeastOnce: o.AtLeastOnce, AtMostOnce: o.AtMostOnce,
		Retries: o.Retries, RequeueOnDrain: o.RequeueOnDrain, Priority: o.Priority, Label: o.Label, Unique: o.Unique,
		Timeout: o.Text("timeout"), RetryOn: o.Text("retry-on"), RetryDelay: o.Text("retry-delay"),
		DeployWait: o.Text("deploy-wait"), LostAfter: o.Text("lost-after"), Expires: o.Text("expires"),
	}
}

// CheckUniqueTicks validates the unique text of a schedule with that overlap.
func CheckUniqueTicks(text, overlap string) error {
	if text != "" && overlap == cron.Replace {
		return errors.New("unique keeps the open run, and the overlap replace would cancel it; give skip or wait")
	}
	return inOption("unique", CheckUnique(text))
}
