package gojson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
)

// Unmarshal is [DecodeExactly] with [json.Unmarshal].
func Unmarshal(text []byte, into any) error { return DecodeExactly(text, into, json.Unmarshal) }

// DecodeExactly is [Decode] for a decode that puts each number into an interface as a float64. It refuses an integer
// that a float would round.
func DecodeExactly(text []byte, into any, decode func(text []byte, into any) error) error {
	if err := Decode(text, into, decode); err != nil || !hasLongInteger(text) {
		return err
	}
	return Check(text, reflect.TypeOf(into), checkInteger)
}

// Check calls check for each part of text that has no parts itself, with the type that it has in t. It returns the first
// error after the name of that part, so the text of the error must continue such a sentence.
func Check(text []byte, t reflect.Type, check func(part []byte, t reflect.Type) error) error {
	w := rewriter{change: func(part []byte, t reflect.Type) ([]byte, error) { return part, check(part, t) }}
	_, err := w.rewrite(text, t)
	return err
}

// Decode decodes text into the zero value that into points to. Beside what decode accepts, it accepts a duration in
// ISO 8601, more forms of a time, and a whole float for an integer. It refuses a member that an embedded field would make
// the struct drop.
//
// Only a text that fails is searched for these, and decoded again. So the usual text costs nothing more.
func Decode(text []byte, into any, decode func(text []byte, into any) error) error {
	failure := decode(text, into)
	v := reflect.ValueOf(into)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return failure
	}
	if failure != nil {
		adapted, err := (&rewriter{change: adapt}).rewrite(text, v.Type())
		if adapted == nil {
			return cmp.Or(err, failure)
		}
		v.Elem().SetZero() // The failed attempt has set some parts.
		text, failure = adapted, decode(adapted, into)
	}
	if failure != nil || !needsReadCheck(v.Type()) {
		return failure
	}
	return Check(text, v.Type(), checkRead)
}

// adapt is the [change] that gives a value the form in which package json reads it.
func adapt(text []byte, t reflect.Type) ([]byte, error) {
	switch kind := t.Kind(); {
	case string(text) == "null":
		return text, nil
	case t == durationType:
		return adaptDuration(text)
	case t == reflect.TypeFor[time.Time]():
		return adaptTime(text)
	case t == reflect.TypeFor[big.Int](), reflect.Int <= kind && kind <= reflect.Uintptr && !hasUnmarshaler(t):
		// Package json writes a whole float as an integer, so programs expect that it fits one.
		digits, isWhole := bytes.CutSuffix(text, []byte(fraction))
		if f, err := strconv.ParseFloat(string(text), 64); isWhole && err == nil && strconv.FormatFloat(f, 'f', 0, 64) == string(digits) {
			return digits, nil
		}
	case hasUnmarshaler(t):
		return adaptOwn(text, t), nil
	}
	return text, nil
}

// floatWidths has the bits of the float that a number becomes.
var floatWidths = [reflect.UnsafePointer + 1]int{reflect.Interface: 64, reflect.Float64: 64, reflect.Float32: 32}

// checkInteger refuses an integer that would be rounded.
func checkInteger(text []byte, t reflect.Type) error {
	width := floatWidths[t.Kind()]
	isForFloat := width != 0 && text[0] != '"'
	if isForFloat && IsRounded(string(text), width) && !hasUnmarshaler(t) {
		return fmt.Errorf("is the integer %.40s, which a float%d would round: declare an int64, a big.Int or a json.Number", text, width)
	}
	return nil
}

// hasLongInteger reports whether text may have an integer that a float32 cannot hold.
func hasLongInteger(text []byte) bool {
	start := 0
	for i, c := range text {
		if c-'0' > 9 {
			start = i + 1
		} else if i+1-start == len("16777217") && mayBeginNumber(text[:start]) {
			return true
		}
	}
	return false
}

// mayBeginNumber reports whether the digits of a number may follow before.
func mayBeginNumber(before []byte) bool {
	return len(before) == 0 || strings.IndexByte("[,:- \t\r\n", before[len(before)-1]) >= 0
}

// IsRounded reports whether a JSON number is an integer that a float with that many bits does not hold. Below 10^21, Go
// and JavaScript print a large float as its shortest digits followed by zeros, so these stand for that float, too.
func IsRounded(number string, width int) bool {
	if width == 32 { // A whole float64 may not fit, either.
		number = strings.TrimSuffix(number, fraction)
	}
	if strings.ContainsAny(number, ".eE") {
		return false
	}
	f, err := strconv.ParseFloat(number, width)
	if err != nil || number == strconv.FormatFloat(f, 'f', 0, 64) {
		return false
	}
	return max(f, -f) >= 1e21 || number != strconv.FormatFloat(f, 'f', -1, width) && number != strconv.FormatFloat(f, 'f', -1, 64)
}

func hasUnmarshaler(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

// A change returns what takes the place of a value for the type t. The text of its error continues a sentence that
// begins with the name of the value.
type change func(text []byte, t reflect.Type) ([]byte, error)

// rewrite applies the change to each part of text, which is for the type t. It returns nil if nothing changes, or text is no JSON.
func (w *rewriter) rewrite(text []byte, t reflect.Type) ([]byte, error) {
	r, ok := jsonwalk.NewReader(text)
	if !ok {
		return nil, nil
	}
	w.Reader, w.out = r, make([]byte, 0, len(r.Rest))
	if err := w.copy(t); err != nil {
		var path strings.Builder
		for i := range w.path {
			path.WriteString(w.path[len(w.path)-1-i])
		}
		return nil, fmt.Errorf("%.200s %w", cmp.Or(strings.TrimPrefix(path.String(), "."), "the value"), err)
	}
	if bytes.Equal(w.out, r.Rest) {
		return nil, nil
	}
	return w.out, nil
}

// A rewriter copies JSON to out. After an error, path leads from the part that has it up to the whole value.
type rewriter struct {
	jsonwalk.Reader
	change change
	out    []byte
	path   []string

	entersAll bool // Whether it also looks at the parts of a type that has an UnmarshalJSON.
}

// copy copies the next value, which is for the type t. If t is nil, nothing reads that value.
func (w *rewriter) copy(t reflect.Type) error {
	if t == nil {
		w.out = append(w.out, w.Value()...)
		return nil
	}
	t = jsonwalk.Indirect(t)
	kind, first := t.Kind(), w.Rest[0]
	takesList := kind == reflect.Slice || kind == reflect.Array || kind == reflect.Interface
	takesObject := kind == reflect.Map || kind == reflect.Struct || kind == reflect.Interface
	isList, isObject := first == '[' && takesList, first == '{' && takesObject
	hasParts := isList || isObject
	if !hasParts || !w.entersAll && hasUnmarshaler(t) {
		text, err := w.change(w.Value(), t)
		w.out = append(w.out, text...)
		return err
	}
	w.out = append(w.out, first)
	for i := 0; w.Next(); i++ {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if err := w.copyPart(t, isList, i); err != nil {
			return err
		}
	}
	if isList {
		w.out = append(w.out, ']')
	} else {
		w.out = append(w.out, '}')
	}
	return nil
}

// copyPart copies the element of a list that has the index i, or the next member of an object.
func (w *rewriter) copyPart(t reflect.Type, isList bool, i int) (err error) {
	part := t // The parts of an interface are interfaces.
	if isList {
		if t.Kind() != reflect.Interface {
			part = t.Elem()
		}
		if err = w.copy(part); err != nil {
			w.path = append(w.path, fmt.Sprintf("[%d]", i))
		}
		return err
	}
	name := w.Name()
	if t.Kind() != reflect.Interface {
		part = jsonwalk.MemberType(t, name)
	}
	if err = w.copyName(t, name); err == nil {
		err = w.copy(part)
	}
	if err != nil {
		w.path = append(w.path, "."+jsonwalk.Unquote(name))
	}
	return err
}

// copyName copies the name of a member of an object for t, and its colon. The key of a map may be a duration or a time.
func (w *rewriter) copyName(t reflect.Type, name []byte) (err error) {
	if t.Kind() == reflect.Map {
		if name, err = w.change(name, t.Key()); err != nil {
			return err
		}
		if name[0] != '"' {
			name = strconv.AppendQuote(nil, string(name))
		}
	}
	w.out = append(append(w.out, name...), ':')
	return nil
}
