package web

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
)

// With these headers, a client limits how long its work may take.
const (
	HeaderPrefer      = "Prefer"
	HeaderTimeout     = "X-Request-Timeout"
	HeaderGRPCTimeout = "Grpc-Timeout"
)

// RequestTimeout returns the shortest timeout in h, or zero if h has none. preferred reports whether that timeout comes
// from the Prefer header. The error is a [*Problem].
func RequestTimeout(h http.Header) (least time.Duration, preferred bool, err error) {
	take := func(d time.Duration) bool {
		less := least == 0 || d < least
		if less {
			least = d
		}
		return less
	}
	if d, ok := preferredWait(h.Values(HeaderPrefer)); ok {
		preferred = take(d)
	}
	for _, name := range [...]string{HeaderTimeout, HeaderGRPCTimeout} {
		text, parse := h.Get(name), ParseTimeout
		if text == "" {
			continue
		}
		if name == HeaderGRPCTimeout {
			parse = parseGRPC
		}
		d, err := parse(text)
		if err != nil {
			return 0, false, Problemf(http.StatusBadRequest, "timeout", "%s: %.40q: %v", name, text, err)
		}
		if take(d) {
			preferred = false
		}
	}
	return least, preferred, nil
}

// preferredWait returns the value of wait=SECONDS in values of Prefer (RFC 7240). It
// ignores malformed ones, as the RFC demands.
func preferredWait(values []string) (time.Duration, bool) {
	value, _ := Preference(values, "wait")
	n, err := strconv.ParseUint(value, 10, 32)
	return time.Duration(n) * time.Second, err == nil && n > 0
}

// Preference returns the value of the first preference of that name in values of Prefer.
func Preference(values []string, name string) (value string, ok bool) {
	for _, one := range strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' || r == ';' }) {
		if key, value, _ := strings.Cut(one, "="); strings.EqualFold(strings.TrimSpace(key), name) {
			return strings.Trim(strings.TrimSpace(value), `"`), true
		}
	}
	return "", false
}

// ParseTimeout reads a duration like 2.5s, or a number of seconds.
func ParseTimeout(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err == nil && d > 0 {
		return d, nil
	}
	if seconds, e := strconv.ParseFloat(text, 64); e == nil && seconds < math.MaxInt64/float64(time.Second) {
		d, err = time.Duration(seconds*float64(time.Second)), nil
	}
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("want a duration, like 2.5s or 500ms")
	}
	return d, nil
}

var unitsOfGRPC = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond,
}

// parseGRPC reads at most eight digits and a unit, like 100m.
func parseGRPC(text string) (time.Duration, error) {
	unit := unitsOfGRPC[text[len(text)-1]]
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 32)
	isWellFormed := err == nil && unit != 0 && len(text) <= 9
	if !isWellFormed || n == 0 {
		return 0, fmt.Errorf("want up to eight digits and one of H, M, S, m, u, n, like 500m")
	}
	return time.Duration(min(n, uint64(math.MaxInt64/unit))) * unit, nil // Eight digits of hours overflow a Duration.
}
