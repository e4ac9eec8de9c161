package cron

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/stored"
)

// A Stored is the expression of a stored schedule, which robfig/cron may have accepted or read in another way.
type Stored struct {
	*Expr
	// Refusal is the error of [Parse]. The expression then keeps its stored meaning, so that no schedule stops.
	Refusal error
	// Change says how the days differ from those of robfig/cron. It is empty if they are the same.
	Change string
	// Widest ticks whenever Expr does or robfig/cron would. It is nil without a Change.
	Widest *Expr
}

// ParseStored reads the expression of a stored schedule. It accepts all that a schedule can have been stored with.
func ParseStored(text, timezone string) (Stored, error) {
	current, err := parse(text, timezone)
	if err != nil {
		return Stored{}, err
	}
	asStored := *current
	if needsBoth, hasFields := stored.CronNeedsBothDays(text); hasFields {
		asStored.fields.needsBothDays = needsBoth
	}
	if err := current.checkNew(text); err != nil {
		return Stored{Expr: &asStored, Refusal: invalid(text, err)}, nil
	}
	read := Stored{Expr: current}
	if asStored == *current || !differInDays(&current.fields, &asStored.fields) {
		return read, nil
	}
	if current.fields.needsBothDays {
		read.Widest = &asStored
		read.Change = fmt.Sprintf("%q still ticks on days that match either day field, as when it was stored; in a crontab, they must match both", text)
	} else {
		read.Widest = current
		read.Change = fmt.Sprintf("%q now ticks on days that match either day field, as in a crontab; when it was stored, they had to match both", text)
	}
	return read, nil
}

// differInDays reports whether some day in the months of a matches only one of a and b.
func differInDays(a, b *fields) bool {
	// In 28 years, each date falls on each day of the week.
	for day := time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC); day.Year() < 2028; day = day.AddDate(0, 0, 1) {
		if a.months.has(int(day.Month())) && a.hasDay(day) != b.hasDay(day) {
			return true
		}
	}
	return false
}
