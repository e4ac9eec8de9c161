package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// A Schedule has the cluster queue a run of an endpoint at certain times, once for all
// workers that declare it. The argument of the run is null.
type Schedule struct {
	Endpoint string `json:"endpoint"`
	Cron     string `json:"cron"`               // like "0 3 * * *"
	Timezone string `json:"timezone,omitempty"` // like "Europe/Berlin"; UTC if empty
	Overlap  string `json:"overlap,omitempty"`  // if the last run is still open: "skip" (the default), "wait" or "replace"
	Unique   string `json:"unique,omitempty"`   // the unique text of its runs; Overlap applies to any run with it
	Expires  string `json:"expires,omitempty"`  // how long a run may wait for its begin, like "10m"
}

// WithSchedule returns e with the schedule s, whose Endpoint is ignored.
func (e Endpoint) WithSchedule(s Schedule) Endpoint {
	e.schedule = &s
	return e
}

// After says how the run, list, batch or tree has ended for which a run has waited.
// [Result], [Results] and [AfterErr] read more.
type After struct {
	ID        string `json:"id"`
	State     string `json:"state"` // like "ok", "error" or "canceled"
	Canceller string `json:"canceller,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Progress says how far a job is. It is the value of a progress frame.
type Progress struct {
	Done  int64  `json:"done"`
	Total int64  `json:"total,omitempty"` // 0 or less if it is unknown
	Text  string `json:"text,omitempty"`
}

// Report makes p the progress that the run of a job shows. ctx must be that of the job, or
// derived from it. Report has no effect on a plain call.
func Report(ctx context.Context, p Progress) {
	if a := attempt.Of(ctx); a != nil {
		a.Report(attempt.Progress(p))
		return
	}
	j, _ := ctx.Value(jobKey{}).(*Job)
	if j == nil || j.conn == nil {
		return
	}
	p.Total = max(p.Total, 0)
	p.Text = fmt.Sprintf("%.256s", p.Text)
	value, _ := json.Marshal(p)                                          // It can always be encoded.
	_ = j.conn.Write(&Frame{Kind: KindProgress, ID: j.id, Value: value}) // If this fails, the node is gone.
}

// NoRetry wraps err to say that the run must not be retried. If err is nil, it returns nil.
func NoRetry(err error) error {
	if err == nil {
		return nil
	}
	return &retryHint{error: err, isFinal: true}
}

// Retry wraps err to say that the next attempt should begin after delay, if the run has
// a retry left. If err is nil, it returns nil.
func Retry(err error, delay time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryHint{error: err, delayMS: max(1, delay.Milliseconds())}
}

// Snooze returns the error with which a job asks to run again after delay, for example because
// what it needs is not ready. That is no failure, and it neither needs nor uses up a retry:
// the Attempt and the Retries of the [Job] both rise by one.
//
// Only a queued run that has taken no input can snooze. Other work fails with an error that says so.
func Snooze(delay time.Duration) error {
	return &attempt.Snooze{Delay: max(time.Millisecond, delay)}
}

type retryHint struct {
	error
	isFinal bool
	delayMS int64
}

// Unwrap returns the error that was given to [NoRetry] or [Retry].
func (e *retryHint) Unwrap() error { return e.error }
