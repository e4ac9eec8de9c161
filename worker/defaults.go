package worker

import "encoding/json"

// Defaults are options of the queued runs of an endpoint. A run can override each. Empty
// fields are not set, and texts are as for the flags with these names.
type Defaults struct {
	// AtLeastOnce and AtMostOnce are set by the methods of [Endpoint] with these names.
	AtLeastOnce *bool `json:"at_least_once,omitempty"`
	AtMostOnce  bool  `json:"at_most_once,omitempty"`

	Retries    int    `json:"retries,omitempty"`     // how often a failed run is repeated; negative means AtMostOnce
	RetryOn    string `json:"retry_on,omitempty"`    // like "error,timeout,drained,lost"
	RetryDelay string `json:"retry_delay,omitempty"` // the first pause, like "5s"
	DeployWait string `json:"deploy_wait,omitempty"` // the wait for a worker that can take the run, like "10m"
	Timeout    string `json:"timeout,omitempty"`     // of each attempt, like "10m"

	// RequeueOnDrain queues a run again that the stop of its node has canceled, even if RetryOn lacks "drained".
	RequeueOnDrain bool `json:"requeue_on_drain,omitempty"`
	// NoRetries and NoRequeueOnDrain make the zero values of Retries and RequeueOnDrain count as set.
	NoRetries, NoRequeueOnDrain bool `json:"-"`
	// Prefetch says whether the node may take short runs before workers are free. If it is nil, the pool decides.
	// A run cannot override it.
	Prefetch *bool `json:"prefetch,omitempty"`
}

// plainDefaults lacks the methods of [Defaults].
type plainDefaults Defaults

// wireDefaults tells a member that is zero from one that is missing.
type wireDefaults struct {
	plainDefaults
	Retries        *int  `json:"retries,omitempty"`
	RequeueOnDrain *bool `json:"requeue_on_drain,omitempty"`
}

// MarshalJSON writes the members that are set.
func (d Defaults) MarshalJSON() ([]byte, error) {
	w := wireDefaults{plainDefaults: plainDefaults(d)}
	if d.Retries != 0 || d.NoRetries {
		w.Retries = new(max(0, d.Retries))
	}
	if d.RequeueOnDrain || d.NoRequeueOnDrain {
		w.RequeueOnDrain = &d.RequeueOnDrain
	}
	return json.Marshal(w)
}

// UnmarshalJSON is the reverse of [Defaults.MarshalJSON].
func (d *Defaults) UnmarshalJSON(data []byte) error {
	var w wireDefaults
	if err := json.Unmarshal(data, &w); err != nil {
		return err
	}
	*d = Defaults(w.plainDefaults)
	if n := w.Retries; n != nil {
		d.Retries, d.NoRetries = *n, *n == 0
	}
	if on := w.RequeueOnDrain; on != nil {
		d.RequeueOnDrain, d.NoRequeueOnDrain = *on, !*on
	}
	return nil
}

// WithDefaults returns e with defaults for its runs. It keeps what [Endpoint.AtLeastOnce] and [Endpoint.AtMostOnce] have set.
func (e Endpoint) WithDefaults(d Defaults) Endpoint {
	if d.AtLeastOnce == nil {
		d.AtLeastOnce = e.defaults.AtLeastOnce
	}
	d.AtMostOnce = d.AtMostOnce || e.defaults.AtMostOnce
	e.defaults = d
	return e
}

// AtLeastOnce returns e, whose queued runs are also retried after an error, 25 times, and start again about a minute after
// their machine has fallen silent. [Endpoint.WithDefaults] and [Endpoint.WithLostAfter] override these values, in any order.
func (e Endpoint) AtLeastOnce() Endpoint {
	e.defaults.AtLeastOnce = new(true)
	return e
}

// AtMostOnce returns e, whose queued runs do not start again after a drain or a crash.
func (e Endpoint) AtMostOnce() Endpoint {
	e.defaults.AtMostOnce = true
	return e
}
