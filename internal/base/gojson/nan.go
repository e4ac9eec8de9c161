package gojson

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
)

// AdviceForNaN says what to do about NaN or an infinity.
const AdviceForNaN = "send null or a string instead"

// explain names the field of v with the NaN or the infinity that package json has refused. It returns other errors as
// they are.
func explain(err error, v any) error {
	if bad, ok := errors.AsType[*json.UnsupportedValueError](err); !ok || !bad.Value.CanFloat() {
		return err
	}
	f := finder{steps: 1 << 20}
	path, _ := f.find(reflect.ValueOf(v), 100)
	return fmt.Errorf("%s has no form in JSON: %w; %s", cmp.Or(strings.TrimPrefix(path, "."), "the value"), err, AdviceForNaN)
}

// A finder searches a value for NaN or an infinity. The value may contain itself, so the search ends after some steps.
type finder struct{ steps int }

func (f *finder) find(v reflect.Value, levels int) (path string, ok bool) {
	if f.steps--; f.steps < 0 || levels < 0 {
		return "", false
	}
	if !v.IsValid() || hasMarshaler(v) {
		return "", false
	}
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return "", math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)
	case reflect.Pointer, reflect.Interface:
		return f.find(v.Elem(), levels-1)
	case reflect.Slice, reflect.Array, reflect.Map:
		for key, part := range v.Seq2() {
			if path, ok := f.find(part, levels-1); ok {
				return fmt.Sprintf("[%.60s]%s", fmt.Sprint(key), path), true
			}
		}
	case reflect.Struct:
		for field, part := range v.Fields() {
			if !field.IsExported() && !field.Anonymous || field.Tag.Get("json") == "-" {
				continue
			}
			if path, ok := f.find(part, levels-1); ok {
				return "." + field.Name + path, true
			}
		}
	default:
	}
	return "", false
}
