package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// RunOptions say when and how a run works; see [Func.Queue]. A zero field means what the endpoint declares, or else the
// cluster's default.
type RunOptions struct {
	// AtMostOnce says that the job is not safe to repeat. Without it, the run starts again after the stop of its node, and
	// up to three times after a crash. It cannot stand beside AtLeastOnce, RequeueOnDrain or a positive Retries.
	// [Endpoint.AtMostOnce] sets it for all runs.
	AtMostOnce bool
	// AtLeastOnce has the run retried after an error, too, and about a minute after its machine has fallen silent. It
	// stands for Retries 25 and LostAfter 45 seconds, whatever the endpoint declares. These fields override its values.
	// [Endpoint.AtLeastOnce] sets it for all runs.
	AtLeastOnce bool

	// Retries is how many attempts may follow errors and crashes. A negative number means AtMostOnce.
	Retries int
	// RetryOn lists all ends after which the run is tried again, out of "error,timeout,drained,lost". If empty, it has all
	// but "timeout". Errors and timeouts also need Retries.
	RetryOn string
	// RetryDelay is the pause before the first retry. Later pauses are longer.
	RetryDelay time.Duration
	// RequeueOnDrain queues the run again if the stop of its node cancels it, even if RetryOn or Retries says otherwise.
	RequeueOnDrain bool
	// DeployWait is how long the run waits for a deploy, if no live actor has its endpoint or can decode its argument.
	// It is an hour by default. If negative, the run does not wait, whatever the endpoint declares.
	DeployWait time.Duration

	// Timeout limits each attempt. Time in the queue does not count.
	Timeout time.Duration
	// LostAfter is how long an attempt may go on while its node reaches no server: from 10 seconds to 6 days, or
	// negative for ever. The attempt is then canceled, and counts as lost. The default is 15 minutes, and for ever with
	// AtMostOnce.
	LostAfter time.Duration

	// Delay makes the run wait for so long, and At until that time. Set at most one. A time in the past means now.
	Delay time.Duration
	At    time.Time
	// ExpiresIn ends the run in the state "deadline", unless it has begun so long after it was queued.
	ExpiresIn time.Duration

	// Priority lets the run begin before the queued runs of its owner that have a lower one.
	Priority int
	// Group is any text. Of the runs of one owner with this text, one works at a time, in their order.
	Group string
	// Replace cancels the older runs of the Group.
	Replace bool
	// Label is a text by which commands and the dashboard find the run.
	Label string

	// ID is the id that the run gets: any UUID, with or without dashes. A repeat of Queue returns that
	// run while the history has it, by default for 30 days after its end. The same ID with another argument, other
	// options or another owner is [ErrMisuse].
	ID string
	// Unique is any text. While a run of the owner with this text has not ended, Queue returns that run, unless it is
	// canceled. Queue then returns a new run, which begins when the canceled one has ended.
	Unique string
	// UniqueWhile is "open", which is the default, or "waiting". With "waiting", Queue does not return a run that works. It
	// queues one more, which begins when that run has ended.
	UniqueWhile string
	// IdempotencyKey makes a repeat of Queue return the first run, until a day after its end. The same key with another
	// argument is [ErrMisuse].
	IdempotencyKey string

	// After has the ids of the runs that must succeed first, or that of one batch. The handler reads what they have
	// returned with [worker.Results].
	After []string
	// AfterTree also waits for the descendants of the one run in After. With AfterAny, any end will do.
	AfterTree, AfterAny bool

	_ [0]func()
}

// A Schedule says when the cluster queues runs of an endpoint.
type Schedule struct {
	// Cron has five fields as in a crontab, six with the seconds first, a word like "@daily", or an interval like "@every 30s".
	Cron string
	// Timezone is a name like "Europe/Berlin". If empty, it is UTC.
	Timezone string
	// Overlap is what a tick does while the last run has not ended: "skip", "wait" or "replace". If empty, it skips.
	Overlap string
	// Options may have AtMostOnce, AtLeastOnce, Retries, RetryOn, RetryDelay, RequeueOnDrain, DeployWait, Timeout, LostAfter,
	// Priority, Label, ExpiresIn and Unique. Others are [ErrMisuse]. With Unique, Overlap applies to any open run of the
	// owner with that text, and cannot be "replace".
	Options RunOptions

	_ [0]func()
}

// checkForSchedule returns an error if o sets a field that a schedule cannot have.
func (o *RunOptions) checkForSchedule() error {
	return o.checkOnly("a schedule", "AtMostOnce", "AtLeastOnce", "Retries", "RetryOn", "RetryDelay", "RequeueOnDrain", "DeployWait", "Timeout",
		"LostAfter", "Priority", "Label", "ExpiresIn", "Unique")
}

// checkOnly returns an error if o sets another field than those named. what names the user of the options.
func (o *RunOptions) checkOnly(what string, fields ...string) error {
	for field, v := range reflect.ValueOf(*o).Fields() {
		if !v.IsZero() && !slices.Contains(fields, field.Name) {
			return fmt.Errorf("%w: %s cannot have the option %s, only %s", ErrMisuse, what, field.Name, strings.Join(fields, ", "))
		}
	}
	return nil
}

// plain returns o for a request or a declaration, and checks it.
func (o *RunOptions) plain() (runopt.Plain, error) {
	plain := runopt.Plain{
		Retries: o.Retries, RetryOn: o.RetryOn, RetryDelay: o.RetryDelay, DeployWait: o.DeployWait, Timeout: o.Timeout, LostAfter: o.LostAfter,
		Delay: max(0, o.Delay), At: o.At.UTC(), ExpiresIn: o.ExpiresIn,
		Priority: o.Priority, Group: o.Group, Replace: o.Replace, Label: o.Label,
		Unique: o.Unique, IdempotencyKey: o.IdempotencyKey, AfterTree: o.AfterTree,
		UniqueWhile: o.UniqueWhile, RequeueOnDrain: o.RequeueOnDrain, AtLeastOnce: o.AtLeastOnce, AtMostOnce: o.AtMostOnce,
	}
	if plain.At.Unix() <= 0 { // The queue refuses such a time, and it is due anyway.
		plain.At = time.Time{}
	}
	for _, text := range o.After {
		id := parseRunID(text)
		if id == (identity.UUID{}) {
			return plain, fmt.Errorf("%w: After: %.40q is not the whole id of a run", ErrMisuse, text)
		}
		plain.After = append(plain.After, id)
	}
	plain.AfterAny = o.AfterAny && len(o.After) > 0
	switch {
	case o.Delay != 0 && !o.At.IsZero():
		return plain, fmt.Errorf("%w: Delay and At both say when the run is due: set only one", ErrMisuse)
	case min(o.Timeout, o.RetryDelay, o.ExpiresIn) < 0:
		return plain, fmt.Errorf("%w: Timeout, RetryDelay and ExpiresIn cannot be negative", ErrMisuse)
	case !utf8.ValidString(strings.Join([]string{o.RetryOn, o.Group, o.Label, o.Unique, o.IdempotencyKey}, " ")):
		return plain, fmt.Errorf("%w: the texts in RunOptions must be UTF-8: encode bytes as hex", ErrMisuse)
	case o.AfterTree && len(o.After) != 1:
		return plain, fmt.Errorf("%w: AfterTree needs one id in After: let that run queue the others", ErrMisuse)
	case o.AfterAny && o.After == nil:
		return plain, fmt.Errorf("%w: AfterAny needs a list in After, which may be empty but not nil", ErrMisuse)
	}
	if _, err := plain.Parse(); err != nil {
		return plain, fmt.Errorf("%w: RunOptions: %w", ErrMisuse, err)
	}
	return plain, nil
}

// parseRunID returns the id that text is, or zero.
func parseRunID(text string) (id identity.UUID) {
	if id.UnmarshalText([]byte(text)) != nil {
		return identity.UUID{}
	}
	return id
}
