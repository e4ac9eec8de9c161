package cron

import (
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// starBit is the library's mark for a field with a star. If a day field has it, a date must match both the day of the
// month and the day of the week. Otherwise either is enough.
const starBit = 1 << 63

func needsBothDays(s *cron.SpecSchedule) bool { return (s.Dom|s.Dow)&starBit != 0 }

// markStar sets the mark of a day field as cron does, which looks only at the first character. The library would leave
// "*/2" without the mark, and give it to "1,*".
func markStar(days uint64, field string) uint64 {
	if strings.HasPrefix(field, "*") || strings.HasPrefix(field, "?") {
		return days | starBit
	}
	return days &^ starBit
}

// dayFieldsDisagree reports whether some date in the months of s matches only one of its two day fields.
func dayFieldsDisagree(s *cron.SpecSchedule) bool {
	// In 28 years, each date falls on each day of the week.
	for day := time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC); day.Year() < 2028; day = day.AddDate(0, 0, 1) {
		if has(s.Month, int(day.Month())) && has(s.Dom, day.Day()) != has(s.Dow, int(day.Weekday())) {
			return true
		}
	}
	return false
}

func has(set uint64, n int) bool { return set&(1<<n) != 0 }
