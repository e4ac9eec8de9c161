package cron

import (
	"slices"
	"strconv"
	"strings"
)

// withSundayAsZero rewrites the days of the week for the library. In a crontab, Sunday also ends the week, as in "7", "5-7"
// and "fri-sun".
func withSundayAsZero(field string) string {
	items := strings.Split(field, ",")
	for i, item := range items {
		if days := daysUpToSunday(item); days != nil {
			items[i] = strings.Join(days, ",")
		}
	}
	return strings.Join(items, ",")
}

// daysUpToSunday lists the days of a valid range that ends with the seventh day. For any other text, it returns nil.
func daysUpToSunday(item string) (days []string) {
	span, stepText, hasStep := strings.Cut(item, "/")
	if !hasStep {
		stepText = "1"
	}
	from, to, isRange := strings.Cut(span, "-")
	if !isRange {
		to = from
	}
	first, last := weekday(from), weekday(to)
	if first > 0 && last == 0 {
		last = 7
	}
	if first < 0 || last != 7 {
		return nil
	}
	step, err := strconv.ParseUint(stepText, 10, 8)
	if err != nil || step == 0 {
		return nil
	}
	for day := first; day <= last; day += int(step) {
		days = append(days, strconv.Itoa(day%7))
	}
	return days
}

// weekday reads the number or the name of a day. It returns -1 for other text.
func weekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, strings.ToLower(text))
}
