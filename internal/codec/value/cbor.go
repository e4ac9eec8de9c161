package value

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Major types and tags of CBOR (RFC 8949).
const (
	majorUint = iota
	majorNegative
	majorBytes
	majorText
	majorArray
	majorMap
	majorTag
	majorSimple
	majorNone // The major type of no item.

	tagTime        = 0
	tagEpoch       = 1
	tagBig         = 2
	tagNegativeBig = 3
	tagJSON        = 262

	itemFalse = 0xf4
	itemTrue  = 0xf5
	itemNull  = 0xf6

	itemFloat32 = 0xfa // Four bytes follow.
	itemFloat64 = 0xfb // Eight bytes follow.

	indefinite = math.MaxUint64 // The length of an item that ends with a break code.
	breakCode  = 0xff           // The break code.
)

// Tags as they are encoded.
const (
	// shortMark is tag 55799, "CBOR follows", in its usual spelling.
	shortMark = "\xd9\xd9\xf7"
	// tagEmbedded is tag 262: the text in the following byte string is JSON.
	tagEmbedded = "\xd9\x01\x06"
	// tagPointer is tag 22098, an indirection. It tells a pointer to a nil value from a nil pointer.
	tagPointer = "\xd9\x56\x52"
	// tagOther is a tag of our own. It says that the item is not for the type's UnmarshalCBOR.
	tagOther = "\xda\x74\x6e\x64\x6d"
)

var errTruncated = errors.New("the value is cut")

// appendHead appends the head of an item in its shortest form.
func appendHead(b []byte, major byte, n uint64) []byte {
	major <<= 5
	switch {
	case n < 24:
		return append(b, major|byte(n))
	case n <= math.MaxUint8:
		return append(b, major|24, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, major|25), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, major|27), n)
}

// appendInt appends an integer.
func appendInt(b []byte, n int64) []byte {
	if n < 0 {
		return appendHead(b, majorNegative, uint64(^n))
	}
	return appendHead(b, majorUint, uint64(n))
}

// A reader reads items of CBOR from rest.
type reader struct{ rest []byte }

// head reads the head of an item. size is the number of bytes that follow the first one.
func (r *reader) head() (major byte, argument uint64, size int, err error) {
	if len(r.rest) == 0 {
		return 0, 0, 0, errTruncated
	}
	first := r.rest[0]
	major, low := first>>5, first&31
	switch {
	case low < 24:
		r.rest = r.rest[1:]
		return major, uint64(low), 0, nil
	case low == 31:
		r.rest = r.rest[1:]
		return major, indefinite, 0, nil
	case low > 27:
		return 0, 0, 0, fmt.Errorf("byte %#x begins no value", first)
	}
	size = 1 << (low - 24)
	if len(r.rest) < 1+size {
		return 0, 0, 0, errTruncated
	}
	var full [8]byte
	copy(full[8-size:], r.rest[1:])
	r.rest = r.rest[1+size:]
	return major, binary.BigEndian.Uint64(full[:]), size, nil
}

// bytes reads the content of a text or byte string of length n.
func (r *reader) bytes(major byte, n uint64) (all []byte, err error) {
	if n != indefinite {
		if n > uint64(len(r.rest)) {
			return nil, errTruncated
		}
		all, r.rest = r.rest[:n], r.rest[n:]
		return all, nil
	}
	for len(r.rest) > 0 && r.rest[0] != breakCode {
		m, n, _, err := r.head()
		if err != nil {
			return nil, err
		}
		if m != major || n == indefinite {
			return nil, errors.New("a part of a string is no string")
		}
		part, err := r.bytes(major, n)
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	if len(r.rest) == 0 {
		return nil, errTruncated
	}
	r.rest = r.rest[1:]
	return all, nil
}

// content reads a text or byte string.
func (r *reader) content() ([]byte, error) {
	major, n, _, err := r.head()
	if err == nil && major != majorText && major != majorBytes {
		err = errors.New("neither text nor bytes have arrived")
	}
	if err != nil {
		return nil, err
	}
	return r.bytes(major, n)
}

// item reads the next item of well-formed CBOR, and returns it.
func (r *reader) item() ([]byte, error) {
	start := r.rest
	major, n, _, err := r.head()
	if err != nil {
		return start[:len(start)-len(r.rest)], err
	}
	skip := func(int) error {
		_, err := r.item()
		return err
	}
	switch {
	case major == majorBytes || major == majorText:
		_, err = r.bytes(major, n)
	case major == majorMap && n != indefinite:
		err = r.parts(2*n, skip)
	case major == majorMap || major == majorArray:
		err = r.parts(n, skip)
	case major == majorTag:
		err = skip(0)
	}
	return start[:len(start)-len(r.rest)], err
}

// cut skips prefix, and reports whether it was there.
func (r *reader) cut(prefix string) (found bool) {
	r.rest, found = bytes.CutPrefix(r.rest, []byte(prefix))
	return found
}

// cutNull skips null or undefined, and reports whether one was there.
func (r *reader) cutNull() bool { return r.cut("\xf6") || r.cut("\xf7") }

// skipMarks skips the self-described CBOR tags, which have no meaning for the value.
func (r *reader) skipMarks() {
	for r.cut(mark) || r.cut(shortMark) {
		continue
	}
}

// parts calls part for each of the n elements of an array or entries of a map. n may be indefinite.
func (r *reader) parts(n uint64, part func(i int) error) error {
	for i := range n {
		if n == indefinite && len(r.rest) > 0 && r.rest[0] == breakCode {
			r.rest = r.rest[1:]
			return nil
		}
		if err := part(int(i)); err != nil {
			return err
		}
	}
	return nil
}
