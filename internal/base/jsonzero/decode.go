package jsonzero

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"

	"github.com/tandem-actors/tandem/internal/base/jsonwalk"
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
	r, ok := jsonwalk.NewReader(text)
	if !ok {
		return err
	}
	v := reflect.ValueOf(into).Elem()
	p := pruner{Reader: r, kept: make([]byte, 0, len(r.Rest))}
	p.copy(v.Type())
	if len(p.kept) == len(r.Rest) {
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
	jsonwalk.Reader
	kept []byte
}

// copy copies the next value, which is for the type t.
func (p *pruner) copy(t reflect.Type) {
	t = jsonwalk.Indirect(t)
	kind, first := t.Kind(), p.Rest[0]
	isList := first == '[' && (kind == reflect.Slice || kind == reflect.Array)
	isObject := first == '{' && (kind == reflect.Map || kind == reflect.Struct)
	if !isList && !isObject || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		p.kept = append(p.kept, p.Value()...)
		return
	}
	p.kept = append(p.kept, first)
	for p.Next() {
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
	name := p.Name()
	member := jsonwalk.MemberType(t, name)
	if ahead := p.Reader; member == nil && isZero(&ahead) {
		p.Reader = ahead
		return false
	}
	p.kept = append(append(p.kept, name...), ':')
	p.copy(cmp.Or(member, reflect.TypeFor[any]()))
	return true
}
