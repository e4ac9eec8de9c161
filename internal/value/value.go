// Package value turns Go values into bytes that travel, and back.
//
// A value arrives equal to what was sent, or its sender gets an error that names the part that cannot
// be sent. docs/values.md has the rule and its exceptions.
//
// The encoding is CBOR (RFC 8949): fast, self-describing, and readable by every language. Package
// cbor handles plain types. A [plan] says for each type where that is not enough, and there an
// [encoder] and a [decoder] walk through the value. Readers of JSON get JSON, see [EncodeJSON].
package value

import (
	"bytes"
	"cmp"
	"reflect"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

// MaxDepth is how deep values may be nested. Each struct, map, slice, pointer and interface
// on the way counts as a level. It is that of encoding/json.
const MaxDepth = 10_000

var (
	// precise writes times as text, which has room for nanoseconds and offsets.
	precise = encMode(cbor.TimeRFC3339Nano)
	// wide writes times as seconds since 1970, for those that text has no room for.
	wide = encMode(cbor.TimeUnixDynamic)

	// strict rejects struct fields that the type does not have.
	strict = decModes(cbor.ExtraDecErrorUnknownField)
	// lenient leaves such fields out.
	lenient = decModes(cbor.ExtraDecErrorNone)
)

func encMode(times cbor.TimeMode) cbor.UserBufferEncMode {
	mode, err := cbor.EncOptions{Time: times, TimeTag: cbor.EncTagRequired}.UserBufferEncMode()
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return mode
}

// A pair of modes differs in what maps in interfaces become. With the first it is
// map[string]any, and another key is an error; with the second, map[any]any.
type pair [2]cbor.DecMode

func decModes(extra cbor.ExtraDecErrorCond) *pair {
	var modes pair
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

// Marshal returns v in CBOR. The error names the part of v that cannot travel.
func Marshal(v any) ([]byte, error) { return marshal(v, nil, "", Message) }

// MarshalError is [Marshal] for the fields of a registered error. An error with only unexported
// fields is sent without them, because its type is worth more than nothing and its text is sent, too.
func MarshalError(err error) ([]byte, error) {
	data, refused := marshal(err, nil, "", Result)
	if p := planOf(indirect(reflect.TypeOf(err))); p.isOpaque && len(p.fields) == 0 && p.pairs == 0 {
		return []byte{majorMap << 5}, nil
	}
	return data, refused
}

// encoders are reused for their buffers, from which values are copied to their length.
var encoders = sync.Pool{New: func() any { return new(encoder) }}

// maxSpare is the size of the largest buffer that is kept.
const maxSpare = 64 << 10

// marshal returns v in CBOR after prefix. declared may be nil.
func marshal(v any, declared reflect.Type, prefix string, role Role) ([]byte, error) {
	e := encoders.Get().(*encoder) //nolint:forcetypeassert // Nothing else is in the pool.
	e.mode, e.differs = mode{isOneWay: role != Message}, false
	e.WriteString(prefix)
	err := e.root(v, declared)
	if err != nil { // Package cbor does not say which part has failed.
		e.walksAll = true
		return nil, cmp.Or(e.root(v, declared), err)
	}
	if _, isRaw := v.(CBOR); IsJSON(e.Bytes()) && !isRaw { // The output of a MarshalJSON is no payload in JSON.
		e.insert(len(mark), shortMark)
	}
	if e.differs && role == Argument {
		e.insert(0, mark)
	}
	if e.Cap() > maxSpare {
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
		return e.general(nil)
	}
	if declared != nil && declared.Kind() == reflect.Interface {
		return e.held(v, declared)
	}
	p := planOf(reflect.TypeOf(v))
	if p.has(walkToEncode) || p.base != nil || e.walksAll {
		return e.value(reflect.ValueOf(v), p)
	}
	e.differs = p.has(jsonForm)
	return precise.MarshalToBuffer(v, &e.Buffer)
}

// Unmarshal decodes data into the value that into points to. Struct fields that it does not
// have are left out.
func Unmarshal(data []byte, into any) error { return lenient.unmarshal(data, into) }

// UnmarshalStrict is like [Unmarshal], but fields that the value does not have are an error.
func UnmarshalStrict(data []byte, into any) error { return strict.unmarshal(data, into) }

func (m *pair) unmarshal(data []byte, into any) (err error) {
	defer catch(&err) // The data is from another process, and unmarshalers get it.
	v := reflect.ValueOf(into).Elem()
	p := planOf(v.Type())
	if !p.has(walkToDecode) {
		if err = m[0].Unmarshal(data, into); err == nil || !p.has(holdsAny) {
			return err
		}
		v.SetZero() // It may be half full.
	}
	if err := m[0].Wellformed(data); err != nil {
		return err
	}
	d := decoder{reader: reader{data}, modes: m}
	return d.value(v, p)
}

// first has package cbor decode the first item of data into v.
func (m *pair) first(data []byte, v reflect.Value, p *plan) (rest []byte, err error) {
	into := v.Addr().Interface()
	if rest, err = m[0].UnmarshalFirst(data, into); err == nil || !p.has(holdsAny) {
		return rest, err
	}
	v.SetZero() // It may be half full.
	rest, other := m[1].UnmarshalFirst(data, into)
	if other != nil {
		return nil, err
	}
	replace(v, p, narrowed)
	return rest, nil
}
