package cron

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// A unit says what one field may have.
type unit struct {
	name      string
	low, high int
	words     string // The names of its numbers, from low on.
}

var (
	secondUnit  = unit{"second", 0, 59, ""}
	minuteUnit  = unit{"minute", 0, 59, ""}
	hourUnit    = unit{"hour", 0, 23, ""}
	dateUnit    = unit{"day of the month", 1, 31, ""}
	monthUnit   = unit{"month", 1, 12, "january february march april may june july august september october november december"}
	weekdayUnit = unit{"day of the week", 0, 6, "sunday monday tuesday wednesday thursday friday saturday"}
)

// read parses five or six fields in lower case.
func (f *fields) read(parts []string) error {
	switch {
	case strings.HasPrefix(parts[0], "@"):
		return errors.New("the words are @yearly, @monthly, @weekly, @daily and @hourly")
	case len(parts) == 5:
		parts = append([]string{"0"}, parts...)
	case len(parts) != 6:
		return fmt.Errorf("it needs 5 fields, or 6 with the seconds first, and has %d", len(parts))
	}
	sets := []*set{&f.seconds, &f.minutes, &f.hours, &f.dates, &f.months, &f.weekdays}
	for i, u := range []*unit{&secondUnit, &minuteUnit, &hourUnit, &dateUnit, &monthUnit, &weekdayUnit} {
		for item := range strings.FieldsFuncSeq(parts[i], func(r rune) bool { return r == ',' }) {
			some, err := u.readItem(item)
			if err != nil {
				return fmt.Errorf("%s %.30q: %w", u.name, item, err)
			}
			*sets[i] |= some
		}
	}
	// A crontab looks only at the first character.
	f.needsBothDays = isWildcard(parts[3][:1]) || isWildcard(parts[5][:1])
	return nil
}

func isWildcard(text string) bool { return text == "*" || text == "?" }

// readItem parses one item of a list.
func (u *unit) readItem(item string) (set, error) {
	if u == &dateUnit && item == "l" {
		return 1 << lastDate, nil
	}
	if u != &weekdayUnit || isWildcard(item[:1]) {
		return u.readRange(item)
	}
	if day, isLast := strings.CutSuffix(item, "l"); isLast {
		return readDayInWeek(day, lastWeek)
	}
	day, count, isCounted := strings.Cut(item, "#")
	if !isCounted {
		return u.readRange(item)
	}
	week, err := strconv.Atoi(count)
	if err != nil || week < 1 || week > 5 {
		return 0, errors.New("the number after # must be 1 to 5")
	}
	return readDayInWeek(day, week)
}

func readDayInWeek(day string, week int) (set, error) {
	n, err := weekdayUnit.readNumber(day)
	if err != nil {
		return 0, errors.New(`L and # follow one day, like "5L" for the last Friday or "fri#2" for the second`) //nolint:staticcheck // L is syntax.
	}
	return 1 << (7*week + n%7), nil
}

// readRange parses a number, a range or a wildcard, with an optional step. A range that ends before it begins wraps
// around, and so does its step.
func (u *unit) readRange(item string) (numbers set, err error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	step := 1
	if hasStep {
		if step, err = strconv.Atoi(stepText); err != nil || step < 1 {
			return 0, errors.New("a step must be a positive number")
		}
	}
	first, last, err := u.readBounds(span, hasStep)
	if err != nil {
		return 0, err
	}
	period := u.high - u.low + 1
	if last < first {
		last += period
	}
	for n := first; n <= last; n++ {
		if (n-first)%step == 0 {
			numbers |= 1 << (u.low + (n-u.low)%period)
		}
	}
	return numbers, nil
}

// readBounds parses the part of an item before its step. With a step, a single number begins a range up to the maximum.
func (u *unit) readBounds(span string, hasStep bool) (first, last int, err error) {
	from, to, isRange := strings.Cut(span, "-")
	if isWildcard(from) {
		return u.low, u.high, nil
	}
	if first, err = u.readNumber(from); err != nil {
		return 0, 0, err
	}
	last = first
	if isRange {
		last, err = u.readNumber(to)
	} else if hasStep {
		last = max(first, u.high)
	}
	return first, last, err
}

// readNumber parses a number, or at least three letters of its name.
func (u *unit) readNumber(text string) (int, error) {
	for i, word := range strings.Fields(u.words) {
		if len(text) >= 3 && strings.HasPrefix(word, text) {
			return u.low + i, nil
		}
	}
	high := u.high
	if u == &weekdayUnit {
		high++ // Sunday also ends the week.
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%.30q is no %s", text, u.name)
	}
	if n < u.low || n > high {
		return 0, fmt.Errorf("the minimum is %d, and the maximum %d", u.low, high)
	}
	return n, nil
}
