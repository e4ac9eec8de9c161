// Package value encodes the Go values that nodes send to each other, and decodes them.
//
// A value arrives equal to what was sent, or its sender gets an error that names the part that cannot be sent. A reader
// of another type refuses what does not fit. docs/values.md has the rule and its exceptions.
//
// The encoding is CBOR (RFC 8949), which is fast, self-describing, and readable in every language. Package cbor
// handles plain types. A [plan] records for each type where that is not enough, and there an [encoder] and a
// [decoder] walk through the value. Readers of JSON get JSON, see [EncodeJSON].
//
// These details are not in the manual:
//
//   - A marshaler counts only with its counterpart, and not if it is from an embedded field and would miss the others.
//     The sender checks that its output can be read back, except that of MarshalBinary and MarshalCBOR.
//   - In an interface, a struct with only unexported fields arrives as its marshaler's output. If it also has exported
//     ones, that output has the key "_".
//   - In an argument or a result, it is the receiver that refuses an interface with methods, because a receiver with
//     another type can read it.
//   - A time arrives in UTC if its offset is not in whole minutes, or if it is before the year 0 or after 9999.
//   - A sender does not know that an endpoint reads JSON. If the argument has another form there, as a UUID has, the
//     endpoint asks for it. That costs a round trip, and shows as a second call in metrics and traces.
package value

import (
	"bytes"
	"cmp"
	"reflect"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

// MaxDepth is how deeply values may be nested. Each struct, map, slice, pointer and interface counts as a level.
// Package encoding/json has the same limit.
//
// Limit (go): Nesting of a value: {} levels. The call fails with `*BadMessage`, and nothing is sent.
const MaxDepth = 10_000

var (
	// textTimes encodes times as text, which keeps nanoseconds and offsets.
	textTimes = encMode(cbor.TimeRFC3339Nano)
	// epochTimes encodes times as seconds since 1970. It is for times that RFC 3339 cannot express.
	epochTimes = encMode(cbor.TimeUnixDynamic)

	// strict rejects struct fields that the type does not have. A [decoder] then ignores those that are zero.
	strict = newDecodeModes(cbor.ExtraDecErrorUnknownField)
	// lenient ignores such fields.
	lenient = newDecodeModes(cbor.ExtraDecErrorNone)
)

func encMode(times cbor.TimeMode) cbor.UserBufferEncMode {
	mode, err := cbor.EncOptions{Time: times, TimeTag: cbor.EncTagRequired}.UserBufferEncMode()
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return mode
}

// decodeModes are two modes that differ in how they decode a map into an interface. The first makes a
// map[string]any, and fails on other keys. The second makes a map[any]any.
type decodeModes [2]cbor.DecMode

func newDecodeModes(extra cbor.ExtraDecErrorCond) *decodeModes {
	var modes decodeModes
	for i, maps := range []reflect.Type{reflect.TypeFor[map[string]any](), reflect.TypeFor[map[any]any]()} {
		mode, err := cbor.DecOptions{
			DefaultMapType:    maps,
			DupMapKey:         cbor.DupMapKeyEnforcedAPF,
			ExtraReturnErrors: extra,
			IntDec:            cbor.IntDecConvertNone,
			MaxNestedLevels:   MaxDepth,
			MaxArrayElements:  1<<31 - 1, // The size of a message is the limit.
			MaxMapPairs:       1<<31 - 1,
			UTF8:              cbor.UTF8DecodeInvalid,
		}.DecMode()
		if err != nil {
			panic("BUG: " + err.Error())
		}
		modes[i] = mode
	}
	return &modes
}

// Marshal returns v in CBOR. The error names the part of v that cannot be sent.
func Marshal(v any) ([]byte, error) { return marshal(v, nil, "", Message) }

// MarshalError returns the fields of a registered error in CBOR. An error that has only unexported fields is sent
// without them, because its type and its text are still useful to the receiver.
func MarshalError(err error) ([]byte, error) {
	data, refused := marshal(err, nil, "", Result)
	if p := planOf(indirect(reflect.TypeOf(err))); p.isOpaque && len(p.fields) == 0 && p.pairs == 0 {
		return []byte{majorMap << 5}, nil
	}
	return data, refused
}

// encoders are reused for their buffers. A result is copied out of the buffer, so it has no spare capacity.
var encoders = sync.Pool{New: func() any { return new(encoder) }}

// maxSmall is the size of the largest buffer that is reused. Larger values take paths that avoid copies.
const maxSmall = 64 << 10

// marshal returns prefix followed by v in CBOR. declared is the static type of v, and may be nil.
func marshal(v any, declared reflect.Type, prefix string, role Role) ([]byte, error) {
	e := encoders.Get().(*encoder)
	e.mode, e.jsonDiffers = mode{isOneWay: role != Message}, false
	e.WriteString(prefix)
	err := e.root(v, declared)
	if err != nil { // Package cbor does not say which part has failed, so a second pass finds it.
		e.walksAll = true
		return nil, cmp.Or(e.root(v, declared), err)
	}
	// The output of a MarshalJSON method must not be mistaken for a JSON payload.
	if _, isRaw := v.(CBOR); IsJSON(e.Bytes()) && !isRaw {
		e.insert(len(mark), shortMark)
	}
	if e.jsonDiffers && role == Argument { // See HasJSONForm.
		e.insert(0, mark)
	}
	if e.Cap() > maxSmall {
		return e.Bytes(), nil
	}
	data := bytes.Clone(e.Bytes())
	e.Reset()
	encoders.Put(e)
	return data, nil
}

// root writes a whole value.
func (e *encoder) root(v any, declared reflect.Type) error {
	if v == nil {
		return e.dynamic(nil)
	}
	if declared != nil && declared.Kind() == reflect.Interface {
		return e.held(v, declared)
	}
	p := planOf(reflect.TypeOf(v))
	if p.has(walkToEncode) || p.base != nil || e.walksAll {
		return e.value(reflect.ValueOf(v), p)
	}
	e.jsonDiffers = p.has(jsonForm)
	return textTimes.MarshalToBuffer(v, &e.Buffer)
}

// Unmarshal decodes data into the value that into points to. It ignores unknown struct fields.
func Unmarshal(data []byte, into any) error { return lenient.decode(data, into) }

// UnmarshalStrict decodes data into the value that into points to. An unknown struct field is an error, unless it is zero.
func UnmarshalStrict(data []byte, into any) error { return strict.decode(data, into) }

// decode decodes data into the value that into points to, and refuses a value that does not fit.
func (m *decodeModes) decode(data []byte, into any) error {
	v := reflect.ValueOf(into).Elem()
	p := planOf(v.Type())
	if err := m.unmarshal(data, v, p); err != nil || !cborMayNotFit(data, p) {
		return err
	}
	c := fitChecker{reader: reader{data}}
	return c.value(p)
}

// unmarshal decodes data into v, which is addressable and has the plan p.
func (m *decodeModes) unmarshal(data []byte, v reflect.Value, p *plan) (err error) {
	defer catch(&err) // A user's unmarshaler may panic on data from another process.
	if !p.has(walkToDecode) {
		err = m[0].Unmarshal(data, v.Addr().Interface())
		if err == nil || !p.has(holdsAny) && !isUnknownField(err) {
			return err
		}
		v.SetZero() // The failed attempt may have set some parts.
	}
	if err := m[0].Wellformed(data); err != nil {
		return err
	}
	d := decoder{reader: reader{data}, modes: m, walksAll: isUnknownField(err)}
	return d.value(v, p)
}

// first decodes the first item of data into v with package cbor. It uses the second mode only if the first one
// fails.
func (m *decodeModes) first(data []byte, v reflect.Value, p *plan) (rest []byte, err error) {
	into := v.Addr().Interface()
	if rest, err = m[0].UnmarshalFirst(data, into); err == nil || !p.has(holdsAny) {
		return rest, err
	}
	v.SetZero() // The failed attempt may have set some parts.
	rest, other := m[1].UnmarshalFirst(data, into)
	if isUnknownField(other) { // The first mode has only failed on a key.
		return nil, other
	}
	if other != nil {
		return nil, err
	}
	replace(v, p, narrowed)
	return rest, nil
}
