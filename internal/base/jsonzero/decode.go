package jsonzero

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Decode decodes text into the zero value that into points to, and refuses an unknown member unless that is zero. With
// useNumber, an interface gets a [json.Number] for a number.
//
// Only a text that fails is searched for such members, and decoded again without them. So the usual text costs nothing
// more, and package json decides about all that remains.
func Decode(text []byte, into any, useNumber bool) error {
	err := decodeStrictly(text, into, useNumber)
	if err == nil {
		return nil
	}
	r, ok := newReader(text)
	if !ok {
		return err
	}
	v := reflect.ValueOf(into).Elem()
	p := pruner{reader: r, kept: make([]byte, 0, len(r.rest))}
	p.copy(v.Type())
	if len(p.kept) == len(r.rest) {
		return err
	}
	v.SetZero() // The failed attempt has set some parts.
	return decodeStrictly(p.kept, into, useNumber)
}

func decodeStrictly(text []byte, into any, useNumber bool) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if useNumber {
		d.UseNumber()
	}
	return d.Decode(into)
}

// A pruner copies JSON without the unknown members that are zero. Its time is linear in the size of the text.
type pruner struct {
	reader
	kept []byte
}

// copy copies the next value, which is for the type t.
func (p *pruner) copy(t reflect.Type) {
	t = indirect(t)
	kind, first := t.Kind(), p.rest[0]
	isList := first == '[' && (kind == reflect.Slice || kind == reflect.Array)
	isObject := first == '{' && (kind == reflect.Map || kind == reflect.Struct)
	if !isList && !isObject || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		p.kept = append(p.kept, p.value()...)
		return
	}
	p.kept = append(p.kept, first)
	for p.next() {
		if isList {
			p.copy(t.Elem())
		} else if !p.copyMember(t) {
			continue
		}
		p.kept = append(p.kept, ',')
	}
	p.kept = bytes.TrimSuffix(p.kept, []byte(","))
	if isList {
		p.kept = append(p.kept, ']')
	} else {
		p.kept = append(p.kept, '}')
	}
}

// copyMember copies the next member of an object for the map or struct t, unless it is unknown and zero.
func (p *pruner) copyMember(t reflect.Type) (isKept bool) {
	name := p.name()
	member := memberType(t, name)
	if ahead := p.reader; member == nil && ahead.zero() {
		p.reader = ahead
		return false
	}
	p.kept = append(append(p.kept, name...), ':')
	p.copy(cmp.Or(member, reflect.TypeFor[any]()))
	return true
}

// memberType returns the type of what a map or struct has under a quoted name, or nil.
func memberType(t reflect.Type, quoted []byte) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	var name string
	_ = json.Unmarshal(quoted, &name) // The text is valid.
	fields := fieldsOf(t)
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == name })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.name, name) })
	}
	if i < 0 {
		return nil
	}
	return fields[i].typ
}

// A field is one that package json may set.
type field struct {
	name string
	typ  reflect.Type
	rank int // Of several fields with one name, the lowest gets the member.
}

// knownFields caches [fieldsOf]. The types of the program bound its size.
var knownFields sync.Map

// fieldsOf returns the fields of the struct t and of its embedded structs, by rank. As in package json, the less deeply
// embedded field comes first, and then the one that a tag names.
func fieldsOf(t reflect.Type) []field {
	if known, ok := knownFields.Load(t); ok {
		return known.([]field)
	}
	fields := appendFields(nil, t, nil)
	slices.SortStableFunc(fields, func(a, b field) int { return cmp.Compare(a.rank, b.rank) })
	knownFields.Store(t, fields)
	return fields
}

// appendFields appends the fields of the struct t, which is embedded in the structs outer.
func appendFields(fields []field, t reflect.Type, outer []reflect.Type) []field {
	if slices.Contains(outer, t) {
		return fields
	}
	outer = append(slices.Clip(outer), t)
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		embedsStruct := f.Anonymous && indirect(f.Type).Kind() == reflect.Struct
		if tag == "-" || !f.IsExported() && !embedsStruct {
			continue
		}
		name, _, _ := strings.Cut(tag, ",")
		switch {
		case isValidName(name):
			fields = append(fields, field{name, f.Type, 2 * len(outer)})
		case embedsStruct:
			fields = appendFields(fields, indirect(f.Type), outer)
		default:
			fields = append(fields, field{f.Name, f.Type, 2*len(outer) + 1})
		}
	}
	return fields
}

// isValidName reports whether package json uses that name of a tag.
func isValidName(name string) bool {
	isReserved := func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", c)
	}
	return name != "" && !strings.ContainsFunc(name, isReserved)
}

// indirect returns the type at the end of the pointers of t. It stops at a pointer with a name, which may point to itself.
func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	return t
}
