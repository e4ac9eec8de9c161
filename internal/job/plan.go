package job

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/journal"
)

// This file reads and checks the options that say when a run begins, and when it is tried again. The errors of parsers
// say what is wanted, and their callers name the option.

const (
	// MaxRetries is the highest [Spec.Retries].
	// Limit (runs): Most `--retries`: {}. More are refused.
	MaxRetries = 10_000
	// MaxUnique is the size of the longest [Spec.Unique].
	// Limit (runs): Text of `--unique`: {bytes}. A longer one is refused.
	MaxUnique = 256
)

// RetryOn is a set of the ends after which a run is tried again.
type RetryOn = queue.RetryOn

var (
	errRetries = fmt.Errorf("want a number from 0 to %d", MaxRetries)
	errDelay   = errors.New("want a duration from 0s to 3660d, such as 30s or 2h")
	errPause   = errors.New("want a duration above 0s and up to 3660d, such as 30s or 2h")
	errTime    = errors.New("want a time with its zone, such as 2030-01-31T08:00:00Z or 2030-01-31T09:00:00+01:00")
	errExpires = errors.New("want a duration above 0s, such as 10m, or a time with its zone, such as 2030-01-31T08:00:00Z")
)

// ParseRetries parses how often a run may be retried. The result is a pointer because nil means "not set" in a [Spec].
func ParseRetries(text string) (*int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || CheckRetries(n) != nil {
		return nil, errRetries
	}
	return &n, nil
}

// CheckRetries returns an error unless a run may have n retries.
func CheckRetries(n int) error {
	if n < 0 || n > MaxRetries {
		return errRetries
	}
	return nil
}

// ParseRetryOn reads [Spec.RetryOn], such as "error,lost".
func ParseRetryOn(text string) (RetryOn, error) { return queue.ParseRetryOn(text) }

// ParseRetryDelay parses the pause before the first retry of a run. It refuses zero, which would mean the default.
func ParseRetryDelay(text string) (time.Duration, error) {
	d, err := ParseDelay(text)
	if err != nil || d == 0 {
		return 0, errPause
	}
	return d, nil
}

// ParseDeployWait parses [Spec.DeployWait]. The text 0s overrides the default of a function, so its result is negative.
func ParseDeployWait(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d < 0 {
		return 0, errDeployWait
	}
	if d <= time.Millisecond { // The clients round every duration up to this.
		return -1, nil
	}
	return d, checkDeployWait(d)
}

var errDeployWait = errors.New("want a duration from 0s to 6d, such as 10m")

func checkDeployWait(d time.Duration) error {
	if d > goworker.MaxDeployWait {
		return errDeployWait
	}
	return nil
}

// ParseDelay parses how long the start of a run is postponed, from zero to [queue.MaxDelay].
func ParseDelay(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || checkDelay(d) != nil {
		return 0, errDelay
	}
	return d, nil
}

func checkDelay(d time.Duration) error {
	if d < 0 || d > queue.MaxDelay {
		return errDelay
	}
	return nil
}

// ParseAt parses the RFC 3339 time at which a run is due. It refuses the zero time, which would mean "not set", and
// years outside 1970 to 2200.
func ParseAt(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.IsZero() {
		return time.Time{}, errTime
	}
	return t.UTC(), checkTime(t)
}

// checkTime refuses times that not all encodings can represent. The zero time means "not set", and is valid.
func checkTime(t time.Time) error {
	if !t.IsZero() && (t.Year() < 1970 || t.Year() > 2200) {
		return errors.New("want a time in the years 1970 to 2200")
	}
	return nil
}

// ParseExpires parses when a run that has not started is given up. text is a duration or a time, and the other result
// is zero.
func ParseExpires(text string) (in time.Duration, at time.Time, err error) {
	// ParseRetryDelay accepts just the positive durations that are valid here.
	if in, err = ParseRetryDelay(text); err == nil {
		return in, at, nil
	}
	// errTime asks only for a time, so it is replaced by an error that names both forms.
	if at, err = ParseAt(text); errors.Is(err, errTime) {
		err = errExpires
	}
	return 0, at, err
}

// CheckUnique validates the text by which duplicates of an unfinished run are recognized.
func CheckUnique(text string) error {
	if len(text) > MaxUnique || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("want at most %d bytes of UTF-8, without control characters", MaxUnique)
	}
	return nil
}

// CheckUniqueTicks validates the unique text of a schedule with that overlap.
func CheckUniqueTicks(text, overlap string) error {
	if text != "" && overlap == cron.Replace {
		return errors.New("unique keeps the open run, and the overlap replace would cancel it; give skip or wait")
	}
	return inOption("unique", CheckUnique(text))
}

// WhileWaiting is the [Spec.UniqueWhile] of a start that gets only a run which waits.
const WhileWaiting = "waiting"

// ParseUniqueWhile reads [Spec.UniqueWhile]. The default, "open", becomes empty.
func ParseUniqueWhile(text string) (string, error) {
	switch text {
	case "open":
		return "", nil
	case WhileWaiting:
		return text, nil
	}
	return "", errors.New("want open or waiting")
}

// CheckPlan returns an error if an option of [Spec.Plan] is out of range, or contradicts another. The error names it.
func (s *Spec) CheckPlan() error {
	switch {
	case s.Delay != 0 && !s.At.IsZero():
		return errors.New("delay and at both say when the run is due; give only one")
	case s.ExpiresIn != 0 && !s.ExpiresAt.IsZero():
		return errors.New("expires is a duration or a time; give only one")
	// These flags only modify the wait for the run or batch in After.
	case (s.AfterTree || s.AfterAny) && s.After == identity.UUID{}:
		return errors.New("after-any needs something to wait for; give an id with after or after-tree")
	case s.UniqueWhile != "" && s.Unique == "":
		return errors.New("unique-while needs a text; give unique, too")
	case s.AfterTree && queue.IsList(s.After):
		return errors.New("after-tree takes one run; let one run queue the others, or give the list to after")
	case len(s.AfterList) > queue.MaxList:
		return ErrLongList
	// RetryOn is a bit set, and OnAny has all valid bits.
	case s.RetryOn&^queue.OnAny != 0:
		return errors.New("retry-on: want error, timeout, drained or lost")
	}
	return cmp.Or(
		inOption("retries", CheckRetries(*cmp.Or(s.Retries, new(0)))),
		inOption("retry-delay", checkDelay(s.RetryDelay)),
		inOption("deploy-wait", checkDeployWait(s.DeployWait)),
		inOption("delay", checkDelay(s.Delay)),
		inOption("at", checkTime(s.At)),
		inOption("expires", cmp.Or(checkDelay(s.ExpiresIn), checkTime(s.ExpiresAt))),
		inOption("unique", CheckUnique(s.Unique)),
	)
}

// inOption puts the name of an option before err, unless that is nil.
func inOption(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// Plan returns the scheduling options of s for the queue, or nil if s has none.
func (s *Spec) Plan() *queue.Plan {
	// == also compares the zones of times. In UTC, every zero time equals that of the empty plan.
	p := queue.Plan{
		Retries: s.Retries, RetryOn: s.RetryOn, RetryDelay: s.RetryDelay, Delay: s.Delay, At: s.At.UTC(),
		ExpiresIn: s.ExpiresIn, ExpiresAt: s.ExpiresAt.UTC(), AfterTree: s.AfterTree, AfterAny: s.AfterAny,
	}
	p.Extras.DeployWait = max(-1, s.DeployWait)
	p.Extras.Reach = s.Reach
	p.Extras.UniqueWhileWaiting = s.UniqueWhile == WhileWaiting
	if on := s.RequeueOnDrain; on != nil {
		p.Extras.RequeueOnDrain, p.Extras.NoRequeueOnDrain = *on, !*on
	}
	p.Extras.IsAfterList = queue.IsList(s.After)
	// Unique and After are stored with the run instead, but count as options, so they yield an empty plan.
	if p == (queue.Plan{}) && s.Unique == "" && s.After == (identity.UUID{}) {
		return nil
	}
	return new(p)
}

// AwaitsEndpoint reports whether s may be queued for a function that no actor has yet.
func (s *Spec) AwaitsEndpoint() bool { return s.DeployWait > 0 && s.Program == nil }

// ErrLongList refuses a run that would wait for too many others.
var ErrLongList = fmt.Errorf("after takes at most %d runs; put them into a batch or a tree, and wait for that", queue.MaxList)

// SetAfter makes s wait for all of ids, which may be none. One id may also be that of a batch.
func (s *Spec) SetAfter(ids []identity.UUID) {
	if len(ids) == 1 {
		s.After, s.AfterList = ids[0], nil
		return
	}
	s.After, s.AfterList = queue.ListID(ids), ids
}

// Relate sets the fields by which a new run of s refers to others.
func (s *Spec) Relate(r *journal.Run) {
	r.Unique, r.After = s.Unique, s.After
	r.Parent, r.Ancestors = s.Parent, s.Ancestors.With(s.Parent)
}
