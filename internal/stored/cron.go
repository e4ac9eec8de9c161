package stored

import (
	"strconv"
	"strings"
)

// CronNeedsBothDays reports whether a day had to match both day fields of an expression up to release 0.5.0, which has used
// robfig/cron. That was so if any of their items is a wildcard without a step above 1. hasFields is false for a text like @daily.
func CronNeedsBothDays(text string) (needsBoth, hasFields bool) {
	fields := strings.Fields(text)
	if len(fields) != 5 {
		return false, false
	}
	for item := range strings.SplitSeq(fields[2]+","+fields[4], ",") {
		span, stepText, _ := strings.Cut(item, "/")
		if step, _ := strconv.Atoi(stepText); step <= 1 && strings.IndexAny(span, "*?") == 0 {
			return true, true
		}
	}
	return false, true
}
