package value

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// A decoder reads well-formed CBOR into a value that is zero. It walks through the types that need
// it, see [traits], and leaves all others to package cbor.
type decoder struct {
	reader
	modes    *decodeModes
	fromJSON bool // The CBOR was converted from JSON, see [JSON.decode].
	walksAll bool // Package cbor has refused an unknown field, so the decoder walks through all containers.
}

// value reads the next item into v, which is addressable and has the plan p.
func (d *decoder) value(v reflect.Value, p *plan) (err error) {
	mustWalk := p.has(walkToDecode) || d.walksAll && p.isContainer()
	switch {
	case d.fromJSON && (!p.has(cborForm) || p.hasOnlyCBORForm()):
		return d.jsonItem(v, p)
	case !d.fromJSON && !mustWalk:
		rest, err := d.modes.first(d.rest, v, p)
		if !isUnknownField(err) || !p.isContainer() {
			d.rest = rest
			return err
		}
		v.SetZero()       // The failed attempt may have set some parts.
		d.walksAll = true // Another try at each level would take quadratic time.
	}
	d.skipMarks()
	for v.Kind() != reflect.Pointer && d.cut(tagPointer) { // The sender's type is a pointer to ours.
		continue
	}
	isOther := v.Kind() != reflect.Pointer && d.cut(tagOther)
	usesUnmarshalCBOR := p.pairs&byCBOR != 0 || p.checksItself()
	switch {
	case usesUnmarshalCBOR && !isOther && !d.fromJSON:
		item, err := d.item()
		if err != nil {
			return err
		}
		return byCBOR.first().read(v, item)
	case d.cutNull():
		return nil
	case v.Kind() == reflect.Pointer:
		d.cut(tagPointer)
		v.Set(reflect.New(p.elem.typ))
		return d.value(v.Elem(), p.elem)
	case v.Kind() == reflect.Interface:
		return refuseInterface(p.typ)
	}
	if m := d.marshaler(p); m != nil {
		return d.marshaled(v, m)
	}
	if p.base != nil {
		return d.basic(v, p)
	}
	major, n, _, err := d.head()
	for err == nil && major == majorTag {
		major, n, _, err = d.head()
	}
	switch kind := v.Kind(); {
	case err != nil:
		return err
	case major != p.major() && p.isOpaque:
		return refuse("is a %v, which has its data in unexported fields and no method that reads it: add UnmarshalText or UnmarshalJSON", p.typ)
	case major != p.major():
		return refuse("is a %v, but a value of another type has arrived", p.typ)
	case kind == reflect.Map:
		return d.entries(v, p, n)
	case kind != reflect.Struct:
		return d.list(v, p, n)
	case p.isArray:
		return d.fieldsInOrder(v, p, n)
	}
	return d.fields(v, p, n)
}

// major returns the major type in which the fields or elements of a container arrive.
func (p *plan) major() byte {
	switch kind := p.typ.Kind(); {
	case kind == reflect.Slice, kind == reflect.Array, p.isArray:
		return majorArray
	case kind == reflect.Map, kind == reflect.Struct:
		return majorMap
	}
	return majorNone
}

// marshaler returns the marshaler of p that wrote the next item, judging by the item's major type. It returns nil
// if the item has the plain form.
func (d *decoder) marshaler(p *plan) *marshaler {
	if p.pairs == 0 || d.fromJSON || len(d.rest) == 0 {
		return nil
	}
	switch major := d.rest[0] >> 5; {
	case major == majorBytes && p.pairs&byBinary != 0:
		return byBinary.first()
	case p.base != nil:
		return nil
	case major == majorBytes && p.pairs&binaries != 0:
		return (p.pairs & binaries).first()
	case major == majorText && p.pairs&byText != 0:
		return byText.first()
	case p.pairs&byJSON == 0:
		return nil
	case major != p.major(), p.isOpaque && len(p.fields) == 0 && d.rest[0] != majorMap<<5:
		return byJSON.first() // In an interface, the JSON has become CBOR.
	}
	return nil
}

// marshaled reads the next item with m. Some types, such as uuid.NullUUID, cannot read what they write for their
// zero value. marshaled recognizes that output, and sets v to zero.
func (d *decoder) marshaled(v reflect.Value, m *marshaler) (err error) {
	var data []byte
	if m.bit == byJSON && !d.cut(tagEmbedded) {
		data, err = d.json()
	} else {
		data, err = d.content()
	}
	if err != nil {
		return err
	}
	if err = m.read(v, data); err != nil && m.reproduces(reflect.New(v.Type()).Elem(), data) {
		v.SetZero()
		return nil
	}
	return err
}

// json returns the next item as JSON.
func (d *decoder) json() (JSON, error) {
	item, err := d.item()
	if err != nil {
		return nil, err
	}
	return toJSON(item)
}

// basic reads a v that has a [plan.base].
func (d *decoder) basic(v reflect.Value, p *plan) (err error) {
	base := reflect.New(p.base).Elem()
	d.rest, err = d.modes.first(d.rest, base, planOf(p.base))
	if err != nil {
		return err
	}
	switch {
	case v.Kind() == reflect.Slice:
		v.SetBytes(base.Bytes())
	case v.Kind() == reflect.Array:
		copy(v.Bytes(), base.Bytes())
	default:
		v.Set(base.Convert(p.typ))
	}
	return nil
}

// list reads n elements into a slice or an array.
func (d *decoder) list(v reflect.Value, p *plan, n uint64) error {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(p.typ, 0, 0))
		if n != indefinite {
			v.Grow(int(n))
		}
	}
	return d.parts(n, func(i int) error {
		if v.Kind() == reflect.Slice {
			v.Grow(1)
			v.SetLen(i + 1)
		}
		if i >= v.Len() {
			return refuse("is a %v, but more elements have arrived", p.typ)
		}
		if err := d.value(v.Index(i), p.elem); err != nil {
			return withinEntry(err, v, i)
		}
		return nil
	})
}

// entries reads n entries into a map.
func (d *decoder) entries(v reflect.Value, p *plan, n uint64) error {
	v.Set(reflect.MakeMap(p.typ))
	elem := reflect.New(p.elem.typ).Elem()
	return d.parts(n, func(i int) error {
		key, err := d.key(p.key)
		if err != nil {
			return within(err, v, "[key]")
		}
		elem.SetZero()
		if err := d.value(elem, p.elem); err != nil {
			return withinEntry(err, v, key)
		}
		v.SetMapIndex(key, elem)
		if v.Len() == i {
			return withinEntry(errDuplicate, v, key)
		}
		return nil
	})
}

var errDuplicate = errors.New("it has arrived twice")

// key reads a key of a map.
func (d *decoder) key(p *plan) (reflect.Value, error) {
	key := reflect.New(p.typ).Elem()
	if d.fromJSON {
		return key, d.jsonKey(key, p)
	}
	if err := d.value(key, p); err != nil {
		return key, err
	}
	if p.typ == anyType {
		if b, ok := reflect.TypeAssert[[]byte](key); ok {
			key.Set(reflect.ValueOf(cbor.ByteString(b)))
		}
	}
	if p.has(holdsAny) && !key.Comparable() {
		return key, errors.New("in an interface, a struct or an array arrives as a map or a slice")
	}
	return key, nil
}

// fields reads n fields by their names.
func (d *decoder) fields(v reflect.Value, p *plan, n uint64) error {
	seen := make([]bool, len(p.fields))
	return d.parts(n, func(int) error {
		name, err := d.name()
		if err != nil {
			return err
		}
		switch i := p.indexOf(name); {
		case i >= 0 && seen[i]:
			return within(errDuplicate, v, "."+p.fields[i].path)
		case i >= 0 && (!d.fromJSON || p.fields[i].extra == noExtra):
			seen[i] = true
			return d.field(v, &p.fields[i])
		case string(name) == selfName && p.pairs != 0 && !d.fromJSON:
			return d.self(v, p)
		}
		return d.unknownField(name)
	})
}

// indexOf returns the index of the field that gets what arrives under name, or -1.
func (l *layout) indexOf(name []byte) int {
	if i, ok := l.byName[string(name)]; ok {
		return i
	}
	return slices.IndexFunc(l.fields, func(f field) bool { return strings.EqualFold(f.name, string(name)) })
}

// name reads the name of a field.
func (r *reader) name() ([]byte, error) {
	switch major, n, _, err := r.head(); {
	case err != nil:
		return nil, err
	case major == majorText:
		return r.bytes(major, n)
	case major == majorUint:
		return strconv.AppendUint(nil, n, 10), nil
	case major == majorNegative:
		return strconv.AppendInt(nil, ^int64(n), 10), nil
	}
	return nil, refuse("has a field whose name is neither text nor an integer")
}

// self reads the output of the struct's own marshaler, see [selfName].
func (d *decoder) self(v reflect.Value, p *plan) error {
	m := d.marshaler(p)
	if m == nil && p.pairs&byJSON != 0 {
		m = byJSON.first()
	}
	if m == nil {
		return refuse("is a %v, and lacks the method that reads what has arrived", p.typ)
	}
	return d.marshaled(v, m)
}

// fieldsInOrder reads a struct with the option toarray.
func (d *decoder) fieldsInOrder(v reflect.Value, p *plan, n uint64) error {
	rest := p.fields
	for len(rest) > 0 && rest[0].extra != noExtra {
		rest = rest[1:]
	}
	mismatch := fmt.Errorf("a %v has %d fields, but another number has arrived", p.typ, len(rest))
	err := d.parts(n, func(int) error {
		if len(rest) == 0 {
			return mismatch
		}
		f := &rest[0]
		rest = rest[1:]
		if len(f.index) > 1 && d.cutNull() { // An embedded pointer may be nil.
			return nil
		}
		return d.field(v, f)
	})
	if err == nil && len(rest) > 0 {
		return mismatch
	}
	return err
}

// field reads the next item into the field f of the struct owner.
func (d *decoder) field(owner reflect.Value, f *field) (err error) {
	v := settableField(owner, f.index)
	v.SetZero() // A marshaler may have set it.
	switch {
	case f.extra == blank:
		v.Set(reflect.New(f.typ.Elem()))
		_, err = d.item()
	case d.fromJSON && f.isQuoted && d.rest[0]>>5 == majorText:
		err = d.unquoted(v, f.plan)
	default:
		err = d.value(v, f.plan)
	}
	if err != nil {
		return within(err, owner, "."+f.path)
	}
	return nil
}
