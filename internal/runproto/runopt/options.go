// Package runopt declares the options of runs, with their ranges, their texts and their defaults.
//
// Every entrance turns what its user has given into [Options]: a command or a request with [Options.Set], a Go program
// with [Plain.Parse], and a schedule with [ScheduleOptions.Parse]. Only public types and released encodings have
// structs of their own.
package runopt

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
)

// Options say when and how a run works. In each field, zero is unset.
//
// They are a part of a message to the managers of runs, so the names of the fields must stay. Their JSON is what the
// history keeps for a retry by hand. It lacks what the run itself shows, and what such a retry does not repeat.
type Options struct {
	Timeout time.Duration `cbor:",omitempty" json:"timeout,omitempty"` // Counts from the begin of the work.
	Label   string        `cbor:",omitempty" json:"-"`                 // For people.
	// LostAfter is the lease of the run: its job is killed when no registrar has confirmed its node for this long. A
	// negative value asks for none; see [Options.Lease].
	LostAfter time.Duration `cbor:",omitempty" json:"lost_after,omitempty"`

	// Only the queue of the registrars acts on the following fields.

	Priority int    `cbor:",omitempty" json:"-"` // A run with a higher one begins before the other queued runs of its owner.
	Group    string `cbor:",omitempty" json:"-"` // Of the runs of one owner with this text, one works at a time.
	Replace  bool   `cbor:",omitempty" json:"-"` // The run cancels the older ones of its Group.

	// AtLeastOnce turns the preset for jobs that are safe to repeat on. False is like AtMostOnce, but other options may
	// override it.
	AtLeastOnce *bool `cbor:",omitempty" json:"at_least_once,omitempty"`
	AtMostOnce  bool  `cbor:",omitempty" json:"at_most_once,omitempty"` // No attempt follows one that may have begun.

	Retries    *int          `cbor:",omitempty" json:"retries,omitempty"` // How many attempts may follow the first.
	RetryOn    RetryOn       `cbor:",omitempty" json:"retry_on,omitempty"`
	RetryDelay time.Duration `cbor:",omitempty" json:"retry_delay,omitempty"` // The first pause.
	// RequeueOnDrain says whether the run waits again after a drain, without a retry.
	RequeueOnDrain *bool `cbor:",omitempty" json:"requeue_on_drain,omitempty"`
	// DeployWait is the wait for code that can take the run. A negative value asks for none.
	DeployWait time.Duration `cbor:",omitempty" json:"deploy_wait,omitempty"`

	Delay     time.Duration `cbor:",omitempty" json:"-"` // The run is due after this time, or at At.
	At        time.Time     `cbor:",omitzero" json:"-"`
	ExpiresIn time.Duration `cbor:",omitempty" json:"-"` // It ends unless it has begun this long after it was queued, or at ExpiresAt.
	ExpiresAt time.Time     `cbor:",omitzero" json:"-"`

	Unique      string `cbor:",omitempty" json:"-"`                      // While a run of the owner with this text is open, a start gets that one, unless it is canceled.
	UniqueWhile string `cbor:",omitempty" json:"unique_while,omitempty"` // Empty or [WhileWaiting].

	After     identity.UUID   `cbor:",omitzero" json:"-"`                     // It waits for the success of this run, list or batch.
	AfterList []identity.UUID `cbor:",omitempty" json:"-"`                    // The members of that list; see [Options.SetAfter].
	AfterTree bool            `cbor:",omitempty" json:"after_tree,omitempty"` // It also waits for the descendants of that run.
	AfterAny  bool            `cbor:",omitempty" json:"after_any,omitempty"`  // Any end will do.
}

// WhileWaiting is the [Options.UniqueWhile] of a start that gets only a run which waits.
const WhileWaiting = "waiting"

const (
	// MaxRetries is the highest [Options.Retries].
	// Limit (runs): Most `--retries`: {}. More are refused.
	MaxRetries = 10_000
	// MaxDelay is how far ahead a run may be due.
	// Limit (runs): Longest `--delay`, `--at`, `--retry-delay` or `--deploy-wait`: {}. A longer one is refused.
	MaxDelay = 3660 * 24 * time.Hour
	// MaxUnique is the size of the longest [Options.Unique].
	// Limit (runs): Text of `--unique`: {bytes}. A longer one is refused.
	MaxUnique = 256
	// MaxPriority is the highest [Options.Priority]. The lowest is its negative.
	MaxPriority = 1_000_000
	// Limit (runs): Label or group of a run: {bytes}. The run is refused.
	maxLabel = 255
)

// An Error says what is wrong with one option.
type Error struct {
	Name string // As in [Options.Set].
	Text string // The value that was given, if it was a text.
	Err  error
}

func (e *Error) Error() string { return e.Name + ": " + e.Err.Error() }

// Unwrap returns what is wanted instead.
func (e *Error) Unwrap() error { return e.Err }

// inOption returns err as the mistake in the option of that name, or nil.
func inOption(name string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Name: name, Err: err}
}

// Check returns an error if an option is out of range, or contradicts another. It reports only the first mistake.
func (o *Options) Check() error {
	switch {
	case o.Priority < -MaxPriority || o.Priority > MaxPriority:
		return fmt.Errorf("a priority must be from %d to %d, and this one is %d", -MaxPriority, MaxPriority, o.Priority)
	case o.Replace && o.Group == "":
		return errors.New("a run can replace only the runs of its group, and this one has no group")
	case o.Delay != 0 && !o.At.IsZero():
		return errors.New("delay and at both say when the run is due; give only one")
	case o.ExpiresIn != 0 && !o.ExpiresAt.IsZero():
		return errors.New("expires is a duration or a time; give only one")
	case o.UniqueWhile != "" && o.Unique == "":
		return errors.New("unique-while needs a text; give unique, too")
	case o.RetryOn&^OnAny != 0:
		return inOption("retry-on", errRetryOn)
	}
	return cmp.Or(
		CheckLine("label", o.Label),
		CheckLine("group", o.Group),
		o.checkAfter(),
		inOption("at-most-once", o.checkAtMostOnce()),
		inOption("retries", checkRetries(o.Retries)),
		inOption("retry-delay", checkDelay(o.RetryDelay)),
		inOption("deploy-wait", checkDeployWait(o.DeployWait)),
		inOption("lost-after", CheckLostAfter(o.LostAfter)),
		inOption("delay", checkDelay(o.Delay)),
		inOption("at", checkTime(o.At)),
		inOption("expires", cmp.Or(checkDelay(o.ExpiresIn), checkTime(o.ExpiresAt))),
		inOption("unique", CheckUnique(o.Unique)),
	)
}

var (
	errRetries    = fmt.Errorf("want a number from 0 to %d", MaxRetries)
	errAtMostOnce = errors.New("it forbids a second attempt, but at-least-once, retries or requeue-on-drain asks for one; give only one of them")
	errDelay      = errors.New("want a duration from 0s to 3660d, such as 30s or 2h")
	errDeployWait = errors.New("want a duration from 0s to 3660d, such as 10m")
)

func (o *Options) checkAtMostOnce() error {
	asksForRepeats := isOn(o.AtLeastOnce) || isOn(o.RequeueOnDrain) || o.Policy().Retries > 0
	if o.AtMostOnce && asksForRepeats {
		return errAtMostOnce
	}
	return nil
}

func checkRetries(n *int) error {
	if n != nil && (*n < 0 || *n > MaxRetries) {
		return errRetries
	}
	return nil
}

func checkDelay(d time.Duration) error {
	if d < 0 || d > MaxDelay {
		return errDelay
	}
	return nil
}

func checkDeployWait(d time.Duration) error {
	if d > MaxDelay {
		return errDeployWait
	}
	return nil
}

// checkTime refuses times that not all encodings can represent.
func checkTime(t time.Time) error {
	if !t.IsZero() && (t.Year() < 1970 || t.Year() > 2200) {
		return errors.New("want a time in the years 1970 to 2200")
	}
	return nil
}

// CheckUnique returns an error if text cannot be [Options.Unique].
func CheckUnique(text string) error {
	if len(text) > MaxUnique || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("want at most %d bytes of UTF-8, without control characters", MaxUnique)
	}
	return nil
}

// CheckLine returns an error if text cannot be a label or a group. what says which.
func CheckLine(what, text string) error {
	switch {
	case len(text) > maxLabel:
		return fmt.Errorf("a %s may have %d bytes, and this one has %d", what, maxLabel, len(text))
	case !utf8.ValidString(text):
		return fmt.Errorf("a %s must be UTF-8", what)
	case strings.ContainsFunc(text, unicode.IsControl):
		return fmt.Errorf("a %s must be one line, without control characters", what)
	}
	return nil
}
