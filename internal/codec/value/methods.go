package value

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/fxamacker/cbor/v2"
)

// A methodSet is a set of marshalers. The one with the lower bit is tried first.
type methodSet uint8

const (
	byCBOR methodSet = 1 << iota
	byBinary
	byProtobuf
	byGogo
	byGob // Gob comes before text, which has too few digits for a big.Float.
	byText
	byJSON

	native   = byCBOR | byBinary                      // Package cbor calls these.
	textual  = byText | byJSON                        // Package encoding/json calls these.
	binaries = byBinary | byProtobuf | byGogo | byGob // These are sent as byte strings.
)

// A marshaler is a pair of methods with which a type encodes and decodes itself. The functions take
// a pointer to the value.
type marshaler struct {
	bit           methodSet
	name          string
	writes, reads func(pointer reflect.Type) bool
	marshal       func(v any) ([]byte, error)
	unmarshal     func(v any, data []byte) error
}

// These are the methods of package encoding/gob, and of code that gogo/protobuf has generated.
type (
	gobEncoder    interface{ GobEncode() ([]byte, error) }
	gobDecoder    interface{ GobDecode([]byte) error }
	gogoMarshaler interface {
		ProtoMessage()
		Marshal() ([]byte, error)
	}
	gogoUnmarshaler interface{ Unmarshal([]byte) error }
)

var marshalers = []*marshaler{
	newMarshaler(byCBOR, "MarshalCBOR", cbor.Marshaler.MarshalCBOR, cbor.Unmarshaler.UnmarshalCBOR),
	newMarshaler(byBinary, "MarshalBinary", encoding.BinaryMarshaler.MarshalBinary, encoding.BinaryUnmarshaler.UnmarshalBinary),
	{byProtobuf, "protobuf", isProtobuf, isProtobuf, marshalProtobuf, unmarshalProtobuf},
	newMarshaler(byGogo, "Marshal", gogoMarshaler.Marshal, gogoUnmarshaler.Unmarshal),
	newMarshaler(byGob, "GobEncode", gobEncoder.GobEncode, gobDecoder.GobDecode),
	newMarshaler(byText, "MarshalText", encoding.TextMarshaler.MarshalText, encoding.TextUnmarshaler.UnmarshalText),
	newMarshaler(byJSON, "MarshalJSON", json.Marshaler.MarshalJSON, json.Unmarshaler.UnmarshalJSON),
}

func newMarshaler[M, U any](bit methodSet, name string, marshal func(M) ([]byte, error), unmarshal func(U, []byte) error) *marshaler {
	return &marshaler{
		bit: bit, name: name,
		writes:    func(t reflect.Type) bool { return t.Implements(reflect.TypeFor[M]()) },
		reads:     func(t reflect.Type) bool { return t.Implements(reflect.TypeFor[U]()) },
		marshal:   func(v any) ([]byte, error) { return marshal(v.(M)) },
		unmarshal: func(v any, data []byte) error { return unmarshal(v.(U), data) },
	}
}

// first returns the first marshaler of s, which is not empty.
func (s methodSet) first() *marshaler {
	i := 0
	for s&marshalers[i].bit == 0 {
		i++
	}
	return marshalers[i]
}

// methods are the marshalers of a type.
type methods struct {
	writes, reads methodSet
	// pairs has the marshalers with both methods. It has only the first of the binaries, because a reader could
	// not tell them apart.
	pairs    methodSet
	embedded methodSet // The methods of embedded fields, which may be promoted to the type.
}

func methodsOf(t reflect.Type) (m methods) {
	if t.Kind() == reflect.Interface || t.Kind() == reflect.Pointer {
		return m
	}
	for _, c := range marshalers {
		if c.writes(reflect.PointerTo(t)) {
			m.writes |= c.bit
		}
		if c.reads(reflect.PointerTo(t)) {
			m.reads |= c.bit
		}
		if m.writes&m.reads&c.bit != 0 && (c.bit&binaries == 0 || m.pairs&binaries == 0) {
			m.pairs |= c.bit
		}
		for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
			if f := t.Field(i); f.Anonymous && (c.writes(receiver(f.Type)) || c.reads(receiver(f.Type))) {
				m.embedded |= c.bit
			}
		}
	}
	return m
}

// receiver returns the type that has all methods of an embedded field of type t.
func receiver(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Interface || t.Kind() == reflect.Pointer {
		return t
	}
	return reflect.PointerTo(t)
}

// checksItself reports whether the type has its own UnmarshalCBOR but no MarshalCBOR. Such a method reads the
// plain form of the fields, and may reject it.
func (m *methods) checksItself() bool { return m.reads&^m.writes&^m.embedded&byCBOR != 0 }

// errPanic marks the panic of a marshaler. Methods that come from an embedded pointer panic if that
// pointer is nil.
var errPanic = errors.New("panic")

// catch turns a panic into an error. It must be deferred.
func catch(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%w: %v", errPanic, r)
	}
}

// write calls the marshaling method of v.
func (m *marshaler) write(v reflect.Value) (data []byte, err error) {
	defer catch(&err)
	if v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		v = addressable(v).Addr()
	}
	return m.marshal(v.Interface())
}

// read calls the unmarshaling method of v, which is addressable.
func (m *marshaler) read(v reflect.Value, data []byte) (err error) {
	defer catch(&err)
	return m.unmarshal(v.Addr().Interface(), data)
}

// reproduces reports whether the output of m for v equals data.
func (m *marshaler) reproduces(v reflect.Value, data []byte) bool {
	again, err := m.write(v)
	return err == nil && bytes.Equal(again, data)
}

// errPartial means that a marshaler is promoted from an embedded field, and misses the other fields.
var errPartial = errors.New("the method is that of an embedded field")

// output returns what m writes for v. The error is errPartial if that is not all of v.
func (m *marshaler) output(v reflect.Value, p *plan) ([]byte, error) {
	data, err := m.write(v)
	if p.embedded&m.bit == 0 {
		return data, err
	}
	// The method may be promoted from an embedded field. It then ignores the other fields, and panics if that one is nil.
	if errors.Is(err, errPanic) || err == nil && !m.covers(v, data) {
		return nil, errPartial
	}
	return data, err
}

// covers reports whether data, the output of m for v, represents all of v. That is false for a promoted method if
// other fields have data. Package reflect does not say whether a method is promoted, so it counts as promoted if
// an embedded field has the same output, or a different output on each call.
func (m *marshaler) covers(v reflect.Value, data []byte) bool {
	if v.Kind() != reflect.Struct {
		return true
	}
	for sf := range v.Type().Fields() {
		if !sf.Anonymous || !m.writes(receiver(sf.Type)) {
			continue
		}
		f, _ := read(v, sf.Index)
		inner, err := m.write(f)
		if err != nil || !bytes.Equal(inner, data) && m.reproduces(f, inner) {
			continue
		}
		for other, part := range v.Fields() {
			isSent := other.Tag.Get("cbor") != "-" && (other.Tag.Get("cbor") != "" || other.Tag.Get("json") != "-")
			if other.Name == sf.Name || !isSent {
				continue
			}
			if hasData := !isBookkeeping(v.Type(), other) && !isLock(other.Type) && !part.IsZero(); hasData {
				return false
			}
		}
		return m.covers(reflect.Indirect(f), inner)
	}
	return true
}

// roundTrip returns the output of m for v, and the value that a reader decodes from it. So the sender gets the
// error that the reader would get.
func (m *marshaler) roundTrip(v reflect.Value, p *plan) (data []byte, arrived reflect.Value, err error) {
	if data, err = m.output(v, p); err != nil {
		return nil, arrived, err
	}
	arrived = reflect.New(p.typ).Elem()
	err = m.read(arrived, bytes.Clone(data))
	if err == nil && m.hasReadTooLittle(v, arrived, p, data) {
		err = errors.New("the result is another value")
	}
	switch {
	case err == nil:
		return data, arrived, nil
	case p.embedded&m.bit != 0:
		return nil, arrived, errPartial
	}
	return nil, arrived, fmt.Errorf("its output cannot be read back: %w", err)
}

// hasReadTooLittle reports whether arrived, which was read from data without an error, lacks some of v. An unmarshaler
// that is promoted, or has a value receiver, may succeed and set too little.
func (m *marshaler) hasReadTooLittle(v, arrived reflect.Value, p *plan, data []byte) bool {
	isSuspect := p.embedded&m.bit != 0 || arrived.IsZero() && !v.IsZero()
	if !isSuspect || m.reproduces(arrived, data) {
		return false
	}
	// Different output proves nothing if the output for v itself differs on each call.
	return arrived.IsZero() || m.reproduces(v, data)
}
