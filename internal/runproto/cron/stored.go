package cron

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Stored is the expression of a stored schedule, which robfig/cron may have accepted or read in another way.
type Stored struct {
	*Expr
	// Refusal is the error of [Parse]. The expression then keeps its earlier meaning, so that an upgrade stops no schedule.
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
	earlier := *current
	if parts := strings.Fields(text); len(parts) == 5 {
		earlier.fields.needsBothDays = hasPlainWildcard(parts[2] + "," + parts[4])
	}
	if err := current.checkNew(text); err != nil {
		return Stored{Expr: &earlier, Refusal: invalid(text, err)}, nil
	}
	stored := Stored{Expr: current}
	if earlier == *current || !differInDays(&current.fields, &earlier.fields) {
		return stored, nil
	}
	if current.fields.needsBothDays {
		stored.Widest = &earlier
		stored.Change = fmt.Sprintf("%q still ticks on days that match either day field, as when it was stored; in a crontab, they must match both", text)
	} else {
		stored.Widest = current
		stored.Change = fmt.Sprintf("%q now ticks on days that match either day field, as in a crontab; when it was stored, they had to match both", text)
	}
	return stored, nil
}

// hasPlainWildcard reports whether any item of a list is a wildcard without a step above 1. In robfig/cron, that makes a
// day match only if both day fields do.
func hasPlainWildcard(list string) bool {
	for item := range strings.SplitSeq(list, ",") {
		span, stepText, _ := strings.Cut(item, "/")
		if step, _ := strconv.Atoi(stepText); step <= 1 && span != "" && isWildcard(span[:1]) {
			return true
		}
	}
	return false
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
