// Package gojson corrects package json where a value would mean something else in another language, or in an interface.
//
// A whole float is written as 10.0, so that it does not arrive as an integer. A duration or a time is also read in the
// forms that Python and JavaScript write.
package gojson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
)

// fraction follows the digits of a whole float.
const fraction = ".0"

// Marshal is like [json.Marshal], but writes a whole float with a fraction. It is the counterpart of [Unmarshal], which
// puts each number into an interface as a float64. So such a float may have arrived as an integer, and gets no fraction.
func Marshal(v any) ([]byte, error) {
	text, err := MarshalHidden(v)
	return Reveal(text), err
}

// MarshalHidden is like [Marshal], but hides those fractions; see [Hide].
func MarshalHidden(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, explain(err, v)
	}
	return markFloats(text, v, false), nil
}

// AsFloat appends a fraction to a number that is written as an integer.
func AsFloat(number []byte) []byte {
	if isInteger(number) {
		return append(number, fraction...)
	}
	return number
}

// isInteger reports whether a JSON value is a number without a fraction and an exponent.
func isInteger(text []byte) bool {
	isNumber := text[0] == '-' || '0' <= text[0] && text[0] <= '9'
	return isNumber && !bytes.ContainsAny(text, ".eE")
}

// MarkFloats returns text, which package json has written for v, with a hidden fraction after each whole float; see
// [Hide]. The output of a marshaler stays as it is.
func MarkFloats(text []byte, v any) []byte { return markFloats(text, v, true) }

func markFloats(text []byte, v any, inInterfaces bool) []byte {
	if text[0] == '"' {
		return text
	}
	m := marker{Reader: jsonwalk.Reader{Rest: text}, text: text, inInterfaces: inInterfaces}
	m.value(reflect.ValueOf(v))
	if m.copied == 0 {
		return text
	}
	return append(m.marked, text[m.copied:]...)
}

// A marker reads text beside the value that it stands for. marked is the result for the first copied bytes.
type marker struct {
	jsonwalk.Reader
	text, marked []byte
	copied       int
	inInterfaces bool // Whether it marks a float64 that an interface holds.
}

// value reads the JSON of v. If v is the zero Value, it skips that.
func (m *marker) value(v reflect.Value) {
	for (v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer) && !hasMarshaler(v) {
		if v.Kind() == reflect.Interface && !m.inInterfaces && v.Elem().Kind() == reflect.Float64 {
			m.Value()
			return
		}
		v = v.Elem()
	}
	switch kind, first := v.Kind(), m.Rest[0]; {
	case !v.IsValid(), first == '"', !mayHoldFloat(v.Type()), hasMarshaler(v):
		m.Value()
	case first == '[' && (kind == reflect.Slice || kind == reflect.Array):
		for i := 0; m.Next(); i++ {
			m.value(v.Index(i))
		}
	case first == '{' && kind == reflect.Struct:
		for m.Next() {
			m.value(jsonwalk.Field(v, m.Name()))
		}
	case first == '{' && kind == reflect.Map:
		elements := elementsByName(v)
		for m.Next() {
			m.value(elements[jsonwalk.Unquote(m.Name())])
		}
	case isInteger(m.Value()) && v.CanFloat():
		end := len(m.text) - len(m.Rest)
		m.marked = append(append(m.marked, m.text[m.copied:end]...), hiddenFraction...)
		m.copied = end
	}
}

// mayHoldFloat is false for the usual types that have no float. It saves the walk through their elements.
func mayHoldFloat(t reflect.Type) bool {
	if kind := t.Kind(); kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map {
		t = t.Elem()
	}
	return t.Kind() > reflect.Uintptr && t.Kind() != reflect.String
}

// hasMarshaler reports whether package json lets a method write v.
func hasMarshaler(v reflect.Value) bool {
	if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		v = v.Addr()
	}
	t := v.Type()
	return t.NumMethod() > 0 && (t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()))
}

// elementsByName returns the elements of a map by the names that package json writes for their keys.
func elementsByName(v reflect.Value) map[string]reflect.Value {
	elements := make(map[string]reflect.Value, v.Len())
	for key, element := range v.Seq2() {
		name, _ := NameOf(key) // Package json has written it.
		elements[name] = element
	}
	return elements
}

// NameOf returns the name that package json writes for the key of a map. ok is false if it takes no such key.
func NameOf(key reflect.Value) (name string, ok bool) {
	if key.Kind() == reflect.String || !key.IsValid() {
		return key.String(), key.IsValid()
	}
	own, isOwn := reflect.TypeAssert[encoding.TextMarshaler](key)
	switch {
	case key.Kind() == reflect.Pointer && key.IsNil():
		return "", true
	case isOwn:
		text, err := own.MarshalText()
		return string(text), err == nil
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10), true
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10), true
	}
	return "", false
}
