package stored

import (
	"strings"
	"unicode"
)

// Release 0.7.0 has stored a duration of Go as an integer, and a Python function reads other integers
// for a timedelta as seconds. So the format of an argument that has both lists the places of its durations:
// go-durations~.plan.wait~.steps.*.limit.

const (
	// formatGoDurations is the format of an argument whose integers are all a time.Duration, and so in nanoseconds.
	formatGoDurations = "go-durations"
	// formatGoMixed is the format of such an argument whose places are too many. Python refuses its integers for a timedelta.
	formatGoMixed = "go-mixed"
	// beforePlace is no plus sign, which gateways take for the suffix of a content type.
	beforePlace = "~"
	// maxFormat is the length of the longest format. Calls and runs carry it.
	maxFormat = 1 << 10
)

// HasDurations reports whether format is that of an argument from Go with such durations.
func HasDurations(format string) bool {
	return format == formatGoDurations || format == formatGoMixed || hasPlaces(format)
}

// hasPlaces reports whether format may list such places. It may be from any client, and travels unquoted in
// baggage and in content types.
func hasPlaces(format string) bool {
	isForeign := func(r rune) bool {
		isAlphanumeric := r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
		return !isAlphanumeric && !strings.ContainsRune("-_%.*!"+beforePlace, r)
	}
	return strings.HasPrefix(format, formatGoDurations+beforePlace) && len(format) <= maxFormat && !strings.ContainsFunc(format, isForeign)
}
