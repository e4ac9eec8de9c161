package value

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/base/jsonscan"
	"github.com/tandem-actors/tandem/internal/base/jsonzero"
)

// JSON is a value as compact JSON text. It is sent unchanged. A Go endpoint decodes it as package encoding/json
// does, and answers in JSON.
type JSON []byte

// Null is the JSON of no value.
const Null = "null"

// OrNull returns j, or null if it is empty.
func (j JSON) OrNull() JSON {
	if len(j) == 0 {
		return JSON(Null)
	}
	return j
}

// ParseJSON returns the JSON value in data. Text that is not UTF-8 is an error.
func ParseJSON(data []byte) (JSON, error) {
	if i := badByte(data); i >= 0 { // encoding/json would replace the byte silently.
		return nil, fmt.Errorf("value is not JSON: byte %d is not UTF-8", i)
	}
	if jsonscan.IsCompact(data) {
		return bytes.Clone(data), nil
	}
	var b bytes.Buffer
	b.Grow(len(data))
	if err := json.Compact(&b, data); err != nil {
		if len(bytes.TrimSpace(data)) == 0 {
			err = errors.New("nothing there")
		}
		return nil, fmt.Errorf("value is not JSON: %w", err)
	}
	return b.Bytes(), nil
}

// TakeJSON returns the JSON value in data, which the caller must not use any more. It does not copy a long or compact
// text.
func TakeJSON(data []byte) (JSON, error) {
	if isPlainString(data) || jsonscan.IsCompact(data) && utf8.Valid(data) {
		return data, nil
	}
	if len(data) <= maxSmall || !utf8.Valid(data) || !json.Valid(data) {
		return ParseJSON(data)
	}
	text := data[:0]
	inString := false
	isEscaped := false
	for _, c := range data {
		if inString || c > ' ' {
			text = append(text, c)
		}
		inString, isEscaped = inString != (c == '"' && !isEscaped), c == '\\' && !isEscaped
	}
	return text, nil
}

// Text returns a JSON string. text must be valid UTF-8.
func Text(text string) JSON {
	b, err := json.Marshal(text)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return b
}

// badByte returns the index of the first byte that is not UTF-8, or -1.
func badByte(data []byte) int {
	if utf8.Valid(data) {
		return -1
	}
	i := 0
	for {
		r, size := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && size == 1 {
			return i
		}
		i += size
	}
}

// decode decodes j into the value that into points to.
func (j JSON) decode(into any, modes *decodeModes) (err error) {
	defer catch(&err)
	j = j.Unmarked()
	v := reflect.ValueOf(into).Elem()
	p := planOf(v.Type())
	if !p.has(cborForm) {
		if err := j.decodeStd(v, p, modes == strict); err != nil || !jsonMayNotFit(j, p) {
			return err
		}
	}
	data, err := fromJSON(j, true)
	if err == nil && p.has(cborForm) {
		d := decoder{reader: reader{data}, modes: modes, fromJSON: true}
		err = d.value(v, p)
	}
	if err != nil || !jsonMayNotFit(j, p) {
		return err
	}
	c := fitChecker{reader: reader{data}, fromJSON: true}
	return c.value(p)
}

// decodeStd decodes j into v with encoding/json.
func (j JSON) decodeStd(v reflect.Value, p *plan, strict bool) error {
	// A Decoder would first copy j into a growing buffer, which is slow for long strings.
	if text, ok := reflect.TypeAssert[*string](v.Addr()); ok {
		if err := json.Unmarshal(j, text); err != nil {
			return plainError(err)
		}
		return nil
	}
	err := gojson.Decode(j, v.Addr().Interface(), func(text []byte, into any) error {
		if strict {
			return jsonzero.Decode(text, into, true /* useNumber */)
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		return d.Decode(into)
	})
	if err != nil {
		return plainError(err)
	}
	return j.convertNumbers(v, p)
}

// convertNumbers replaces every json.Number in the interfaces of v, which was decoded from j, by a uint64, an int64 or a
// float64, as if the number had arrived in CBOR.
func (j JSON) convertNumbers(v reflect.Value, p *plan) (err error) {
	replace(v, p, func(part any) any {
		n, ok := part.(json.Number)
		if !ok {
			return part
		}
		number, bad := numberInAny(n.String())
		err = cmp.Or(err, bad)
		return number
	})
	if err == nil {
		return nil
	}
	named := gojson.Check(j, p.typ, func(part []byte, t reflect.Type) (err error) {
		if t.Kind() == reflect.Interface && (part[0] == '-' || isDigit(part[0])) {
			_, err = numberInAny(string(part))
		}
		return err
	})
	return cmp.Or(named, refuse("%v", err))
}

// numberInAny returns what an interface gets for a JSON number.
func numberInAny(n string) (any, error) {
	if u, err := strconv.ParseUint(n, 10, 64); err == nil {
		return u, nil
	}
	if i, err := strconv.ParseInt(n, 10, 64); err == nil {
		return i, nil
	}
	f, err := strconv.ParseFloat(n, 64)
	switch {
	case err != nil:
		return f, fmt.Errorf("is the number %.40s, which is out of range: declare a big.Int or a json.Number", n)
	case gojson.IsRounded(n, 64):
		return f, fmt.Errorf("is the integer %.40s, which an interface would round to a float64: declare a big.Int or a json.Number", n)
	}
	return f, nil
}

// CBOR is a value in CBOR. It is sent unchanged.
type CBOR []byte

// MarshalCBOR implements cbor.Marshaler.
func (c CBOR) MarshalCBOR() ([]byte, error) { return c, nil }

// UnmarshalCBOR implements cbor.Unmarshaler.
func (c *CBOR) UnmarshalCBOR(data []byte) error {
	*c = bytes.Clone(data)
	return nil
}
