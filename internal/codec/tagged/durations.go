package tagged

import (
	"net/url"
	"strings"
	"unicode"
)

// A duration of Go is an integer in JSON, and a Python function reads other integers for a timedelta as seconds. So the
// format of an argument that has both lists the places of its durations: go-durations~.plan.wait~.steps.*.limit.

const (
	// formatGoMixed is the format of such an argument whose places are too many. Python refuses its integers for a timedelta.
	formatGoMixed = "go-mixed"
	// beforePlace is no plus sign, which gateways take for the suffix of a content type.
	beforePlace = "~"
	// maxFormat is the length of the longest format. Calls and runs carry it.
	maxFormat = 1 << 10
)

// A Place names parts of an argument by the steps to them. The zero value is the whole.
type Place string

// escapes completes [url.QueryEscape]. A format must be a token of a content type.
var escapes = strings.NewReplacer("+", "%20", ".", "%2E", beforePlace, "%7E")

// Below returns the member of p with that name, or the item with that index.
func (p Place) Below(name string) Place {
	return p + "." + Place(escapes.Replace(url.QueryEscape(name)))
}

// Items returns all items or members of p.
func (p Place) Items() Place { return p + ".*" }

// Keys returns the names of the members of p.
func (p Place) Keys() Place { return p + ".!" }

// DurationsAt returns the format of an argument from Go that has its durations at places.
func DurationsAt(places []Place) string {
	if len(places) == 0 {
		return FormatGo
	}
	format := []byte(FormatGoDurations)
	for _, place := range places {
		if format = append(format, beforePlace+string(place)...); len(format) > maxFormat {
			return formatGoMixed
		}
	}
	return string(format)
}

// hasPlaces reports whether format may be a result of [DurationsAt]. It may be from any client, and travels unquoted in
// baggage and in content types.
func hasPlaces(format string) bool {
	isForeign := func(r rune) bool {
		isAlphanumeric := r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
		return !isAlphanumeric && !strings.ContainsRune("-_%.*!"+beforePlace, r)
	}
	return strings.HasPrefix(format, FormatGoDurations+beforePlace) && len(format) <= maxFormat && !strings.ContainsFunc(format, isForeign)
}
