package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// An encoder writes a value as CBOR. It walks through the types that need it, see [traits], and
// leaves all others to package cbor. For the same value, both write the same bytes.
type encoder struct {
	bytes.Buffer
	mode
	depth       int
	jsonDiffers bool // Whether a part that was written has the trait jsonForm.
	scratch     [9]byte
}

// A mode describes the reader of the part that is being written.
type mode struct {
	inAny bool // The reader decodes the part into an interface, so it has no type for it.

	// isOneWay permits forms that a reader of the same type rejects. It is set for arguments and results, where
	// the caller gets that error, because a reader of another type, such as a worker, can use these forms.
	isOneWay bool

	toJSON   bool // The CBOR will be converted to JSON, see marshalJSON.
	walksAll bool // The encoder walks through all containers, to find the part that fails.
}

func (e *encoder) head(major byte, n uint64) { e.Write(appendHead(e.scratch[:0], major, n)) }

func (e *encoder) text(s string) {
	e.head(majorText, uint64(len(s)))
	e.WriteString(s)
}

func (e *encoder) bytes(major byte, b []byte) {
	e.head(major, uint64(len(b)))
	e.Write(b)
}

// wroteNull reports whether null is all that was written since start.
func (e *encoder) wroteNull(start int) bool {
	return e.Len() == start+1 && e.Bytes()[start] == itemNull
}

// value writes v, whose plan is p.
func (e *encoder) value(v reflect.Value, p *plan) error {
	e.jsonDiffers = e.jsonDiffers || p.has(jsonForm)
	if !e.mustWalk(p) {
		return e.plain(v, p)
	}
	if e.depth >= MaxDepth {
		return tooDeep()
	}
	e.depth++
	var err error
	switch {
	case e.toJSON:
		err = e.forJSON(v, p)
	case p.writes|p.reads == 0 && !p.isOpaque, p.typ == timeType:
		err = e.byKind(v, p)
	default:
		err = e.choose(v, p)
	}
	e.depth--
	return err
}

// mustWalk reports whether the encoder has to visit the parts of a value with the plan p itself. Otherwise package cbor
// can write all of it, which is faster.
func (e *encoder) mustWalk(p *plan) bool {
	if p.has(walkToEncode) || e.toJSON {
		return true
	}
	if p.isLeaf {
		return false
	}
	return e.walksAll || e.inAny && p.has(compoundKeys)
}

// plain writes a v that package cbor encodes correctly.
func (e *encoder) plain(v reflect.Value, p *plan) error {
	if !p.isLeaf && p.base != nil {
		return e.byKind(v, p)
	}
	if v.CanAddr() { // Saves a copy.
		v = v.Addr()
	}
	return textTimes.MarshalToBuffer(v.Interface(), &e.Buffer)
}

// byKind writes v without calling its marshalers.
func (e *encoder) byKind(v reflect.Value, p *plan) error {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		e.text(v.String())
	case kind == reflect.Bool:
		e.bool(v.Bool())
	case v.CanInt():
		e.Write(appendInt(e.scratch[:0], v.Int()))
	case v.CanUint() && kind != reflect.Uintptr:
		e.head(majorUint, v.Uint())
	case v.CanFloat():
		return e.float(v.Float(), kind)
	case kind == reflect.Struct:
		return e.structure(v, p)
	case kind == reflect.Array:
		return e.list(v, p)
	case !isNullable(kind):
		return &partError{why: "is a " + p.typ.String() + ", which cannot travel", ofType: true}
	case v.IsNil():
		e.WriteByte(itemNull)
	case kind == reflect.Slice:
		return e.list(v, p)
	case kind == reflect.Map:
		return e.entries(v, p)
	case kind == reflect.Pointer:
		return within(e.pointee(v.Elem(), p.elem), v, "")
	default:
		return e.held(v.Interface(), p.typ)
	}
	return nil
}

// isNullable reports whether values of that kind can be nil, and can be sent. Channels and functions cannot be sent.
func isNullable(kind reflect.Kind) bool {
	switch kind {
	case reflect.Slice, reflect.Map, reflect.Pointer, reflect.Interface:
		return true
	}
	return false
}

func (e *encoder) bool(b bool) {
	if b {
		e.WriteByte(itemTrue)
	} else {
		e.WriteByte(itemFalse)
	}
}

func (e *encoder) float(f float64, kind reflect.Kind) error {
	switch {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return textTimes.MarshalToBuffer(f, &e.Buffer)
	case kind == reflect.Float32:
		e.Write(binary.BigEndian.AppendUint32(append(e.scratch[:0], majorSimple<<5|26), math.Float32bits(float32(f))))
	default:
		e.Write(binary.BigEndian.AppendUint64(append(e.scratch[:0], majorSimple<<5|27), math.Float64bits(f)))
	}
	return nil
}

// time writes t. The zero time is null, unless null would mean that there is no time.
func (e *encoder) time(t time.Time, isOptional bool) error {
	switch {
	case t.IsZero() && !isOptional:
		e.jsonDiffers = true
		e.WriteByte(itemNull)
		return nil
	case lacksTextForm(t):
		t = t.UTC()
	}
	if !lacksTextForm(t) {
		var text [len(time.RFC3339Nano)]byte
		e.head(majorTag, tagTime)
		e.bytes(majorText, t.AppendFormat(text[:0], time.RFC3339Nano))
		return nil
	}
	start := e.Len()
	var arrived time.Time
	if epochTimes.MarshalToBuffer(t, &e.Buffer) != nil || Unmarshal(e.Bytes()[start:], &arrived) != nil || !arrived.Equal(t) {
		return refuse("is a time in the year %d, which must be in whole seconds", t.Year())
	}
	return nil
}

// lacksTextForm reports whether RFC 3339 cannot express t: its year does not have four digits, or its offset has
// seconds or is a day or more.
func lacksTextForm(t time.Time) bool {
	_, offset := t.Zone()
	year := t.Year()
	hasOddOffset := offset%60 != 0 || max(offset, -offset) >= 24*60*60
	return year < 0 || year > 9999 || hasOddOffset
}

// timeIn returns v, whose type is convertible to time.Time.
func timeIn(v reflect.Value) time.Time {
	if v.Type() != timeType {
		v = v.Convert(timeType)
	}
	t, _ := reflect.TypeAssert[time.Time](v)
	return t
}

// pointee writes v, the target of a pointer. If v is null, a tag distinguishes it from a nil pointer.
func (e *encoder) pointee(v reflect.Value, p *plan) error {
	if p.typ == timeType && !e.toJSON {
		return e.time(timeIn(v), true)
	}
	start := e.Len()
	err := e.value(v, p)
	if err != nil || e.inAny || p.isLeaf {
		return err
	}
	if e.wroteNull(start) || bytes.HasPrefix(e.Bytes()[start:], []byte(tagPointer)) {
		e.insert(start, tagPointer)
	}
	return nil
}

// insert writes a tag before the item at start.
func (e *encoder) insert(start int, tag string) {
	e.WriteString(tag)
	b := e.Bytes()[start:]
	copy(b[len(tag):], b)
	copy(b, tag)
}

// held writes x, which an interface of type t holds. x is not nil.
func (e *encoder) held(x any, t reflect.Type) (err error) {
	outer, start := e.mode, e.Len()
	if t.NumMethod() == 0 || e.inAny {
		e.inAny = true
		err = e.dynamic(x)
		e.mode = outer
		return err
	}
	if e.isOneWay {
		if err = e.dynamic(x); isTooDeep(err) || err == nil && !e.wroteNull(start) {
			return err
		}
	}
	return refuseInterface(t)
}

func refuseInterface(t reflect.Type) error {
	return refuse("has the type %v, an interface with methods, so the receiver cannot know its type: use a concrete type, or text for an error", t)
}

// dynamic writes x by its dynamic type. It needs no reflection for the types that decoding puts into interfaces.
func (e *encoder) dynamic(x any) (err error) {
	if e.depth >= MaxDepth {
		return tooDeep()
	}
	switch v := x.(type) {
	case nil:
		e.WriteByte(itemNull)
	case string:
		e.text(v)
	case bool:
		e.bool(v)
	case int:
		e.Write(appendInt(e.scratch[:0], int64(v)))
	case uint64:
		e.head(majorUint, v)
	case float64:
		return e.float(v, reflect.Float64)
	case time.Time:
		return e.time(v, true)
	case []any:
		if v == nil {
			return e.dynamic(nil)
		}
		e.head(majorArray, uint64(len(v)))
		for i, part := range v {
			if err := e.part(part); err != nil {
				return withinEntry(err, reflect.ValueOf(x), i)
			}
		}
	case map[string]any:
		if v == nil {
			return e.dynamic(nil)
		}
		e.head(majorMap, uint64(len(v)))
		for key, part := range v {
			e.text(key)
			if err := e.part(part); err != nil {
				return withinEntry(err, reflect.ValueOf(x), key)
			}
		}
	default:
		return e.value(reflect.ValueOf(x), planOf(reflect.TypeOf(x)))
	}
	return nil
}

// part writes an element of a []any or a map[string]any.
func (e *encoder) part(x any) error {
	inAny := e.inAny
	e.depth, e.inAny = e.depth+1, true
	err := e.dynamic(x)
	e.depth, e.inAny = e.depth-1, inAny
	return err
}

// list writes a slice or an array.
func (e *encoder) list(v reflect.Value, p *plan) error {
	if p.base == bytesType {
		if v.Kind() == reflect.Array {
			v = addressable(v)
		}
		e.bytes(majorBytes, v.Bytes())
		return nil
	}
	e.head(majorArray, uint64(v.Len()))
	for i := range v.Len() {
		if err := e.value(v.Index(i), p.elem); err != nil {
			return withinEntry(err, v, i)
		}
	}
	return nil
}

// entries writes a map.
func (e *encoder) entries(v reflect.Value, p *plan) error {
	if p.typ == reflect.TypeFor[map[string]any]() {
		return e.dynamic(v.Interface())
	}
	// arrived has the keys as the reader gets them. It is nil if no key can change in transit.
	var arrived map[any]bool
	keysMayChange := p.key.has(walkToEncode|dropsFields) || e.inAny && p.own&compoundKeys != 0
	if keysMayChange && !e.toJSON {
		arrived = make(map[any]bool, v.Len())
	}
	e.head(majorMap, uint64(v.Len()))
	key, elem := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	for entry := v.MapRange(); entry.Next(); {
		key.SetIterKey(entry)
		elem.SetIterValue(entry)
		err := e.key(key, p.key, arrived)
		if err == nil {
			err = e.value(elem, p.elem)
		}
		if err != nil {
			return withinEntry(err, v, key)
		}
	}
	return nil
}

// key writes a key of a map. If arrived is not nil, it checks that the reader can use the key.
func (e *encoder) key(v reflect.Value, p *plan, arrived map[any]bool) error {
	isText := p.pairs&byText != 0 || p.writes&byText != 0 && v.Kind() != reflect.String
	if e.toJSON && isText {
		text, err := byText.first().write(writable(v, p))
		e.bytes(majorText, text)
		return err
	}
	start := e.Len()
	var err error
	if e.toJSON && p.typ != durationType {
		err = e.byKind(v, p)
	} else {
		err = e.value(v, p)
	}
	if err != nil || arrived == nil {
		return err
	}
	if e.inAny {
		p = planOf(anyType)
	}
	d := decoder{reader: reader{e.Bytes()[start:]}, modes: lenient}
	key, err := d.key(p)
	switch {
	case err != nil && e.isOneWay && !p.has(holdsAny): // The reader reports the error.
		return nil
	case err != nil:
		return refuse("is a key that the receiver cannot use: %v", err)
	case arrived[key.Interface()]:
		return refuse("is a key that would arrive equal to another one")
	}
	arrived[key.Interface()] = true
	return nil
}

// structure writes the struct v without calling its marshalers.
func (e *encoder) structure(v reflect.Value, p *plan) error {
	switch {
	case p.base == timeType:
		return e.time(timeIn(v), e.inAny)
	case p.base == bigType:
		return textTimes.MarshalToBuffer(v.Convert(bigType).Interface(), &e.Buffer)
	case p.typ == tagType:
		if tag, _ := reflect.TypeAssert[cbor.Tag](v); tag.Number != 0 || tag.Content != nil {
			e.head(majorTag, tag.Number)
			return e.part(tag.Content)
		}
		return e.dynamic(nil)
	}
	return e.fields(v, p, nil)
}
