package viewer

import (
	"context"
	"reflect"
	"sync"
)

// Show returns document as v may see it: in all of its records, at any depth, the other fields are zero. It does not
// modify what document points to, because caches share that between viewers. Fields that JSON omits stay as they are.
func Show[T any](v Viewer, document T) T {
	v.redact(reflect.ValueOf(&document).Elem(), v.others)
	return document
}

// Filter returns document as the client of the request of ctx may see it. It is the filter of [openapi.New].
func Filter(ctx context.Context, document any) any { return Show(Of(ctx), document) }

// redact clears the fields in value that v may not see. allowed is the level of the record around value. It replaces
// pointers, slices and maps by copies before it changes what is in them.
func (v Viewer) redact(value reflect.Value, allowed level) {
	l := layoutOf(value.Type())
	if l.highest <= v.others || value.IsZero() {
		return
	}
	switch value.Kind() {
	case reflect.Struct:
		v.redactFields(value, l.fields, allowed)
	case reflect.Pointer:
		value.Set(v.redactedCopy(value.Elem(), allowed).Addr())
	case reflect.Interface:
		value.Set(v.redactedCopy(value.Elem(), allowed))
	case reflect.Slice:
		value.Set(reflect.AppendSlice(reflect.MakeSlice(value.Type(), 0, value.Len()), value))
		fallthrough
	case reflect.Array:
		for i := range value.Len() {
			v.redact(value.Index(i), allowed)
		}
	case reflect.Map:
		copied := reflect.MakeMap(value.Type())
		for entry := value.MapRange(); entry.Next(); {
			copied.SetMapIndex(entry.Key(), v.redactedCopy(entry.Value(), allowed))
		}
		value.Set(copied)
	}
}

// redactedCopy returns an addressable copy of value, without the fields that v may not see.
func (v Viewer) redactedCopy(value reflect.Value, allowed level) reflect.Value {
	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	v.redact(copied, allowed)
	return copied
}

// redactFields clears those fields of the struct value that v may not see, and descends into the others.
func (v Viewer) redactFields(value reflect.Value, fields []field, allowed level) {
	var record any
	if value.CanInterface() { // An embedded struct of an unexported type is no record, but may carry some.
		record = value.Addr().Interface()
	}
	if owner, ok := ownerOf(record); ok {
		allowed = v.levelFor(owner)
	}
	for _, f := range fields {
		isShown := f.level <= allowed
		if f.level == reasons {
			isShown = v.ReadsAll() || v.hasNoOwners || v.readsReason(record, f.name, allowed == content)
		}
		if isShown {
			v.redact(value.Field(f.index), v.levelWithin(record, f.name, allowed))
		} else {
			value.Field(f.index).SetZero()
		}
	}
}

// A layout says where a type has something to hide, so that long lists and large results cost little.
type layout struct {
	highest level   // Of all fields in the type, at any depth.
	fields  []field // Of a struct, those that are or contain more than status.
}

// A field is one that JSON encodes.
type field struct {
	index int
	name  string
	level level
}

// layouts maps each [reflect.Type] to its *layout. The types of the program bound its size.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	cached, _ := layouts.Load(t)
	if l, ok := cached.(*layout); ok {
		return l
	}
	l := &layout{highest: highestIn(t, map[reflect.Type]bool{})}
	for _, f := range fieldsOf(t) {
		if max(f.level, highestIn(t.Field(f.index).Type, map[reflect.Type]bool{})) > status {
			l.fields = append(l.fields, f)
		}
	}
	layouts.Store(t, l)
	return l
}

// highestIn returns the highest level of a field in t, at any depth. visited ends the search in a recursive type.
func highestIn(t reflect.Type, visited map[reflect.Type]bool) (highest level) {
	if visited[t] {
		return status
	}
	visited[t] = true
	switch t.Kind() {
	case reflect.Interface: // It may hold any record.
		return content
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return highestIn(t.Elem(), visited)
	}
	for _, f := range fieldsOf(t) {
		highest = max(highest, f.level, highestIn(t.Field(f.index).Type, visited))
	}
	return highest
}

// fieldsOf returns the fields of t that JSON encodes, or nil if t is no struct.
func fieldsOf(t reflect.Type) (fields []field) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		isVisible := f.IsExported() || f.Anonymous && f.Type.Kind() != reflect.Interface
		if isVisible && f.Tag.Get("json") != "-" {
			fields = append(fields, field{i, f.Name, levelOf(t, f.Name)})
		}
	}
	return fields
}
