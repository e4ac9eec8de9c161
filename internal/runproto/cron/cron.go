// Package cron computes the ticks of schedules. It reads no clock. Package queue links the time zones, so that programs
// which only check an expression do not grow by them.
//
// It has its own parser, because each of these libraries fails on some expressions that applications have:
//
//   - robfig/cron 3.0.1 refuses "L", "#", "Monday" and "22-2".
//   - netresearch/go-cron 0.19.0 refuses "5L" and "Monday". It adds Sunday to "1/2", which would change stored schedules.
//   - hashicorp/cronexpr 1.1.3 takes the first of six fields for minutes. It accepts "22-2", and then never ticks.
//   - adhocore/gronx 1.20.4 finds no tick for "22-2", "fri-mon" or "January Monday".
//
// Stored schedules may follow the rules of the first one (stored.go), so a test compares the two.
package cron

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
)

// These say what a tick does while the last run of its schedule has not ended.
const (
	Skip    = "skip"
	Wait    = "wait"
	Replace = "replace"
)

const (
	maxText  = 255 // Bytes of an expression, or of the name of a time zone.
	allHours = 1<<24 - 1
)

// An Expr is a cron expression in a time zone.
type Expr struct {
	every  time.Duration // If it is not zero, the other fields are not used.
	fields fields        // It works on local times that are written as UTC.
	zone   *time.Location
}

// Check returns an error unless these are the settings of a new schedule. timezone and overlap may be empty.
func Check(text, timezone, overlap string) error {
	return cmp.Or(CheckLenient(text, timezone, overlap), Typo(text))
}

// CheckLenient is like [Check], but accepts a [Typo] with which a stored schedule may tick. A program may
// declare or add such a schedule at each start. Only the dispatcher knows whether that schedule is new.
func CheckLenient(text, timezone, overlap string) error {
	if !slices.Contains([]string{"", Skip, Wait, Replace}, overlap) {
		return fmt.Errorf("overlap %.40q: give skip, wait or replace", overlap)
	}
	stored, err := ParseStored(text, timezone)
	if err != nil {
		return err
	}
	// Only robfig/cron has accepted such a range, and only without seconds.
	isNewRange := hasWildcardRange(text) && len(strings.Fields(text)) == 6
	if isNewRange || !stored.ticks() {
		return stored.Refusal
	}
	return nil
}

// Typo returns the reason why a new schedule cannot have the expression text, or nil.
func Typo(text string) error {
	_, err := Parse(text, "")
	return err
}

// Parse reads five fields as in a crontab, six with the seconds first, a word like "@daily", or an interval like
// "@every 90s". An empty timezone is UTC.
func Parse(text, timezone string) (*Expr, error) {
	e, err := parse(text, timezone)
	if err != nil {
		return nil, err
	}
	if err := e.checkNew(text); err != nil {
		return nil, invalid(text, err)
	}
	return e, nil
}

// parse is like [Parse], but also accepts the mistakes that stored expressions may have.
func parse(text, timezone string) (*Expr, error) {
	zone, err := loadZone(timezone)
	if err != nil {
		return nil, err
	}
	e := &Expr{zone: zone}
	if err := e.read(text); err != nil {
		return nil, invalid(text, err)
	}
	return e, nil
}

func invalid(text string, why error) error {
	return fmt.Errorf("cron expression %.60q: %w; %s", text, why, adviceFor(text))
}

// checkNew refuses text, from which e was parsed, if it has a likely typo or would never tick.
func (e *Expr) checkNew(text string) error {
	if err := typoIn(text); err != nil {
		return err
	}
	if !e.ticks() {
		return errors.New("no date matches it")
	}
	return nil
}

// ticks reports whether e ever ticks.
func (e *Expr) ticks() bool { return e.every != 0 || !e.fields.next(time.Unix(0, 0).UTC()).IsZero() }

// read sets either e.every or e.fields.
func (e *Expr) read(text string) (err error) {
	parts := strings.Fields(text)
	switch {
	case len(parts) == 0:
		return errors.New("it is empty")
	case len(text) > maxText:
		return fmt.Errorf("it has more than %d bytes", maxText)
	case strings.Contains(text, "="):
		return errors.New("the time zone is a setting of its own")
	case !strings.EqualFold(parts[0], "@every"):
		return e.fields.read(strings.Fields(expand(strings.ToLower(strings.TrimSpace(text)))))
	}
	if e.every, err = duration.Parse(strings.Join(parts[1:], " ")); err != nil || e.every <= 0 || e.every%time.Second != 0 {
		return errors.New("an interval needs a unit, and must be one or more whole seconds")
	}
	return nil
}

// expand returns the fields for a word like "@daily", and any other text as it is.
func expand(text string) string {
	switch text {
	case "@yearly", "@annually":
		return "0 0 1 1 *"
	case "@monthly":
		return "0 0 1 * *"
	case "@weekly":
		return "0 0 * * 0"
	case "@daily", "@midnight":
		return "0 0 * * *"
	case "@hourly":
		return "0 * * * *"
	}
	return text
}

// Next returns the first tick after a time, in UTC, or zero if there is none.
//
// When the clocks of the zone change, an expression for every hour follows them. Any other ticks once for the times that
// are skipped, at the change, and only the first time for those that are repeated.
func (e *Expr) Next(after time.Time) time.Time {
	after = after.UTC()
	if e.every != 0 {
		return after.Truncate(e.every).Add(e.every)
	}
	isHourly := e.fields.hours == allHours
	from := after.Add(e.offset(after))
	if change, _ := after.In(e.zone).ZoneBounds(); !isHourly && !change.IsZero() {
		before := change.UTC().Add(-time.Second)
		from = latest(from, before.Add(e.offset(before)))
	}
	for start := after; ; {
		local := e.fields.next(from)
		if local.IsZero() {
			return local
		}
		tick := local.Add(-e.offset(start))
		_, end := start.In(e.zone).ZoneBounds()
		if end.IsZero() {
			return latest(tick, start)
		}
		if !end.After(start) { // ZoneBounds leaves out the last day of a leap year.
			end = end.Add(24 * time.Hour)
		}
		if tick.Before(end) {
			return latest(tick, start)
		}
		start = end.UTC()
		if isHourly {
			from = start.Add(e.offset(start) - time.Second)
		}
	}
}

// offset returns how far the zone is ahead of UTC at t.
func (e *Expr) offset(t time.Time) time.Duration {
	_, seconds := t.In(e.zone).Zone()
	return time.Duration(seconds) * time.Second
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
