package gojson

import (
	"reflect"
	"strings"
	"sync"
	"time"
)

const (
	// ownPackages begins the paths of the packages with Tandem's own messages. Their durations are options. If they pass on
	// an argument, their sender names its format.
	ownPackages = "github.com/tandem-actors/tandem/internal/"
	// maxSearch ends the search in a value with a cycle, which has no JSON.
	maxSearch = 10_000
)

var (
	durationType = reflect.TypeFor[time.Duration]()
	// mayHold maps a reflect.Type to whether its values can have a duration.
	mayHold sync.Map
)

// HasDuration reports whether package json writes a [time.Duration] for a part of v. What a marshaler writes is not one.
func HasDuration[T any](v T) bool {
	// The first check keeps the usual arguments off the heap.
	return mayHoldDuration(reflect.TypeFor[T]()) && hasDuration(reflect.ValueOf(v), maxSearch)
}

func hasDuration(v reflect.Value, levels int) bool {
	if !v.IsValid() || !mayHoldDuration(v.Type()) {
		return false
	}
	if v.Kind() != reflect.Interface && hasMarshaler(v) {
		return false
	}
	if levels--; levels < 0 || v.Type() == durationType {
		return true
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return hasDuration(v.Elem(), levels)
	case reflect.Struct:
		for i := range v.NumField() {
			if isWritten(v.Type().Field(i)) && hasDuration(v.Field(i), levels) {
				return true
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if hasDuration(entry.Key(), levels) || hasDuration(entry.Value(), levels) {
				return true
			}
		}
	default:
		for i := range v.Len() {
			if hasDuration(v.Index(i), levels) {
				return true
			}
		}
	}
	return false
}

func mayHoldDuration(t reflect.Type) bool {
	if known, ok := mayHold.Load(t); ok {
		return known.(bool)
	}
	holds := searchType(t, map[reflect.Type]bool{})
	mayHold.Store(t, holds)
	return holds
}

// searchType is mayHoldDuration without a cache. The types in seen have been searched.
func searchType(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || strings.HasPrefix(t.PkgPath(), ownPackages) {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Map:
		return searchType(t.Key(), seen) || searchType(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return searchType(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if isWritten(field) && searchType(field.Type, seen) {
				return true
			}
		}
	}
	return t == durationType || t.Kind() == reflect.Interface
}

func isWritten(field reflect.StructField) bool {
	return (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
}
