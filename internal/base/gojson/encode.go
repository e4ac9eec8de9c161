// Package gojson corrects package json where a value would mean something else in another language, or in an interface.
//
// A whole float is written as 10.0, so that it does not arrive as an integer, and a duration in ISO 8601. A duration or a
// time is also read in the forms that Python and JavaScript write. Data that package json would drop is an error.
package gojson

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
)

// fraction follows the digits of a whole float.
const fraction = ".0"

// Marshal is like [json.Marshal], with the corrections of this package. It is the counterpart of [Unmarshal], which
// puts each number into an interface as a float64. So such a float may have arrived as an integer, and gets no fraction.
func Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, explain(err, v)
	}
	m := marker{checks: true, checksText: bytes.Contains(text, []byte(`\ufffd`))}
	return m.correct(text, v)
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

// Correct returns text, which package json has written for v, with each duration in ISO 8601, and a fraction after
// each whole float. It writes each part anew that [IsMiswritten]. The output of a marshaler stays as it is.
func Correct(text []byte, v any) ([]byte, error) {
	m := marker{inInterfaces: true}
	return m.correct(text, v)
}

// A marker reads text beside the value that it stands for. marked is the result for the first copied bytes. After an
// error, path leads from the part that has it up to the whole value.
type marker struct {
	jsonwalk.Reader
	text, marked []byte
	copied       int
	path         []string

	inInterfaces bool // Whether it marks a float64 that an interface holds.
	checks       bool // Whether it refuses a value of which text lacks a part.
	checksText   bool // Whether package json may have replaced bytes that are not UTF-8.
}

func (m *marker) correct(text []byte, v any) ([]byte, error) {
	m.Rest, m.text = text, text
	if _, isText := v.(string); isText && !m.checksText { // It may be long.
		return text, nil
	}
	if err := m.value(reflect.ValueOf(v)); err != nil {
		slices.Reverse(m.path)
		return nil, fmt.Errorf("%.200s %w", cmp.Or(strings.TrimPrefix(strings.Join(m.path, ""), "."), "the value"), err)
	}
	if m.copied == 0 {
		return text, nil
	}
	return append(m.marked, text[m.copied:]...), nil
}

// replace writes with in place of size bytes of the text that end where rest begins.
func (m *marker) replace(size, rest int, with string) {
	end := len(m.text) - rest
	m.marked = append(append(m.marked, m.text[m.copied:end-size]...), with...)
	m.copied = end
}

// value reads the JSON of v. If v is the zero Value, it skips that.
func (m *marker) value(v reflect.Value) error {
	for v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer {
		if v.Kind() == reflect.Interface && !m.inInterfaces && v.Elem().Kind() == reflect.Float64 {
			m.Value()
			return nil
		}
		v = v.Elem()
	}
	switch kind, first := v.Kind(), m.Rest[0]; {
	case !v.IsValid(), !m.mayMatter(v.Type()):
		m.Value()
	case IsMiswritten(v):
		size := len(m.Value())
		return cmp.Or(m.rewrite(size, len(m.Rest), Writable(v)), m.checkPromoted(v))
	case hasMarshaler(v):
		m.Value()
		return m.checkPromoted(v)
	case first == '[' && (kind == reflect.Slice || kind == reflect.Array):
		return m.elements(v)
	case first == '{' && kind == reflect.Struct:
		return m.fields(v)
	case first == '{' && kind == reflect.Map:
		return m.entries(v)
	default:
		return m.leaf(v, m.Value())
	}
	return nil
}

func (m *marker) checkPromoted(v reflect.Value) error {
	if !m.checks {
		return nil
	}
	return CheckPromoted(v)
}

var errNotUTF8 = errors.New("has no form in JSON: the text is not UTF-8; use bytes, which become base64")

// leaf corrects text, which has just been read. A number that the option string has quoted stays as it is.
func (m *marker) leaf(v reflect.Value, text []byte) error {
	switch {
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return errNotUTF8
	case v.Type() == durationType && isInteger(text):
		m.replace(len(text), len(m.Rest), quotedDuration(v))
	case v.CanFloat() && isInteger(text):
		m.replace(0, len(m.Rest), fraction)
	}
	return nil
}

func quotedDuration(v reflect.Value) string {
	return `"` + FormatDuration(time.Duration(v.Int())) + `"`
}

func (m *marker) elements(v reflect.Value) error {
	for i := 0; m.Next(); i++ {
		if err := m.value(v.Index(i)); err != nil {
			m.path = append(m.path, fmt.Sprintf("[%d]", i))
			return err
		}
	}
	return nil
}

func (m *marker) fields(v reflect.Value) error {
	if m.checks {
		if err := checkFields(v); err != nil {
			return err
		}
	}
	for m.Next() {
		name := m.Name()
		if err := m.member(name, jsonwalk.Field(v, name)); err != nil {
			return err
		}
	}
	return nil
}

func (m *marker) entries(v reflect.Value) error {
	elements := make(map[string]reflect.Value, v.Len())
	miswritten := map[string]reflect.Value{}
	for key, element := range v.Seq2() {
		if err := m.checkKey(key); err != nil {
			return fmt.Errorf("has a key that %w", err)
		}
		name := nameOf(key)
		elements[name] = element
		if IsMiswrittenKey(key) {
			miswritten[name] = key
		}
	}
	for m.Next() {
		name := m.Name()
		text := jsonwalk.Unquote(name)
		if v.Type().Key() == durationType {
			n, _ := strconv.ParseInt(text, 10, 64) // Package json has written it.
			m.replace(len(name), len(":")+len(m.Rest), quotedDuration(reflect.ValueOf(n)))
		}
		if key, ok := miswritten[text]; ok {
			if err := m.rewriteKey(name, key); err != nil {
				return err
			}
		}
		if err := m.member(name, elements[text]); err != nil {
			return err
		}
	}
	return nil
}

func (m *marker) checkKey(key reflect.Value) error {
	switch {
	case m.checksText && key.Kind() == reflect.String && !utf8.ValidString(key.String()):
		return errNotUTF8
	case m.checks:
		return CheckKey(key)
	}
	return nil
}

func (m *marker) member(name []byte, v reflect.Value) error {
	err := m.value(v)
	if err != nil {
		m.path = append(m.path, "."+jsonwalk.Unquote(name))
	}
	return err
}

// mayMatter is false for the usual types that need neither a correction nor a check. It saves the walk through their
// elements.
func (m *marker) mayMatter(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Map:
		return !m.isSimple(t.Key()) || !m.isSimple(t.Elem())
	case reflect.Slice, reflect.Array:
		return !m.isSimple(t.Elem())
	}
	return !m.isSimple(t)
}

func (m *marker) isSimple(t reflect.Type) bool {
	if t.PkgPath() != "" && reflect.PointerTo(t).NumMethod() > 0 { // So has a duration.
		return false
	}
	if t.Kind() == reflect.String {
		return !m.checksText
	}
	return t.Kind() <= reflect.Uintptr
}

// hasMarshaler reports whether package json lets a method write v.
func hasMarshaler(v reflect.Value) bool {
	if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		v = v.Addr()
	}
	t := v.Type()
	return t.NumMethod() > 0 && (t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()))
}

// nameOf returns the name that package json has written for the key of a map.
func nameOf(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	own, isOwn := reflect.TypeAssert[encoding.TextMarshaler](key)
	switch {
	case key.Kind() == reflect.Pointer && key.IsNil():
		return ""
	case isOwn:
		text, _ := own.MarshalText() // It has just succeeded.
		return string(text)
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10)
	}
	return ""
}
