package value

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// Data is a value to send that is either raw bytes or JSON. Pools and the gateway use it, because they learn
// which it is only at run time. Data is not copied for a receiver on the same node, so its sender must not change it.
type Data struct {
	Bytes []byte // If not nil, these bytes are the value. They may be empty.
	JSON  JSON
	// AsBase64 says that Bytes stand for their [Base64], which a reader may also decode as a string. Only
	// [Undecoded.SentBytes] tells that from other text. If Bytes have spare capacity, Encode may move them within it.
	AsBase64 bool
	// IsKept says that the argument is bytes which the caller keeps until the pool fetches them. Bytes and JSON are nil.
	IsKept bool
}

// kept is the payload of an argument with [Data].IsKept. It is no valid CBOR, so any other reader refuses it.
const kept = mark + "\xfe"

// Encode returns the payload of d.
func (d Data) Encode() []byte {
	switch {
	case d.IsKept:
		return []byte(kept)
	case d.Bytes == nil:
		return d.JSON.Encode()
	case !d.AsBase64:
		return EncodeRaw(d.Bytes)
	}
	return slices.Insert(d.Bytes, 0, binary.BigEndian.AppendUint32([]byte(taggedPrefix), uint32(len(d.Bytes)))...)
}

// taggedPrefix begins the payload of bytes that stand for their base64 text, but travel as they are. Most readers want
// the bytes, so the text is made only for a reader that needs it. The prefix has tag 22 of CBOR, "expected conversion
// to base64", and four bytes of length follow. The tag is longer than necessary, so that no encoder writes it.
const taggedPrefix = mark + "\xd9\x00\x16\x5a"

// taggedIn returns the bytes in a payload with [taggedPrefix]. They are a slice of data.
func taggedIn(data []byte) (raw []byte, ok bool) {
	rest, ok := bytes.CutPrefix(data, []byte(taggedPrefix))
	if !ok || len(rest) < 4 || uint64(binary.BigEndian.Uint32(rest)) != uint64(len(rest)-4) {
		return nil, false
	}
	return rest[4:], true
}

// Undecoded is a received value whose receiver decides at run time whether to decode it as bytes or as JSON.
type Undecoded struct{ payload []byte }

// Defer returns the payload data without decoding it.
func Defer(data []byte) Undecoded { return Undecoded{data} }

// IsKept reports whether u only stands for bytes that its caller keeps; see [Data].IsKept.
func (u Undecoded) IsKept() bool { return string(u.payload) == kept }

// IsBytes reports whether the sender has sent a []byte.
func (u Undecoded) IsBytes() bool {
	if rest, isMarked := bytes.CutPrefix(u.payload, []byte(mark)); isMarked {
		return len(rest) > 0 && rest[0] == longBytes // See EncodeRaw.
	}
	return true
}

// IsCBOR reports whether the sender has sent CBOR, as Go does unless its reader asks for JSON.
func (u Undecoded) IsCBOR() bool {
	_, isBase64 := taggedIn(u.payload)
	isOther := IsJSON(u.payload) || isBase64 || u.IsBytes()
	return bytes.HasPrefix(u.payload, []byte(mark)) && !isOther
}

// SentBytes returns the value if the sender has sent bytes, raw or as [Data.AsBase64].
func (u Undecoded) SentBytes() (data []byte, ok bool) {
	if data, ok := taggedIn(u.payload); ok {
		return data, true
	}
	item, isMarked := bytes.CutPrefix(u.payload, []byte(mark))
	isByteString := isMarked && len(item) > 0 && item[0]>>5 == majorBytes // As for a named type of Go.
	if !u.IsBytes() && !isByteString {
		return nil, false
	}
	data, err := u.Bytes()
	return data, err == nil
}

// IsNothing reports whether the sender has sent an empty struct.
func (u Undecoded) IsNothing() bool { return string(u.payload) == string(Nothing) }

// Bytes returns the value as [DecodeRaw] does, but never returns nil without an error.
func (u Undecoded) Bytes() ([]byte, error) {
	data, err := DecodeRaw(u.payload)
	if data == nil && err == nil {
		data = []byte{}
	}
	return data, err
}

// JSON returns the value as [DecodeJSON] does. It may reuse the payload, so u must not be used afterwards.
func (u Undecoded) JSON() (JSON, error) {
	return DecodeJSON(u.payload)
}

// Base64 returns data as a JSON string in base64.
func Base64(data []byte) JSON {
	b := append(make([]byte, 0, Base64Size(len(data))), '"')
	return append(base64.StdEncoding.AppendEncode(b, data), '"')
}

// Base64Size returns the length of the result of [Base64] for n bytes.
func Base64Size(n int) int { return base64.StdEncoding.EncodedLen(n) + len(`""`) }

// strictBase64 rejects text that is not the only encoding of its bytes.
var strictBase64 = base64.StdEncoding.Strict()

// FromBase64 is the inverse of [Base64]. ok is false if j is anything that Base64 does not return.
func (j JSON) FromBase64() (data []byte, ok bool) {
	content, ok := unquote(j)
	if !ok || len(content)%4 != 0 {
		return nil, false
	}
	// Most other text fails here, before the whole buffer is allocated.
	var start [48]byte
	if _, err := strictBase64.Decode(start[:], content[:min(len(content), 64)]); err != nil {
		return nil, false
	}
	data = make([]byte, strictBase64.DecodedLen(len(content)))
	n, err := strictBase64.Decode(data, content)
	if err != nil || Base64Size(n) != len(j) { // The decoder skips newlines.
		return nil, false
	}
	return data[:n], true
}

// unquote returns text without its first and last byte, if both are quotes.
func unquote(text []byte) (content []byte, ok bool) {
	if len(text) < 2 || text[0] != '"' || text[len(text)-1] != '"' {
		return nil, false
	}
	return text[1 : len(text)-1], true
}

// isPlainString reports whether text is a JSON string without escapes, such as base64. It is many times faster
// than the scanner of package json.
func isPlainString(text []byte) bool {
	content, ok := unquote(text)
	if !ok {
		return false
	}
	hasSpecialByte := bytes.IndexByte(content, '"') >= 0 || bytes.IndexByte(content, '\\') >= 0 || hasControlByte(content)
	return !hasSpecialByte && utf8.Valid(content)
}

// hasControlByte reports whether text has a byte below a space. It tests eight bytes at a time.
func hasControlByte(text []byte) bool {
	const ones = 0x0101010101010101
	for ; len(text) >= 8; text = text[8:] {
		// The subtraction sets a high bit that was clear only if some byte is below a space.
		if word := binary.LittleEndian.Uint64(text); (word-ones*' ')&^word&(ones*0x80) != 0 {
			return true
		}
	}
	return bytes.ContainsFunc(text, func(r rune) bool { return r < ' ' })
}
