package gojson

import (
	"fmt"
	"reflect"
	"strings"
	"time"
)

var durationType = reflect.TypeFor[time.Duration]()

// FormatDuration returns d in ISO 8601, such as "-P1DT12H0.5S". A bare number has no unit, and Python would take it for
// seconds.
//
// Days are the largest unit, because readers disagree about years, and pydantic cannot read a million hours.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	text, rest := []byte("P"), uint64(d)
	if d < 0 {
		text, rest = []byte("-P"), -rest
	}
	add := func(unit time.Duration, name string) {
		if count := rest / uint64(unit); count > 0 {
			text = fmt.Append(text, count, name)
		}
		rest %= uint64(unit)
	}
	add(day, "D")
	if rest == 0 && d != 0 {
		return string(text)
	}
	text = append(text, 'T')
	add(time.Hour, "H")
	add(time.Minute, "M")
	if rest == 0 && d != 0 {
		return string(text)
	}
	decimals := strings.TrimRight(fmt.Sprintf(".%09d", rest%1e9), ".0")
	return string(fmt.Append(text, rest/1e9, decimals, "S"))
}

// adaptOwn returns text for the type t, which has an UnmarshalJSON. Such a method usually hands its fields to package json,
// which reads a duration only as a number. It gets numbers if it refuses text as it is.
func adaptOwn(text []byte, t reflect.Type) []byte {
	if text[0] != '{' && text[0] != '[' || readByMethod(text, t).IsValid() {
		return text
	}
	w := rewriter{entersAll: true, change: func(part []byte, t reflect.Type) ([]byte, error) {
		if t != durationType {
			return part, nil
		}
		if number, err := adaptDuration(part); err == nil { // The method may know other forms.
			return number, nil
		}
		return part, nil
	}}
	if adapted, _ := w.rewrite(text, t); adapted != nil { // This change never fails.
		return adapted
	}
	return text
}
