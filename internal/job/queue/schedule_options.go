package queue

// ScheduleOptions are the options that a schedule gives its runs, in the form in which a request sets them.
type ScheduleOptions struct {
	Timeout    string `json:"timeout,omitempty" cbor:"1,keyasint,omitempty"`
	Retries    *int   `json:"retries,omitempty" cbor:"2,keyasint,omitempty"`
	RetryOn    string `json:"retry_on,omitempty" cbor:"3,keyasint,omitempty"`
	RetryDelay string `json:"retry_delay,omitempty" cbor:"4,keyasint,omitempty"`
	DeployWait string `json:"deploy_wait,omitempty" cbor:"60,keyasint,omitempty"`
	LostAfter  string `json:"lost_after,omitempty" cbor:"5,keyasint,omitempty"`
	Priority   int    `json:"priority,omitempty" cbor:"6,keyasint,omitempty"`
	Label      string `json:"label,omitempty" cbor:"7,keyasint,omitempty"`
	Unique     string `json:"unique,omitempty" cbor:"8,keyasint,omitempty"`
	Expires    string `json:"expires,omitempty" cbor:"9,keyasint,omitempty"`

	RequeueOnDrain *bool `json:"requeue_on_drain,omitempty" cbor:"50,keyasint,omitempty"`
}

// Options returns those of the runs of s.
func (s *Schedule) Options() ScheduleOptions {
	run, waiting := &s.Template.Record.Run, &s.Template.Waiting
	o := ScheduleOptions{Priority: run.Priority, Label: run.Label, Unique: run.Unique}
	if plan := waiting.Plan; plan != nil {
		o.Retries = plan.Retries
		if x := plan.Extras; x.RequeueOnDrain || x.NoRequeueOnDrain {
			o.RequeueOnDrain = &x.RequeueOnDrain
		}
		if wait := plan.Extras.DeployWait; wait != 0 {
			o.DeployWait = max(0, wait).String()
		}
		if plan.ExpiresIn != 0 {
			o.Expires = plan.ExpiresIn.String()
		}
		if plan.RetryOn != 0 {
			o.RetryOn = plan.RetryOn.String()
		}
		if plan.RetryDelay != 0 {
			o.RetryDelay = plan.RetryDelay.String()
		}
	}
	if limits := waiting.Limits; limits != nil {
		if !limits.IsDefault {
			o.Timeout = limits.Timeout.String()
		}
		if limits.LostAfter < 0 {
			o.LostAfter = "never"
		} else if limits.LostAfter > 0 {
			o.LostAfter = limits.LostAfter.String()
		}
	}
	return o
}
