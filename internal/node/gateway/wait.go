package gateway

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/web"
)

// Headers that limit how long the work may take.
const (
	headerPrefer     = "Prefer"
	headerTimeout    = "X-Request-Timeout"
	headerGRPC       = "Grpc-Timeout"
	headerUnattended = "X-Tandem-Unattended"
)

// timeoutOf returns the shortest time that h gives the work, and whether it is from
// Prefer. It is zero if h has none.
func timeoutOf(h http.Header) (least time.Duration, preferred bool, err error) {
	take := func(d time.Duration) bool {
		less := least == 0 || d < least
		if less {
			least = d
		}
		return less
	}
	if d, ok := preferredWait(h.Values(headerPrefer)); ok {
		preferred = take(d)
	}
	for name, parse := range map[string]func(string) (time.Duration, error){headerTimeout: parseTimeout, headerGRPC: parseGRPC} {
		text := h.Get(name)
		if text == "" {
			continue
		}
		d, err := parse(text)
		if err != nil {
			return 0, false, web.Problemf(http.StatusBadRequest, "timeout", "%s: %.40q: %v", name, text, err)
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
	value, _ := preference(values, "wait")
	n, err := strconv.ParseUint(value, 10, 32)
	return time.Duration(n) * time.Second, err == nil && n > 0
}

// respondAsync is the preference of a client that does not wait for the work.
const respondAsync = "respond-async"

// preference returns the value of the first preference of that name in values of Prefer.
func preference(values []string, name string) (value string, ok bool) {
	for _, one := range strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' || r == ';' }) {
		if key, value, _ := strings.Cut(one, "="); strings.EqualFold(strings.TrimSpace(key), name) {
			return strings.Trim(strings.TrimSpace(value), `"`), true
		}
	}
	return "", false
}

// parseTimeout reads a duration like 2.5s, or a number of seconds.
func parseTimeout(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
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
	if err != nil || unit == 0 || n == 0 || len(text) > 9 {
		return 0, fmt.Errorf("want up to eight digits and one of H, M, S, m, u, n, like 500m")
	}
	return time.Duration(min(n, uint64(math.MaxInt64/unit))) * unit, nil // Hours can be more than a Duration holds.
}
