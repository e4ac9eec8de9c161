// Package jsonzero lets a strict reader of JSON ignore the members that it does not know, if they hold the zero value of
// a Go type. A sender with an older or a newer version of a struct writes such members without meaning anything by them.
//
// JSON does not name the sender's type, so a value counts as zero if a usual type writes it for its zero value.
// docs/values.md lists the values that only look like that.
package jsonzero

import (
	"bytes"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
)

// Is reports whether text is valid JSON for a zero value.
func Is(text []byte) bool {
	r, ok := jsonwalk.NewReader(text)
	return ok && isZero(&r)
}

// isZero reports whether the next value is zero. It reads all of the value only if so.
func isZero(r *jsonwalk.Reader) bool {
	switch r.Rest[0] {
	case '[':
		return !r.Next() // A list of zeros is more often a slice that somebody has filled than an array.
	case '{':
		for r.Next() {
			name := r.Name()
			if !MayNameField(name[1:len(name)-1]) || !isZero(r) {
				return false
			}
		}
		return true
	}
	switch literal := r.Value(); string(literal) {
	case `null`, `false`, `""`, `"PT0S"`, `"0001-01-01T00:00:00Z"`, `"00000000-0000-0000-0000-000000000000"`:
		return true
	default:
		return len(bytes.Trim(literal, "0.")) == 0
	}
}

// MayNameField reports whether a name is likely that of a field. An empty one or a number is taken for the key of a map,
// whose entry was added on purpose.
func MayNameField(name []byte) bool { return len(bytes.Trim(name, "-0123456789")) > 0 }
