package value

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/gojson"
)

// toJSON converts CBOR to JSON, and keeps the order of keys. As in encoding/json, bytes become base64, times
// become text, and integer keys become names. A value that JSON cannot express is an error.
func toJSON(data []byte) (JSON, error) {
	return convert(func(out *output) error {
		w := &jsonWriter{reader: reader{data}, out: out}
		if err := w.value(MaxDepth); err != nil {
			return fmt.Errorf("value has no form in JSON: %w", err)
		}
		if len(w.rest) > 0 {
			return errors.New("value has no form in JSON: more follows it")
		}
		return nil
	})
}

// A jsonWriter reads CBOR, and writes JSON to out.
type jsonWriter struct {
	reader
	out     *output
	scratch [32]byte // For the digits of a number.
}

// value writes the next item, which may be nested that many levels.
func (w *jsonWriter) value(levels int) error {
	if levels < 0 {
		return tooDeep()
	}
	major, n, size, err := w.head()
	if err != nil {
		return err
	}
	switch major {
	case majorUint, majorNegative:
		w.out.write(w.integer(major, n))
	case majorBytes:
		b, err := w.bytes(major, n)
		if err != nil {
			return err
		}
		w.base64(b)
	case majorText:
		b, err := w.bytes(major, n)
		if err != nil {
			return err
		}
		return w.string(b)
	case majorArray:
		w.out.byte('[')
		if err := w.elements(n, levels-1); err != nil {
			return err
		}
		w.out.byte(']')
	case majorMap:
		return w.object(n, levels-1)
	case majorTag:
		return w.tagged(n, levels-1)
	case majorSimple:
		return w.simple(n, size)
	}
	return nil
}

// integer returns the digits of an integer. They are valid until the next number is written.
func (w *jsonWriter) integer(major byte, n uint64) []byte {
	switch {
	case major == majorUint:
		return strconv.AppendUint(w.scratch[:0], n, 10)
	case n == math.MaxUint64:
		return []byte("-18446744073709551616")
	}
	return strconv.AppendUint(append(w.scratch[:0], '-'), n+1, 10)
}

// list calls part for each of n parts of an item, and writes commas between them.
func (w *jsonWriter) list(n uint64, part func(i int) error) error {
	return w.parts(n, func(i int) error {
		if i > 0 {
			w.out.byte(',')
		}
		return part(i)
	})
}

// elements writes the n elements of an array.
func (w *jsonWriter) elements(n uint64, levels int) error {
	return w.list(n, func(i int) error {
		if err := w.value(levels); err != nil {
			return withinEntry(err, reflect.Value{}, i)
		}
		return nil
	})
}

// object writes a map of n entries.
func (w *jsonWriter) object(n uint64, levels int) error {
	w.out.byte('{')
	var numbers numericNames
	err := w.list(n, func(int) error {
		major, n, _, err := w.head()
		if err != nil {
			return err
		}
		var name []byte
		switch major {
		case majorText:
			name, err = w.bytes(major, n)
		case majorUint, majorNegative:
			name = bytes.Clone(w.integer(major, n))
		default:
			err = errors.New("a key is neither text nor an integer")
		}
		if err != nil {
			return err
		}
		numbers.add(name)
		if err := w.string(name); err != nil {
			return err
		}
		w.out.byte(':')
		if err := w.value(levels); err != nil {
			return within(err, reflect.Value{}, fmt.Sprintf(".%.60s", name))
		}
		return nil
	})
	if err != nil {
		return err
	}
	w.out.byte('}')
	return numbers.check()
}

// numericNames collects the names in an object that are integers, the non-negative ones first. It detects
// duplicates such as the keys 1 and "1", which differ in CBOR but not in JSON.
type numericNames [2][]uint64

func (names *numericNames) add(name []byte) {
	digits, _ := bytes.CutPrefix(name, []byte("-"))
	if len(digits) == 0 || len(digits) > 20 || !isDigit(digits[0]) { // A uint64 has at most 20 digits.
		return
	}
	if digits[0] == '0' && len(digits) > 1 { // No integer is written with a leading zero.
		return
	}
	if n, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
		sign := len(name) - len(digits)
		names[sign] = append(names[sign], n)
	}
}

// check returns an error if a name was added twice.
func (names *numericNames) check() error {
	for sign, numbers := range names {
		slices.Sort(numbers)
		for i := 1; i < len(numbers); i++ {
			if numbers[i] == numbers[i-1] {
				return fmt.Errorf(`two keys are "%s%d"`, "-"[:sign], numbers[i])
			}
		}
	}
	return nil
}

// pieceSize is how many bytes of a long string are converted at a time. Base64 needs a multiple of 3.
const pieceSize = 3 << 10

// base64 writes data as text in base64.
func (w *jsonWriter) base64(data []byte) {
	var text [pieceSize / 3 * 4]byte
	w.out.byte('"')
	for piece := range slices.Chunk(data, pieceSize) {
		w.out.write(base64.StdEncoding.AppendEncode(text[:0], piece))
	}
	w.out.byte('"')
}

// string writes text, with the escapes of encoding/json other than those for HTML.
func (w *jsonWriter) string(text []byte) error {
	if !utf8.Valid(text) {
		return fmt.Errorf("byte %d of a text is not UTF-8; return bytes, which become base64", badByte(text))
	}
	w.out.byte('"')
	for {
		i := bytes.IndexFunc(text, needsEscape)
		if i < 0 {
			break
		}
		r, size := utf8.DecodeRune(text[i:])
		w.out.write(text[:i])
		if short := strings.IndexRune("\"\\\b\f\n\r\t", r); short >= 0 {
			w.out.write([]byte{'\\', `"\bfnrt`[short]})
		} else {
			w.out.write(hex.AppendEncode(append(w.scratch[:0], `\u`...), []byte{byte(r >> 8), byte(r)}))
		}
		text = text[i+size:]
	}
	w.out.write(text)
	w.out.byte('"')
	return nil
}

// needsEscape reports whether r is escaped in a JSON string.
func needsEscape(r rune) bool {
	switch r {
	case '"', '\\', '\u2028', '\u2029': // The last two end a line in JavaScript.
		return true
	}
	return r < ' '
}

// encode writes v, a float or a time.
func (w *jsonWriter) encode(v any) error {
	text, err := gojson.Marshal(v)
	if err != nil {
		return plainError(err)
	}
	w.out.write(text)
	return nil
}

// tagged writes the item that follows a tag.
func (w *jsonWriter) tagged(tag uint64, levels int) error {
	switch tag {
	case tagEpoch:
		start := w.rest
		if _, _, _, err := w.head(); err != nil { // A number consists of its head only.
			return err
		}
		var t time.Time
		if err := Unmarshal(append([]byte{majorTag<<5 | tagEpoch}, start[:len(start)-len(w.rest)]...), &t); err != nil {
			return err
		}
		return w.encode(t)
	case tagBig, tagNegativeBig, tagJSON:
		major, n, _, err := w.head()
		if err == nil && major != majorBytes {
			err = fmt.Errorf("tag %d is not followed by bytes", tag)
		}
		if err != nil {
			return err
		}
		b, err := w.bytes(major, n)
		if err != nil {
			return err
		}
		if tag == tagJSON {
			text, err := ParseJSON(b)
			w.out.write(text)
			return err
		}
		v := new(big.Int).SetBytes(b)
		if tag == tagNegativeBig {
			v.Not(v)
		}
		w.out.write(v.Append(nil, 10))
		return nil
	}
	return w.value(levels)
}

// simple writes a value that has no parts. A floating-point number has size bytes.
func (w *jsonWriter) simple(n uint64, size int) error {
	switch size {
	case 2: // Half precision is rare, so package cbor decodes it.
		var f float64
		if err := Unmarshal(binary.BigEndian.AppendUint16([]byte{majorSimple<<5 | 25}, uint16(n)), &f); err != nil {
			return err
		}
		return w.float(f, 32)
	case 4:
		return w.float(float64(math.Float32frombits(uint32(n))), 32)
	case 8:
		return w.float(math.Float64frombits(n), 64)
	}
	switch n {
	case 20:
		w.out.write([]byte("false"))
	case 21:
		w.out.write([]byte("true"))
	case 22, 23: // Null and undefined.
		w.out.write([]byte(Null))
	default:
		return fmt.Errorf("simple value %d", n)
	}
	return nil
}

// float writes a number as encoding/json writes one of that many bits, but never as an integer.
func (w *jsonWriter) float(f float64, bits int) error {
	switch size := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return refuse("is %v: %s", f, gojson.AdviceForNaN)
	case size == 0 || size > 1e-5 && size < 1e20: // These have no exponent, and need no allocation.
		w.out.write(gojson.AsFloat(strconv.AppendFloat(w.scratch[:0], f, 'f', -1, bits)))
		return nil
	case bits == 32:
		return w.encode(float32(f))
	}
	return w.encode(f)
}
