package value

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/gojson"
)

// Package encoding/json converts between Go values and JSON. Only types with the trait cborForm are converted
// through CBOR, and even there encoding/json handles every part that has JSON or text methods.

// marshalJSON returns v as JSON.
func marshalJSON(v any) (text JSON, err error) {
	var s scanner
	if err := s.held(v, MaxDepth); err != nil {
		return nil, err
	}
	if s.needsCBOR {
		e := encoder{mode: mode{inAny: true, toJSON: true}}
		if err := e.dynamic(v); err != nil {
			return nil, err
		}
		return toJSON(e.Bytes())
	}
	if text, err = stdJSON(v); err != nil {
		return nil, fmt.Errorf("value has no form in JSON: %w", err)
	}
	if s.needsCorrection {
		return correct(text, v)
	}
	return text, nil
}

// correct is [gojson.Correct], which may call marshalers.
func correct(text []byte, v any) (_ JSON, err error) {
	defer catch(&err)
	return gojson.Correct(text, v)
}

// stdJSON returns what encoding/json writes for v, without the escapes for HTML.
func stdJSON(v any) (text JSON, err error) {
	defer catch(&err)
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, plainError(err)
	}
	if i := badByte(b.Bytes()); i >= 0 { // Only a MarshalJSON method can write such a byte.
		return nil, fmt.Errorf("byte %d is not UTF-8", i)
	}
	return b.Bytes()[:b.Len()-1], nil // Without the newline.
}

// A scanner searches a value for data that encoding/json would lose without an error.
type scanner struct {
	needsCBOR       bool // A part has a name or a form that encoding/json would not use.
	needsCorrection bool // encoding/json would write a float or a duration as an integer, or miswrite a part.
	isDepthOnly     bool // Check only the depth, and also inside types that have marshalers.
}

// held scans x, the content of an interface.
func (s *scanner) held(x any, levels int) error {
	if x == nil {
		return nil
	}
	return s.value(reflect.ValueOf(x), planOf(reflect.TypeOf(x)), levels)
}

// value scans v, which may be nested that many levels.
func (s *scanner) value(v reflect.Value, p *plan, levels int) error {
	if levels < 0 {
		return tooDeep()
	}
	if !s.isDepthOnly {
		if isDone, err := s.check(v, p); isDone || err != nil {
			return err
		}
	}
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		s.needsCorrection = s.needsCorrection || v.Float() == math.Trunc(v.Float())
	case reflect.Int64:
		s.needsCorrection = s.needsCorrection || p.typ == durationType
	case reflect.Interface:
		return s.held(v.Interface(), levels-1)
	case reflect.Pointer:
		if !v.IsNil() {
			return within(s.value(v.Elem(), p.elem, levels-1), v, "")
		}
	case reflect.Slice, reflect.Array:
		for i := 0; p.base == nil && i < v.Len(); i++ {
			if err := s.value(v.Index(i), p.elem, levels-1); err != nil {
				return withinEntry(err, v, i)
			}
		}
	case reflect.Map:
		for key, elem := range v.Seq2() {
			err := s.key(key, p.key, levels-1)
			if err == nil {
				err = s.value(elem, p.elem, levels-1)
			}
			if err != nil {
				return withinEntry(err, v, key)
			}
		}
	case reflect.Struct:
		for i := range p.fields {
			f := &p.fields[i]
			part, ok := read(v, f.index)
			if !ok {
				continue
			}
			if !s.isDepthOnly && f.isLostInJSON(part) {
				return refuse("would lose its field %s in JSON, which has no name of its own there: %s", f.path, gojson.AdviceForEmbedded)
			}
			if f.extra == embedded || f.extra == noExtra && !f.omits(part) {
				if err := s.value(part, f.plan, levels-1); err != nil {
					return within(err, v, "."+f.path)
				}
			}
		}
	}
	return nil
}

// key scans the key of a map.
func (s *scanner) key(v reflect.Value, p *plan, levels int) error {
	if p.pairs&byText != 0 && gojson.IsMiswrittenKey(v) {
		s.needsCorrection = true
		hasBareName := v.Kind() == reflect.String || v.CanInt() || v.CanUint()
		s.needsCBOR = s.needsCBOR || !hasBareName && p.typ != timeType // encoding/json refuses such a key.
	}
	if s.isDepthOnly || p.writes&p.embedded&byText == 0 {
		return s.value(v, p, levels)
	}
	return refusal(gojson.CheckKey(v))
}

// isLostInJSON reports whether v, the value of f, has data for which the JSON of the fields has no place.
func (f *field) isLostInJSON(v reflect.Value) bool {
	if f.extra == embedded {
		v = reflect.Indirect(v)
	}
	hasNoName := f.extra == shadowed || f.extra == embedded
	return hasNoName && v.IsValid() && !v.IsZero()
}

// writesItself reports whether a method of v writes its JSON.
func writesItself(v reflect.Value, p *plan) bool {
	hasMethod := p.typ.Implements(reflect.TypeFor[json.Marshaler]()) || p.typ.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	return p.writes&textual != 0 && (v.CanAddr() || hasMethod)
}

// checkPromoted refuses v, which a method writes, if that is the method of an embedded field and misses other fields.
func checkPromoted(v reflect.Value, p *plan) error {
	if p.embedded&textual == 0 {
		return nil
	}
	return refusal(gojson.CheckPromoted(v))
}

// refusal returns an error of package gojson as one about a part. It may be nil.
func refusal(err error) error {
	if err == nil {
		return nil
	}
	return refuse("%v", err)
}

// check examines v without its parts. isDone reports that the parts need no scan.
func (s *scanner) check(v reflect.Value, p *plan) (isDone bool, err error) {
	if p.writes&textual != 0 {
		isMiswritten := gojson.IsMiswritten(v)
		s.needsCorrection = s.needsCorrection || isMiswritten
		if isMiswritten || writesItself(v, p) {
			return true, checkPromoted(v, p)
		}
		if p.isOpaque { // encoding/json calls no method that needs a pointer, and would write {}.
			s.needsCBOR = true
			return true, nil
		}
	}
	s.needsCBOR = s.needsCBOR || p.own&cborForm != 0
	switch kind := v.Kind(); {
	case p.own&cborForm != 0 && p.hasOnlyCBORForm():
		return p.typ != tagType, nil
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return true, refuse("has no form in JSON: byte %d of the text is not UTF-8; use bytes, which become base64", badByte([]byte(v.String())))
	case v.CanFloat() && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0)):
		return true, refuse("has no form in JSON: it is %v; %s", v.Float(), gojson.AdviceForNaN)
	case p.isOpaque && p.hidesData(v):
		return true, refuse(`has no form in JSON: a %v has its data in unexported fields; add MarshalJSON, or tag the field with json:"-"`, p.typ)
	}
	return false, nil
}

// forJSON writes v as CBOR that toJSON turns into the right JSON.
func (e *encoder) forJSON(v reflect.Value, p *plan) error {
	switch {
	case p.typ == durationType:
		e.text(gojson.FormatDuration(time.Duration(v.Int())))
		return nil
	case p.hasOnlyCBORForm() && p.typ != tagType:
		m, data, err := firstWriter(v, p, p.writes&native)
		if m == nil {
			return refuse("has no form in JSON: a %v: %v", p.typ, cmp.Or(err, errPartial))
		}
		return e.output(m, data)
	case p.writes&textual == 0 && p.base != bytesType && p.typ != numberType:
		if p.isOpaque {
			return e.fields(v, p, nil)
		}
		return e.byKind(v, p)
	}
	if err := checkPromoted(v, p); err != nil {
		return err
	}
	text, err := stdJSON(writable(v, p).Addr().Interface())
	e.WriteString(tagEmbedded)
	e.bytes(majorBytes, text)
	return err
}

// writable returns v with an address, for its textual methods.
func writable(v reflect.Value, p *plan) reflect.Value {
	if p.typ == timeType {
		return reflect.ValueOf(gojson.Writable(v)).Elem()
	}
	return addressable(v)
}

// quoted writes a field with the option string.
func (e *encoder) quoted(v reflect.Value, p *plan) error {
	if v.Kind() == reflect.Pointer && v.IsNil() || planOf(indirect(p.typ)).writes&textual != 0 {
		return e.value(v, p)
	}
	text, err := stdJSON(v.Interface())
	e.bytes(majorText, text)
	return err
}

// unquoted reads a field with the option string.
func (d *decoder) unquoted(v reflect.Value, p *plan) error {
	if planOf(indirect(p.typ)).reads&textual != 0 {
		return d.value(v, p)
	}
	text, err := d.content()
	if err != nil {
		return err
	}
	return plainError(json.Unmarshal(text, v.Addr().Interface()))
}

// jsonItem converts the next item back to JSON, and decodes that into v.
func (d *decoder) jsonItem(v reflect.Value, p *plan) error {
	text, err := d.json()
	switch {
	case err != nil:
		return err
	case !p.has(cborForm):
		return text.decodeStd(v, p, d.modes == strict)
	case p.reads&byCBOR == 0 && p.reads&byBinary != 0 && text[0] == '"':
		data, err := base64.StdEncoding.DecodeString(string(text[1 : len(text)-1]))
		if err != nil {
			return err
		}
		return byBinary.first().read(v, data)
	}
	data, err := fromJSON(text, false)
	if err != nil {
		return err
	}
	return d.modes.unmarshal(data, v, p)
}

// jsonKey reads a name in an object as the key of a map.
func (d *decoder) jsonKey(key reflect.Value, p *plan) error {
	name, err := d.content()
	switch {
	case err != nil:
		return err
	case p.reads&byText != 0:
		return byText.first().read(key, name)
	case key.Kind() == reflect.String:
		key.SetString(string(name))
		return nil
	case p.typ == durationType && !json.Valid(name): // It is not a number of nanoseconds.
		return gojson.Unmarshal(Text(string(name)), key.Addr().Interface())
	case p.typ == anyType:
		key.Set(reflect.ValueOf(string(name)))
		return nil
	}
	return plainError(json.Unmarshal(name, key.Addr().Interface()))
}
