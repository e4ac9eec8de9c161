package gojson

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// isoDuration matches a sign, years, weeks, days, hours, minutes and seconds. Months have no fixed length. Years count,
// because pydantic writes one for 365 days.
var isoDuration = lazy.Regexp(`^([-+]?)P(?:(\d{1,9})Y)?(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?$`)

// adaptDuration returns a duration as its nanoseconds.
func adaptDuration(text []byte) ([]byte, error) {
	content := string(text)
	if text[0] == '"' {
		content = jsonwalk.Unquote(text)
	}
	if _, err := strconv.ParseInt(content, 10, 64); err == nil { // It has quotes in a key, and with the option string.
		return text, nil
	}
	parts := isoDuration().FindStringSubmatch(content)
	if parts == nil || strings.Join(parts[2:], "") == "" {
		return nil, fmt.Errorf(`is %.40s, but a time.Duration takes an integer of nanoseconds, a timedelta of Python, or text like "PT1.5S"`, text)
	}
	var days int64
	for i, length := range []int64{365, 7, 1} {
		n, _ := strconv.ParseInt(parts[2+i], 10, 64) // A missing part is zero.
		days += n * length
	}
	d, err := time.ParseDuration(fmt.Sprintf("%s%dh0%sh0%sm%ss", parts[1], days*24, parts[5], parts[6], cmp.Or(parts[7], "0")))
	if err != nil {
		return nil, fmt.Errorf("is %.40s, but a time.Duration ends at 292 years: send a shorter one, or declare a string", text)
	}
	return strconv.AppendInt(nil, int64(d), 10), nil
}

// adaptTime returns a time in RFC 3339.
func adaptTime(text []byte) ([]byte, error) {
	const (
		naive  = "2006-01-02T15:04:05"
		advice = "send a datetime with a tzinfo from Python, a Date from JavaScript, or text like 2006-01-02T15:04:05Z"
	)
	if new(time.Time).UnmarshalJSON(text) == nil {
		return text, nil
	}
	content := ""
	if text[0] == '"' {
		// Python's str has a space for the T. JavaScript's Temporal appends the name of the zone in brackets.
		content, _, _ = strings.Cut(strings.Replace(jsonwalk.Unquote(text), " ", "T", 1), "[")
	}
	if t, err := time.Parse(time.RFC3339, content); err == nil {
		return t.MarshalJSON()
	}
	if t, err := time.Parse(naive+"Z07:00:00", content); err == nil { // RFC 3339 has no seconds in an offset.
		return t.UTC().MarshalJSON()
	}
	if _, err := time.Parse(naive, content); err == nil {
		return nil, fmt.Errorf("is %s, which has no time zone, but a time.Time needs one: %s", text, advice)
	}
	if _, err := time.Parse(time.DateOnly, content); err == nil {
		return nil, fmt.Errorf("is the date %s, but a time.Time needs a time and a zone: declare a string, or %s", text, advice)
	}
	return nil, fmt.Errorf("is %.40s, which is no time.Time: %s", text, advice)
}
