package cron

import (
	"math/bits"
	"time"
)

const (
	lastDate = 0 // The bit of fields.dates for the last day of a month.
	lastWeek = 6 // The week of fields.weekdays for the last seven days of a month.

	// The rarest date is February 29 on one day of the week. Around 2100, it takes 40 years to return.
	maxYears = 40
)

// A set has a bit for each number.
type set uint64

func (s set) has(n int) bool { return s&(1<<n) != 0 }

// distance returns the time from n to the next member, or to end if there is none.
func (s set) distance(n, end int, each time.Duration) time.Duration {
	return time.Duration(min(bits.TrailingZeros64(uint64(s>>n)), end-n)) * each
}

// fields are the times that an expression matches.
type fields struct {
	seconds, minutes, hours, dates, months set
	// weekdays has the bit 7*week + day. Week 0 stands for every week of the month.
	weekdays set
	// needsBothDays says that a day must match dates and weekdays. Otherwise either is enough.
	needsBothDays bool
}

// next returns the first time after from that matches, or zero if none ever does. Both are in UTC.
func (f *fields) next(from time.Time) time.Time {
	if f.seconds == 0 || f.minutes == 0 || f.hours == 0 {
		return time.Time{}
	}
	t, end := from.Truncate(time.Second).Add(time.Second), from.AddDate(maxYears+1, 0, 0)
	for t.Before(end) {
		year, month, day := t.Date()
		hour, minute, second := t.Clock()
		switch {
		case !f.months.has(int(month)):
			t = time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)
		case !f.hasDay(t):
			t = time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC)
		case !f.hours.has(hour):
			t = t.Truncate(time.Hour).Add(f.hours.distance(hour, 24, time.Hour))
		case !f.minutes.has(minute):
			t = t.Truncate(time.Minute).Add(f.minutes.distance(minute, 60, time.Minute))
		case !f.seconds.has(second):
			t = t.Add(f.seconds.distance(second, 60, time.Second))
		default:
			return t
		}
	}
	return time.Time{}
}

// hasDay reports whether the day of t matches the two day fields.
func (f *fields) hasDay(t time.Time) bool {
	year, month, date := t.Date()
	daysLeft := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day() - date
	isDate := f.dates.has(date) || daysLeft == 0 && f.dates.has(lastDate)

	inWeek := func(week int) bool { return f.weekdays.has(7*week + int(t.Weekday())) }
	isLast := daysLeft < 7 && inWeek(lastWeek)
	isWeekday := inWeek(0) || inWeek((date+6)/7) || isLast
	if f.needsBothDays {
		return isDate && isWeekday
	}
	return isDate || isWeekday
}
