package value

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// A payload is a value as it travels between nodes, in one of three forms:
//
//	raw    a []byte, as it is
//	CBOR   mark, then the value
//	JSON   mark, embedded, its length, then the text
//
// The mark tells the last two from the first. To decoders it means "CBOR follows", and they skip
// it. Its spelling is longer than necessary, so no file begins with it. Nodes of earlier releases
// do not write it, so their payloads may be raw or CBOR, and they cannot read JSON.
const (
	mark     = "\xda\x00\x00\xd9\xf7" // Tag 55799, in five bytes instead of three.
	embedded = "\xd9\x01\x06"         // Tag 262: the text in the following byte string is JSON.
)

// Nothing is the payload of an empty struct.
var Nothing = []byte(mark + "\xa0")

// IsNothing reports whether data is the payload of an empty struct.
func IsNothing(data []byte) bool { return string(data) == mark+"\xa0" || string(data) == "\xa0" }

// Encode returns the payload of v.
func Encode(v any) ([]byte, error) { return marshal(v, mark) }

// EncodeRaw returns the payload of data, usually data itself.
func EncodeRaw(data []byte) []byte {
	if !bytes.HasPrefix(data, []byte(mark)) {
		return data
	}
	return appendBytes([]byte(mark), data)
}

// Encode returns the payload of j. If the reader is a node of an earlier release, isOld, it is
// CBOR.
func (j JSON) Encode(isOld bool) ([]byte, error) {
	j = j.OrNull()
	if isOld {
		return fromJSON(mark, j)
	}
	b := make([]byte, 0, len(mark)+len(embedded)+9+len(j))
	return appendBytes(append(append(b, mark...), embedded...), j), nil
}

// appendBytes appends data as a byte string of CBOR.
func appendBytes(b, data []byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, 0x5b), uint64(len(data))), data...)
}

// errUntyped is about bytes that come for something else.
var errUntyped = errors.New("bytes have arrived: both sides must declare the same type")

// Decode decodes a payload into the value that into points to. If strict is set, struct fields
// that it does not have are an error. isOld is called if it matters whether data is from a node of
// an earlier release.
func Decode(data []byte, into any, strict bool, isOld func() bool) error {
	text, isJSON, err := jsonIn(data)
	switch {
	case err != nil:
		return err
	case isJSON:
		return text.decode(into, strict)
	case !bytes.HasPrefix(data, []byte(mark)) && !isOld():
		return errUntyped
	case strict:
		return UnmarshalStrict(data, into)
	}
	return Unmarshal(data, into)
}

// DecodeRaw returns the []byte whose payload is data.
func DecodeRaw(data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, []byte(mark)) {
		return data, nil
	}
	return decodeMarked(data)
}

func decodeMarked(data []byte) (raw []byte, err error) {
	if IsNothing(data) {
		return nil, nil
	}
	if err := Decode(data, &raw, true, nil); err != nil {
		return nil, fmt.Errorf("%w: both sides must declare the same type, and JSON has bytes as base64", err)
	}
	return raw, nil
}

// DecodeJSON returns the value of a payload as JSON. isOld is as in [Decode].
func DecodeJSON(data []byte, isOld func() bool) (JSON, error) {
	text, isJSON, err := jsonIn(data)
	switch {
	case err != nil:
		return nil, err
	case isJSON:
		return ParseJSON(text)
	case !bytes.HasPrefix(data, []byte(mark)) && !isOld():
		return toJSON(appendBytes(nil, data))
	}
	return toJSON(data)
}

// jsonIn returns the text of a payload, if that is JSON. The text is a part of data, and not
// checked.
func jsonIn(data []byte) (text JSON, ok bool, err error) {
	rest, ok := bytes.CutPrefix(data, []byte(mark+embedded))
	if !ok {
		return nil, false, nil
	}
	r := reader{rest}
	major, n, _, err := r.head()
	if err == nil && (major != majorBytes || n != uint64(len(r.rest))) {
		err = errCut
	}
	return r.rest, true, err
}

// plainError returns the error of a decoder without the name of its package.
func plainError(err error) error {
	if text, ok := strings.CutPrefix(err.Error(), "json: "); ok {
		return errors.New(text)
	}
	return err
}

// isNamedForCBOR reports whether a part of t has a name in CBOR that package encoding/json does
// not know, or a form that only CBOR has. Such types get JSON by way of CBOR.
func isNamedForCBOR(t reflect.Type) bool { return shapeOf(t).named }

// isNamed is isNamedForCBOR without a cache. Types in seen have been searched.
func isNamed(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t == timeType {
		return false
	}
	seen[t] = true
	if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		return false
	}
	if encodesItself(t) {
		return true
	}
	switch t.Kind() {
	case reflect.Map, reflect.Pointer, reflect.Slice, reflect.Array:
		return isNamed(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			name, options, _ := strings.Cut(f.Tag.Get("cbor"), ",")
			other, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name != "" && name != cmp.Or(other, f.Name) || strings.Contains(options, "keyasint") || strings.Contains(options, "toarray") {
				return true
			}
			if travels(f) && isNamed(f.Type, seen) {
				return true
			}
		}
	}
	return false
}
