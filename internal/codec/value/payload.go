package value

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// A payload is an encoded value that nodes exchange. It has one of four forms:
//
//	raw    a []byte, as it is
//	CBOR   mark, then the value
//	JSON   mark, tagEmbedded, its length, then the text
//	tagged taggedPrefix, the length, then bytes that are read like the JSON of their base64
//
// The mark distinguishes the others from the first. It is the self-described CBOR tag, which decoders
// skip. Its encoding is longer than necessary, so that no ordinary file begins with it.
const mark = "\xda\x00\x00\xd9\xf7" // Tag 55799, in five bytes instead of three.

// The JSON of a Go value is not always its converted CBOR: a UUID is text in one and bytes in the other. So a side
// that has received JSON also sends JSON. The caller sends first, and does not know which format the endpoint
// reads. If the two forms of its argument differ, it writes the mark twice. A Go endpoint ignores that. An
// endpoint that reads JSON answers with AskForJSON, and the caller sends the argument again as JSON.

// AskForJSON is the payload with which an endpoint asks for its argument as JSON.
var AskForJSON = []byte(mark + "\xff")

// IsAskForJSON reports whether data is [AskForJSON].
func IsAskForJSON(data []byte) bool { return string(data) == mark+"\xff" }

// HasJSONForm reports whether data is an argument whose sender has a better form for a reader of JSON.
func HasJSONForm(data []byte) bool { return bytes.HasPrefix(data, []byte(mark+mark)) }

// IsJSON reports whether data is a payload in JSON.
func IsJSON(data []byte) bool { return bytes.HasPrefix(data, []byte(mark+tagEmbedded)) }

// IsBinary reports whether a value of type t is bytes in CBOR, and has no text of its own. t may be nil.
func IsBinary(t reflect.Type) bool {
	if t == nil {
		return false
	}
	p := planOf(indirect(t))
	return p.writes&textual == 0 && (p.base == bytesType || p.writes&byBinary != 0)
}

// IsByteSlice reports whether t is a slice of bytes whose JSON is the base64 of its CBOR. t may be nil.
func IsByteSlice(t reflect.Type) bool {
	if t == nil || t.Kind() != reflect.Slice {
		return false
	}
	return t.Elem() == bytesType.Elem() && planOf(t).writes == 0
}

// Nothing is the payload of an empty struct.
var Nothing = []byte(mark + "\xa0")

// IsNothing reports whether data is the payload of an empty struct.
func IsNothing(data []byte) bool { return string(data) == mark+"\xa0" }

// A Role is the part that a value plays in a call.
type Role uint8

// If the reader cannot decode an Argument or a Result, the caller gets that error. An undecodable Message would
// end the reader's stream, so the sender refuses every message that a reader of the same type would reject.
const (
	Message Role = iota
	Argument
	Result
)

// Encode returns the payload of v as a [Message]. The error names the part of v that cannot be sent.
func Encode(v any) ([]byte, error) { return marshal(v, nil, mark, Message) }

// EncodeAs returns the payload of v as a value of the declared type, which may be an interface.
func EncodeAs(v any, declared reflect.Type, role Role) ([]byte, error) {
	return marshal(v, declared, mark, role)
}

// EncodeJSON returns the payload of v for a reader of JSON.
func EncodeJSON(v any) ([]byte, error) {
	if text, ok := v.(string); ok && len(text) > maxSmall && utf8.ValidString(text) {
		return encodeLongText(text), nil
	}
	text, err := marshalJSON(v)
	if err != nil {
		return nil, err
	}
	return text.Encode(), nil
}

// encodeLongText returns the JSON payload of text, which must be valid UTF-8. It encodes the text in pieces, because
// package json would make four copies of a whole text, and keep one in its pool.
func encodeLongText(text string) []byte {
	b := appendBytes(append(make([]byte, 0, len(text)+len(text)/16), mark+tagEmbedded...), nil)
	start := len(b)
	b = append(b, '"')
	var part bytes.Buffer
	enc := json.NewEncoder(&part)
	enc.SetEscapeHTML(false)
	for text != "" {
		n := min(len(text), 16<<10)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n++
		}
		part.Reset()
		_ = enc.Encode(text[:n])                                       // It cannot fail for a string.
		b, text = append(b, part.Bytes()[1:part.Len()-2]...), text[n:] // Without the quotes and the newline.
	}
	b = append(b, '"')
	binary.BigEndian.PutUint64(b[start-8:], uint64(len(b)-start))
	return b
}

// EncodeRaw returns the payload of data. That is data itself, unless data begins with the mark.
func EncodeRaw(data []byte) []byte {
	if !bytes.HasPrefix(data, []byte(mark)) {
		return data
	}
	return appendBytes([]byte(mark), data)
}

// Encode returns the payload of j.
func (j JSON) Encode() []byte {
	j = j.OrNull()
	b := make([]byte, 0, PayloadSize(len(j)))
	return appendBytes(append(append(b, mark...), tagEmbedded...), j)
}

// longBytes is the first byte of a CBOR byte string whose length takes eight bytes.
const longBytes = majorBytes<<5 | 27

// PayloadSize returns the length of the payload of a JSON text of n bytes.
func PayloadSize(n int) int { return len(mark) + len(tagEmbedded) + 9 + n }

// appendBytes appends data as a byte string of CBOR.
func appendBytes(b, data []byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, longBytes), uint64(len(data))), data...)
}

// errUntyped is the error of raw bytes that arrive where another type is expected.
var errUntyped = errors.New("bytes have arrived: both sides must declare the same type")

// Decode decodes a payload into the value that into points to. If isStrict is set, an unknown struct field is an error,
// unless it is zero.
func Decode(data []byte, into any, isStrict bool) error {
	modes := lenient
	if isStrict {
		modes = strict
	}
	text, isJSON, err := jsonIn(data)
	switch {
	case err != nil:
		return err
	case isJSON:
		return text.decode(into, modes)
	case !bytes.HasPrefix(data, []byte(mark)):
		return errUntyped
	}
	return modes.decode(data, into)
}

// DecodeRaw returns the []byte whose payload is data.
func DecodeRaw(data []byte) ([]byte, error) {
	if !bytes.HasPrefix(data, []byte(mark)) {
		return data, nil
	}
	return decodeMarked(data)
}

// decodeMarked returns the []byte in a CBOR or JSON payload.
func decodeMarked(data []byte) (raw []byte, err error) {
	if IsNothing(data) {
		return nil, nil
	}
	if raw, ok := taggedIn(data); ok {
		return raw, nil
	}
	if text, isJSON, err := jsonIn(data); isJSON && err == nil {
		if raw, ok := text.FromBase64(); ok { // This is much faster than package json.
			return raw, nil
		}
	}
	if err := Decode(data, &raw, true); err != nil {
		return nil, fmt.Errorf("%w: both sides must declare the same type, and JSON has bytes as base64", err)
	}
	return raw, nil
}

// DecodeJSON returns the value of a payload as JSON.
func DecodeJSON(data []byte) (JSON, error) {
	text, isJSON, err := jsonIn(data)
	switch {
	case err != nil:
		return nil, err
	case isJSON && len(text) <= maxSmall: // A copy does not keep the batch alive in which the text has arrived.
		return TakeJSON(bytes.Clone(text))
	case isJSON:
		return TakeJSON(text)
	case !bytes.HasPrefix(data, []byte(mark)):
		return Base64(data), nil
	}
	return toJSON(data)
}

// jsonIn returns the text of a JSON payload. The text may be a slice of data, and is not validated.
func jsonIn(data []byte) (text JSON, ok bool, err error) {
	if raw, ok := taggedIn(data); ok {
		return Base64(raw), true, nil
	}
	rest, ok := bytes.CutPrefix(data, []byte(mark+tagEmbedded))
	if !ok {
		return nil, false, nil
	}
	r := reader{rest}
	major, n, _, err := r.head()
	if err == nil && (major != majorBytes || n != uint64(len(r.rest))) {
		err = errTruncated
	}
	return r.rest, true, err
}

// plainError returns the error of a decoder without the name of its package.
func plainError(err error) error {
	if err == nil {
		return nil
	}
	if text, ok := strings.CutPrefix(err.Error(), "json: "); ok {
		return errors.New(text)
	}
	return err
}
