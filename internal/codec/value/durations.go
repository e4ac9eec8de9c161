package value

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
)

// FormatOf returns the format of the argument v, which says which of its integers are durations; see package tagged.
// It must have been possible to encode v.
func FormatOf[T any](v T) string {
	if !gojson.HasDuration(v) {
		return tagged.FormatGo
	}
	return formatWithDurations(v)
}

func formatWithDurations(v any) string {
	s := durationSearch{places: map[tagged.Place]bool{}}
	s.value(reflect.ValueOf(v), planOf(reflect.TypeOf(v)), place{}, MaxDepth)
	if !s.hasOthers {
		return tagged.FormatGoDurations
	}
	return tagged.DurationsAt(slices.Sorted(maps.Keys(s.places)))
}

// A place is where a part of an argument is. general stands for all parts that must have the same type, which keeps the
// format of a long list short.
type place struct{ exact, general tagged.Place }

func (at place) field(name string) place { return place{at.exact.Below(name), at.general.Below(name)} }
func (at place) item(name string) place  { return place{at.exact.Below(name), at.general.Items()} }

// A durationSearch finds the durations in the JSON of a value.
type durationSearch struct {
	places    map[tagged.Place]bool
	hasOthers bool // Another part may be an integer.
}

func (s *durationSearch) value(v reflect.Value, p *plan, at place, levels int) {
	if levels < 0 || p.typ == reflect.TypeFor[time.Time]() {
		return
	}
	switch kind := v.Kind(); {
	case p.typ == reflect.TypeFor[time.Duration]():
		s.places[at.general] = true
	case v.CanInt(), v.CanUint(), p.typ == numberType, kind != reflect.Interface && writesItself(v, p):
		s.hasOthers = true
	case kind == reflect.Interface && !v.IsNil():
		s.value(v.Elem(), planOf(v.Elem().Type()), place{at.exact, at.exact}, levels-1)
	case kind == reflect.Pointer && !v.IsNil():
		s.value(v.Elem(), p.elem, at, levels-1)
	case (kind == reflect.Slice || kind == reflect.Array) && p.base == nil:
		for i := range v.Len() {
			s.value(v.Index(i), p.elem, at.item(strconv.Itoa(i)), levels-1)
		}
	case kind == reflect.Map:
		for key, elem := range v.Seq2() {
			s.value(key, p.key, place{at.exact.Keys(), at.general.Keys()}, levels-1)
			s.value(elem, p.elem, at.item(keyName(key)), levels-1)
		}
	case kind == reflect.Struct:
		for i := range p.fields {
			s.field(v, &p.fields[i], at, levels-1)
		}
	}
}

func (s *durationSearch) field(v reflect.Value, f *field, at place, levels int) {
	part, ok := read(v, f.index)
	switch {
	case ok && f.extra == noExtra:
		s.value(part, f.plan, at.field(f.name), levels)
	case ok && f.extra == embedded:
		s.value(part, f.plan, at.field(indirect(f.typ).Name()), levels)
	}
}

// writesItself reports whether a method of v writes its JSON.
func writesItself(v reflect.Value, p *plan) bool {
	hasMethod := p.typ.Implements(reflect.TypeFor[json.Marshaler]()) || p.typ.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	return p.writes&textual != 0 && (v.CanAddr() || hasMethod)
}

// keyName returns the name that the key of a map has in JSON.
func keyName(key reflect.Value) string {
	if key.Kind() == reflect.Interface {
		key = key.Elem()
	}
	if name, ok := gojson.NameOf(key); ok {
		return name
	}
	return fmt.Sprint(key)
}
