// Package cron computes the ticks of schedules. It reads no clock. Package queue links the time zones, so that programs
// which only check an expression do not grow by them.
package cron

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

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

	// The rarest date is February 29 on one day of the week. Around 2100, it takes 40 years to return.
	maxYears     = 40
	libraryYears = 5 // How far the library looks for a match.
)

var errNoDate = errors.New("no date matches it")

// An Expr is a cron expression in a time zone.
type Expr struct {
	every  time.Duration      // If it is not zero, the other fields are not used.
	fields *cron.SpecSchedule // It works on local times that are written as UTC.
	zone   *time.Location
}

// Check returns an error unless these are the settings of a schedule. timezone and overlap may be empty.
func Check(text, timezone, overlap string) error {
	if !slices.Contains([]string{"", Skip, Wait, Replace}, overlap) {
		return fmt.Errorf("overlap %.40q: give skip, wait or replace", overlap)
	}
	_, err := Parse(text, timezone)
	return err
}

// Parse reads five fields as in a crontab, a word like "@daily", or an interval like "@every 90s". An empty timezone is
// UTC.
func Parse(text, timezone string) (*Expr, error) { return parse(text, timezone, (*Expr).read) }

func parse(text, timezone string, read func(*Expr, string) error) (*Expr, error) {
	zone, err := time.LoadLocation(timezone)
	if err != nil || len(timezone) > maxText || strings.Contains(strings.ToLower(timezone), "local") { // Servers may differ in that.
		return nil, fmt.Errorf("unknown time zone %.60q; give a name like Europe/Berlin or UTC", timezone)
	}
	e := &Expr{zone: zone}
	if err := read(e, text); err != nil {
		return nil, fmt.Errorf(`cron expression %.60q: %w; give one like "30 3 * * mon-fri", "@daily" or "@every 10m"`, text, err)
	}
	return e, nil
}

// read parses text, and corrects the library where it differs from cron. It refuses an expression that would never tick.
func (e *Expr) read(text string) error {
	if err := e.readByLibrary(text); err != nil {
		return err
	}
	fields := strings.Fields(text)
	if strings.HasPrefix(fields[0], "@") {
		return nil
	}
	if strings.Contains(text, "*-") || strings.Contains(text, "?-") { // The library ignores the rest of such a range.
		return errors.New(`a range cannot begin with a wildcard, and a step is written like "*/5"`)
	}
	e.fields.Dom = markStar(e.fields.Dom, fields[2])
	e.fields.Dow = markStar(e.fields.Dow, fields[4])
	if e.nextLocal(time.Unix(0, 0).UTC()).IsZero() {
		return errNoDate
	}
	return nil
}

// readByLibrary parses text as the library understands it, and sets either e.every or e.fields.
func (e *Expr) readByLibrary(text string) (err error) {
	if len(text) > maxText {
		return fmt.Errorf("it has more than %d bytes", maxText)
	}
	if strings.Contains(text, "=") { // The library would take it for a time zone, or panic.
		return errors.New("the time zone is a setting of its own")
	}
	fields := strings.Fields(text)
	if len(fields) == 5 {
		fields[4] = withSundayAsZero(fields[4])
	}
	text = strings.Join(fields, " ")
	if interval, ok := strings.CutPrefix(text, "@every "); ok {
		if e.every, err = duration.Parse(interval); err != nil || e.every <= 0 || e.every%time.Second != 0 {
			return errors.New("an interval needs a unit, and must be one or more whole seconds")
		}
		return nil
	}
	parsed, err := cron.ParseStandard(text)
	if err != nil {
		return err
	}
	e.fields, _ = parsed.(*cron.SpecSchedule) // Only intervals have another type.
	e.fields.Location = time.UTC
	if e.fields.Minute == 0 || e.fields.Hour == 0 {
		return errNoDate
	}
	return nil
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
	isHourly := e.fields.Hour&allHours == allHours
	from := after.Add(e.offset(after))
	if change, _ := after.In(e.zone).ZoneBounds(); !isHourly && !change.IsZero() {
		before := change.UTC().Add(-time.Second)
		from = latest(from, before.Add(e.offset(before)))
	}
	for start := after; ; {
		local := e.nextLocal(from)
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

// nextLocal returns the first local time after from that matches the fields, or zero if none ever does.
func (e *Expr) nextLocal(from time.Time) time.Time {
	for years := 0; years < maxYears; years += libraryYears {
		if next := e.fields.Next(from.AddDate(years, 0, 0)); !next.IsZero() {
			return next
		}
	}
	return time.Time{}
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
