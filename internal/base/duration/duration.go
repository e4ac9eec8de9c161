// Package duration reads the durations that people write in flags, settings and requests.
package duration

import (
	"errors"
	"math"
	"time"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// Day is what the unit d stands for, also on a day when clocks change.
const Day = 24 * time.Hour

// withDays matches a sign, a number of days, and the smaller units.
var withDays = lazy.Regexp(`^([-+]?)([0-9.]+)d([0-9.].*[a-z])?$`)

// Parse parses a duration with the units of [time.ParseDuration] and d, which must come first: 2d, 1.5d or 1d12h.
func Parse(text string) (time.Duration, error) {
	parts := withDays().FindStringSubmatch(text)
	if parts == nil {
		d, err := time.ParseDuration(text)
		if err != nil {
			return 0, errFormat
		}
		return d, nil
	}
	hours, err := time.ParseDuration(parts[2] + "h")
	var rest time.Duration
	if err == nil && parts[3] != "" {
		rest, err = time.ParseDuration(parts[3])
	}
	if err != nil || hours > (math.MaxInt64-rest)/24 {
		return 0, errFormat
	}
	if parts[1] == "-" {
		return -24*hours - rest, nil
	}
	return 24*hours + rest, nil
}

var errFormat = errors.New("want a duration like 500ms, 90s, 1h30m or 2d, of at most 292 years")
