package gojson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
)

// Go promotes the methods of an embedded field to its struct, and package json then writes or reads that field alone.
// Package reflect does not say whether a method is promoted, so this file tries what the method does.
//
// The texts of its errors continue a sentence that begins with the name of the value.

// AdviceForEmbedded says what to do about a struct that loses data because of an embedded field.
const AdviceForEmbedded = "give the embedded field a name"

// A method is a pair with which a type writes and reads itself. The functions take a pointer.
type method struct {
	name   string
	writer reflect.Type
	write  func(v any) ([]byte, error)
	read   func(v any, data []byte) bool
}

var (
	byJSON = method{
		"MarshalJSON", reflect.TypeFor[json.Marshaler](),
		func(v any) ([]byte, error) { return v.(json.Marshaler).MarshalJSON() },
		func(v any, data []byte) bool { return json.Unmarshal(data, v) == nil },
	}
	byText = method{
		"MarshalText", reflect.TypeFor[encoding.TextMarshaler](),
		func(v any) ([]byte, error) { return v.(encoding.TextMarshaler).MarshalText() },
		func(v any, data []byte) bool {
			own, ok := v.(encoding.TextUnmarshaler)
			return ok && own.UnmarshalText(data) == nil
		},
	}
)

// CheckPromoted refuses a value that a method writes, if that is the method of an embedded field and misses a field that
// is set.
func CheckPromoted(v reflect.Value) error {
	if v.Kind() != reflect.Struct || !hasEmbedded(v.Type()) {
		return nil
	}
	if reflect.PointerTo(v.Type()).Implements(byJSON.writer) {
		return byJSON.check(v, maxEmbedding)
	}
	return byText.check(v, maxEmbedding)
}

// CheckKey is [CheckPromoted] for the key of a map.
func CheckKey(key reflect.Value) error {
	if key.Kind() != reflect.Struct || !key.Type().Implements(byText.writer) {
		return nil
	}
	return byText.check(key, maxEmbedding)
}

func hasEmbedded(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.Anonymous {
			return true
		}
	}
	return false
}

// maxEmbedding ends the search in a struct that embeds a pointer to itself.
const maxEmbedding = 16

func (m method) check(v reflect.Value, levels int) error {
	if v.Kind() != reflect.Struct || !hasEmbedded(v.Type()) || !v.CanInterface() {
		return nil
	}
	if !v.CanAddr() {
		copied := reflect.New(v.Type()).Elem()
		copied.Set(v)
		v = copied
	}
	for f := range v.Type().Fields() {
		if !f.Anonymous || !f.Type.Implements(m.writer) && !reflect.PointerTo(f.Type).Implements(m.writer) {
			continue
		}
		inner := exposed(v.Field(f.Index[0]))
		others := setBeside(v, f)
		var deeper error
		if levels > 0 {
			deeper = m.check(reflect.Indirect(inner), levels-1)
		}
		if len(others) == 0 && deeper == nil {
			continue
		}
		alone := reflect.New(v.Type()).Elem()
		exposed(alone.Field(f.Index[0])).Set(inner)
		text := m.output(v)
		if !bytes.Equal(text, m.output(inner)) || !bytes.Equal(text, m.output(alone)) {
			continue
		}
		if deeper != nil {
			return deeper
		}
		arrived := m.input(v.Type(), text) // A method of the struct itself may compute the other fields.
		if i := slices.IndexFunc(others, func(g reflect.StructField) bool { return arrived.Field(g.Index[0]).IsZero() }); i >= 0 {
			const why = "would lose its field %s in JSON, because it has the method %s of the embedded %v: %s"
			return fmt.Errorf(why, others[i].Name, m.name, f.Type, AdviceForEmbedded)
		}
	}
	return nil
}

// setBeside returns the fields of the struct v that have data, other than embedded. Unexported ones count as a cache if
// there are exported ones in embedded.
func setBeside(v reflect.Value, embedded reflect.StructField) (set []reflect.StructField) {
	t := jsonwalk.Indirect(embedded.Type)
	mayHaveCache := t.Kind() == reflect.Struct && !isOpaque(t)
	for f, part := range v.Fields() {
		isCache := mayHaveCache && !f.IsExported() && !f.Anonymous
		isOther := f.Name != embedded.Name && !isCache
		if isOther && !isSkipped(f) && !part.IsZero() {
			set = append(set, f)
		}
	}
	return set
}

// isSkipped reports whether f is not meant to be sent.
func isSkipped(f reflect.StructField) bool {
	return f.Tag.Get("json") == "-" || f.Tag.Get("cbor") == "-" || isLock(f.Type)
}

func isLock(t reflect.Type) bool {
	t = jsonwalk.Indirect(t)
	return t.PkgPath() == "sync" && t.Name() != "Map"
}

// isOpaque reports whether the struct t has neither exported nor embedded fields.
func isOpaque(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.IsExported() || f.Anonymous {
			return false
		}
	}
	return true
}

// exposed returns the addressable field f with full access, which package reflect denies if its type is unexported.
func exposed(f reflect.Value) reflect.Value {
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// output returns what m writes for the addressable v, or nil if it fails. A method of a nil pointer may panic.
func (m method) output(v reflect.Value) (text []byte) {
	defer func() { _ = recover() }()
	if v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		v = v.Addr()
	}
	text, _ = m.write(v.Interface()) // Package json reports the error.
	return text
}

// input returns the value of type t that m reads from text, or the zero value if it fails.
func (m method) input(t reflect.Type, text []byte) (arrived reflect.Value) {
	defer func() { _ = recover() }()
	arrived = reflect.Zero(t)
	if into := reflect.New(t); m.read(into.Interface(), bytes.Clone(text)) {
		arrived = into.Elem()
	}
	return arrived
}

// checkFields refuses a struct that is written by its fields, if one that is set has no place in the JSON.
func checkFields(v reflect.Value) error {
	t := v.Type()
	if isOpaque(t) && !isLock(t) && !v.IsZero() {
		return fmt.Errorf(`is a %v, which has its data in unexported fields: use a pointer if that has MarshalJSON, or tag the field with json:"-"`, t)
	}
	for _, index := range jsonwalk.Unwritten(t) {
		f := t.FieldByIndex(index)
		if part, err := v.FieldByIndexErr(index); err == nil && !isSkipped(f) && hasData(part) {
			return fmt.Errorf("would lose its field %s in JSON, which has no name of its own there: %s", f.Name, AdviceForEmbedded)
		}
	}
	return nil
}

// hasData reports whether v is neither zero nor a pointer to a zero struct.
func hasData(v reflect.Value) bool {
	if v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		v = v.Elem()
	}
	return !v.IsZero()
}

// checkRead refuses an object for a struct that has the UnmarshalJSON of an embedded field, if that drops a member.
func checkRead(text []byte, t reflect.Type) error {
	embedded, ok := embeddedUnmarshaler(t)
	if !ok || text[0] != '{' {
		return nil
	}
	arrived := readByMethod(text, t)
	for r := (jsonwalk.Reader{Rest: text}); arrived.IsValid() && r.Next(); {
		name := r.Name()
		member, part := r.Value(), jsonwalk.Field(arrived, name)
		isItsOwn := embedded.Kind() == reflect.Struct && jsonwalk.MemberType(embedded, name) != nil
		if isItsOwn || !part.IsValid() || !part.IsZero() {
			continue
		}
		if sent := reflect.New(part.Type()); Unmarshal(member, sent.Interface()) == nil && !sent.Elem().IsZero() {
			return fmt.Errorf("would lose its field %.60s, because it has the method UnmarshalJSON of the embedded %v: %s", name, embedded, AdviceForEmbedded)
		}
	}
	return nil
}

// readByMethod returns the value of type t that package json reads from text, or the zero Value if it fails.
func readByMethod(text []byte, t reflect.Type) reflect.Value {
	into := reflect.New(t)
	if json.Unmarshal(text, into.Interface()) != nil {
		return reflect.Value{}
	}
	return into.Elem()
}

// embeddedUnmarshaler returns the type of the embedded field from which t may have its UnmarshalJSON.
func embeddedUnmarshaler(t reflect.Type) (embedded reflect.Type, ok bool) {
	if t.Kind() != reflect.Struct || !hasUnmarshaler(t) {
		return nil, false
	}
	for _, f := range reflect.VisibleFields(t) { // A deeper field follows the one that embeds it.
		if inner := jsonwalk.Indirect(f.Type); f.Anonymous && hasUnmarshaler(inner) {
			embedded = inner
		}
	}
	return embedded, embedded != nil
}

// needReadCheck caches [needsReadCheck]. The types of the program bound its size.
var needReadCheck sync.Map

// needsReadCheck reports whether [checkRead] may refuse a part of a value of type t.
func needsReadCheck(t reflect.Type) bool {
	if known, ok := needReadCheck.Load(t); ok {
		return known.(bool)
	}
	needs := searchUnmarshalers(t, map[reflect.Type]bool{})
	needReadCheck.Store(t, needs)
	return needs
}

func searchUnmarshalers(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return searchUnmarshalers(t.Elem(), seen)
	case reflect.Struct:
		if _, ok := embeddedUnmarshaler(t); ok && t.NumField() > 1 {
			return true
		}
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && searchUnmarshalers(f.Type, seen) {
				return true
			}
		}
	}
	return false
}
