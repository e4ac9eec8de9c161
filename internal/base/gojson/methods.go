package gojson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// Package json always reads a value with its method, but does not always write it with one. The reader then takes the bare
// value for the output of the method, and gets another value.

// IsMiswritten reports whether package json writes v in a form from which it reads another value. It skips a method that
// needs a pointer if v has no address, and cuts the seconds off the offset of a time, which changes the instant.
func IsMiswritten(v reflect.Value) bool {
	if v.Type() == reflect.TypeFor[time.Time]() {
		return hasOddOffset(v)
	}
	if v.CanAddr() || !v.CanInterface() {
		return false
	}
	pointer, writer := reflect.PointerTo(v.Type()), byJSON.writer
	if !pointer.Implements(writer) {
		writer = byText.writer
	}
	needsPointer := pointer.Implements(writer) && !v.Type().Implements(writer)
	return needsPointer && (hasUnmarshaler(v.Type()) || readsText(v.Type()))
}

// IsMiswrittenKey is [IsMiswritten] for the key of a map. There package json also skips each method of a string.
func IsMiswrittenKey(key reflect.Value) bool {
	t := key.Type()
	if t == reflect.TypeFor[time.Time]() {
		return hasOddOffset(key)
	}
	hasPair := readsText(t) && reflect.PointerTo(t).Implements(byText.writer)
	return hasPair && (t.Kind() == reflect.String || !t.Implements(byText.writer))
}

func readsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// hasOddOffset reports whether the time in v has an offset that RFC 3339 lacks, as most zones have before 1900.
func hasOddOffset(v reflect.Value) bool {
	if !v.CanInterface() {
		return false
	}
	t, _ := reflect.TypeAssert[time.Time](v)
	_, offset := t.Zone()
	return offset%60 != 0
}

// Writable returns a pointer to a copy of v, which package json writes rightly.
func Writable(v reflect.Value) any {
	copied := reflect.New(v.Type())
	copied.Elem().Set(v)
	if t, ok := reflect.TypeAssert[*time.Time](copied); ok && hasOddOffset(v) {
		*t = t.UTC()
	}
	return copied.Interface()
}

// rewrite writes v in place of size bytes of the text that end where rest begins.
func (m *marker) rewrite(size, rest int, v any) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return fmt.Errorf("has no form in JSON: %w", err)
	}
	m.replace(size, rest, string(bytes.TrimSpace(b.Bytes())))
	return nil
}

// rewriteKey writes the text of key in place of name, which has just been read.
func (m *marker) rewriteKey(name []byte, key reflect.Value) error {
	text, err := byText.write(Writable(key))
	if err != nil {
		return fmt.Errorf("has a key that has no form in JSON: %w", err)
	}
	return m.rewrite(len(name), len(":")+len(m.Rest), string(text))
}
