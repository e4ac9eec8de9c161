package value

import (
	"reflect"
	"sync"
)

// A Finder finds the parts of values that have type T. The zero Finder is ready for use, also
// concurrently.
type Finder[T any] struct {
	holds sync.Map // Maps a reflect.Type to whether it can contain a T.
}

// Each calls do for each T in the value that into points to. It does not look into interfaces, because decoded
// values have no named types there.
func (f *Finder[T]) Each(into any, do func(*T)) {
	if v := reflect.ValueOf(into).Elem(); f.has(v.Type()) {
		f.walk(v, do)
	}
}

// has reports whether a value of type t can contain a T.
func (f *Finder[T]) has(t reflect.Type) bool {
	if known, ok := f.holds.Load(t); ok {
		return known.(bool)
	}
	has := f.search(t, map[reflect.Type]bool{})
	f.holds.Store(t, has)
	return has
}

// search reports whether a value of type t can contain a T, without a cache. Types in seen have been searched.
func (f *Finder[T]) search(t reflect.Type, seen map[reflect.Type]bool) bool {
	if t == reflect.TypeFor[T]() {
		return true
	}
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Map, reflect.Pointer, reflect.Slice, reflect.Array:
		return f.search(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if (field.IsExported() || field.Anonymous) && f.search(field.Type, seen) {
				return true
			}
		}
	}
	return false
}

// walk calls do for each T in v, which must be settable or a struct.
func (f *Finder[T]) walk(v reflect.Value, do func(*T)) {
	if !f.has(v.Type()) {
		return
	}
	if v.CanSet() {
		if part, ok := reflect.TypeAssert[*T](v.Addr()); ok {
			do(part)
			return
		}
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			f.walk(v.Elem(), do)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			f.walk(v.Index(i), do)
		}
	case reflect.Map: // Map elements are not addressable.
		eachEntry(v, func(part reflect.Value) { f.walk(part, do) })
	case reflect.Struct:
		for sf, field := range v.Fields() {
			// An unexported embedded struct may have fields that can be set.
			if field.CanSet() || sf.Anonymous && indirect(sf.Type).Kind() == reflect.Struct {
				f.walk(field, do)
			}
		}
	}
}
