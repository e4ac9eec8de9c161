// Package jsonwalk helps to walk through JSON beside the Go type that package json reads it into or writes it from.
package jsonwalk

import (
	"bytes"
	"encoding/json"
)

// A Reader reads compact, valid JSON. Package json has limited its depth.
type Reader struct{ Rest []byte }

// NewReader returns a reader of a copy of text. ok is false if text is not JSON.
func NewReader(text []byte) (_ Reader, ok bool) {
	var compact bytes.Buffer
	err := json.Compact(&compact, text)
	return Reader{compact.Bytes()}, err == nil
}

// Next moves to the next part of a list or an object. If there is none, it reads the end and returns false.
func (r *Reader) Next() bool {
	before := r.Rest[0]
	r.Rest = r.Rest[1:]
	if isClosing(before) {
		return false
	}
	if isClosing(r.Rest[0]) { // It is empty.
		r.Rest = r.Rest[1:]
		return false
	}
	return true
}

func isClosing(c byte) bool { return c == ']' || c == '}' }

// Name reads the name of a member and its colon. It returns the name with its quotes.
func (r *Reader) Name() []byte {
	name := r.Rest[:quotedSize(r.Rest)]
	r.Rest = r.Rest[len(name)+1:]
	return name
}

// Value reads the next value, and returns it.
func (r *Reader) Value() (text []byte) {
	size := 0
	for depth := 0; size < len(r.Rest); size++ {
		c := r.Rest[size]
		if depth == 0 && (c == ',' || isClosing(c)) {
			break
		}
		switch c {
		case '"':
			size += quotedSize(r.Rest[size:]) - 1
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
	}
	text, r.Rest = r.Rest[:size], r.Rest[size:]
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
