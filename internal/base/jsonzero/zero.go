// Package jsonzero lets a strict reader of JSON ignore the members that it does not know, if they hold the zero value of
// a Go type. A sender with an older or a newer version of a struct writes such members without meaning anything by them.
//
// JSON does not name the sender's type, so a value counts as zero if a usual type writes it for its zero value.
// docs/values.md lists the values that only look like that.
package jsonzero

import (
	"bytes"
	"encoding/json"
)

// Is reports whether text is valid JSON for a zero value.
func Is(text []byte) bool {
	r, ok := newReader(text)
	return ok && r.zero()
}

// A reader reads compact, valid JSON. Package json has limited its depth.
type reader struct{ rest []byte }

// newReader returns a reader of a copy of text. ok is false if text is not JSON.
func newReader(text []byte) (_ reader, ok bool) {
	var compact bytes.Buffer
	err := json.Compact(&compact, text)
	return reader{compact.Bytes()}, err == nil
}

// zero reports whether the next value is zero. It reads all of the value only if so.
func (r *reader) zero() bool {
	switch r.rest[0] {
	case '[':
		return !r.next() // A list of zeros is more often a slice that somebody has filled than an array.
	case '{':
		for r.next() {
			name := r.name()
			if !MayNameField(name[1:len(name)-1]) || !r.zero() {
				return false
			}
		}
		return true
	}
	switch literal := r.value(); string(literal) {
	case `null`, `false`, `""`, `"0001-01-01T00:00:00Z"`, `"00000000-0000-0000-0000-000000000000"`:
		return true
	default:
		return len(bytes.Trim(literal, "0.")) == 0
	}
}

// MayNameField reports whether a name is likely that of a field. An empty one or a number is taken for the key of a map,
// whose entry was added on purpose.
func MayNameField(name []byte) bool { return len(bytes.Trim(name, "-0123456789")) > 0 }

// next moves to the next part of a list or an object. If there is none, it reads the end and returns false.
func (r *reader) next() bool {
	before := r.rest[0]
	r.rest = r.rest[1:]
	if isClosing(before) {
		return false
	}
	if isClosing(r.rest[0]) { // It is empty.
		r.rest = r.rest[1:]
		return false
	}
	return true
}

func isClosing(c byte) bool { return c == ']' || c == '}' }

// name reads the name of a member and its colon. It returns the name with its quotes.
func (r *reader) name() []byte {
	name := r.rest[:quotedSize(r.rest)]
	r.rest = r.rest[len(name)+1:]
	return name
}

// value reads the next value, and returns it.
func (r *reader) value() (text []byte) {
	size := 0
	for depth := 0; size < len(r.rest); size++ {
		c := r.rest[size]
		if depth == 0 && (c == ',' || isClosing(c)) {
			break
		}
		switch c {
		case '"':
			size += quotedSize(r.rest[size:]) - 1
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
	}
	text, r.rest = r.rest[:size], r.rest[size:]
	return text
}

// quotedSize returns the size of the string with which text begins, with its quotes.
func quotedSize(text []byte) (size int) {
	for size = 1; text[size] != '"'; size++ {
		if text[size] == '\\' {
			size++
		}
	}
	return size + 1
}
