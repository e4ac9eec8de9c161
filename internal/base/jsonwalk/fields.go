package jsonwalk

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

// MemberType returns the type of what a map or struct has under a quoted name, or nil.
func MemberType(t reflect.Type, quoted []byte) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	if f := fieldNamed(t, Unquote(quoted)); f != nil {
		return f.typ
	}
	return nil
}

// Field returns the field of the struct v that has a quoted name, or the zero Value.
func Field(v reflect.Value, quoted []byte) reflect.Value {
	f := fieldNamed(v.Type(), Unquote(quoted))
	if f == nil {
		return reflect.Value{}
	}
	part, _ := v.FieldByIndexErr(f.index) // Behind a nil pointer, there is no field.
	return part
}

// Unquote returns the content of a valid JSON string.
func Unquote(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // The text is valid.
	return text
}

// fieldNamed returns the field of the struct t that gets a member with that name, or nil.
func fieldNamed(t reflect.Type, name string) *field {
	fields := fieldsOf(t)
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == name })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.name, name) })
	}
	if i < 0 {
		return nil
	}
	return &fields[i]
}

// unwritten caches [Unwritten]. The types of the program bound its size.
var unwritten sync.Map

// Unwritten returns the indexes of the fields that package json leaves out of the struct t, although no tag says so: those
// whose name another field takes, and embedded structs of exported types that have only unexported fields.
func Unwritten(t reflect.Type) (indexes [][]int) {
	if known, ok := unwritten.Load(t); ok {
		return known.([][]int)
	}
	fields := fieldsOf(t)
	for i, f := range fields {
		wins := func(g field) bool { return g.name == f.name && g.rank <= f.rank }
		if slices.ContainsFunc(fields[:i], wins) || slices.ContainsFunc(fields[i+1:], wins) {
			indexes = append(indexes, f.index)
		}
	}
	for _, f := range reflect.VisibleFields(t) {
		// Such a field is written, lies within one that is, or has one within it.
		isRelated := func(g field) bool {
			size := min(len(f.Index), len(g.index))
			return slices.Equal(f.Index[:size], g.index[:size])
		}
		isStruct := f.Anonymous && f.IsExported() && Indirect(f.Type).Kind() == reflect.Struct
		if isStruct && !isSkipped(t, f.Index) && !slices.ContainsFunc(fields, isRelated) {
			indexes = append(indexes, f.Index)
		}
	}
	unwritten.Store(t, indexes)
	return indexes
}

// isSkipped reports whether a tag leaves out the field of t at index, or one that contains it.
func isSkipped(t reflect.Type, index []int) bool {
	for i := range index {
		if t.FieldByIndex(index[:i+1]).Tag.Get("json") == "-" {
			return true
		}
	}
	return false
}

// A field is one that package json may set.
type field struct {
	name  string
	typ   reflect.Type
	index []int
	rank  int // Of several fields with one name, the lowest gets the member.
}

// knownFields caches [fieldsOf]. The types of the program bound its size.
var knownFields sync.Map

// fieldsOf returns the fields of the struct t and of its embedded structs, by rank. As in package json, the less deeply
// embedded field comes first, and then the one that a tag names.
func fieldsOf(t reflect.Type) []field {
	if known, ok := knownFields.Load(t); ok {
		return known.([]field)
	}
	fields := appendFields(nil, t, nil, nil)
	slices.SortStableFunc(fields, func(a, b field) int { return cmp.Compare(a.rank, b.rank) })
	knownFields.Store(t, fields)
	return fields
}

// appendFields appends the fields of the struct t, which is embedded in the structs outer at that index.
func appendFields(fields []field, t reflect.Type, outer []reflect.Type, at []int) []field {
	if slices.Contains(outer, t) {
		return fields
	}
	outer = append(slices.Clip(outer), t)
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		embedsStruct := f.Anonymous && Indirect(f.Type).Kind() == reflect.Struct
		if tag == "-" || !f.IsExported() && !embedsStruct {
			continue
		}
		name, _, _ := strings.Cut(tag, ",")
		index := slices.Concat(at, f.Index)
		switch {
		case isValidName(name):
			fields = append(fields, field{name, f.Type, index, 2 * len(outer)})
		case embedsStruct:
			fields = appendFields(fields, Indirect(f.Type), outer, index)
		default:
			fields = append(fields, field{f.Name, f.Type, index, 2*len(outer) + 1})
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

// Indirect returns the type at the end of the pointers of t. It stops at a pointer with a name, which may point to itself.
func Indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	return t
}
