package cron

import "fmt"

// A Stored is the expression of a stored schedule, which release 0.5.0 may have accepted and read in another way.
type Stored struct {
	*Expr
	// Refusal is the error of [Parse]. The expression then keeps its earlier meaning, so that an upgrade stops no schedule.
	Refusal error
	// Change says how the days differ from those of 0.5.0. It is empty if they are the same.
	Change string
}

// ParseStored reads the expression of a stored schedule. It accepts all that any release has accepted.
func ParseStored(text, timezone string) (Stored, error) {
	current, refusal := Parse(text, timezone)
	earlier, err := parse(text, timezone, (*Expr).readByLibrary)
	if err != nil {
		return Stored{}, err
	}
	if refusal != nil {
		return Stored{Expr: earlier, Refusal: refusal}, nil //nolint:nilerr // The refusal is only a warning here.
	}
	stored := Stored{Expr: current}
	hasNewRule := current.fields != nil && needsBothDays(current.fields) != needsBothDays(earlier.fields)
	if hasNewRule && dayFieldsDisagree(current.fields) {
		stored.Change = fmt.Sprintf("%q now ticks on days that match %s, as in a crontab; in release 0.5.0, they had to match %s",
			text, current.dayRule(), earlier.dayRule())
	}
	return stored, nil
}

func (e *Expr) dayRule() string {
	if needsBothDays(e.fields) {
		return "both day fields"
	}
	return "either day field"
}
