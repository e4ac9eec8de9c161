package value

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"unicode/utf8"
)

// Data is a value to send that is either raw bytes or JSON. Pools and the gateway use it, because they learn
// which it is only at run time. Data is not copied for a receiver on the same node, so its sender must not change it.
type Data struct {
	Bytes []byte // If not nil, these bytes are the value. They may be empty.
	JSON  JSON
	// WasBytes says that JSON is the result of [Base64]. Only [Undecoded.SentBytes] tells that from other text.
	WasBytes bool
}

// Encode returns the payload of d. isOld is as in [Decode].
func (d Data) Encode(isOld func() bool) ([]byte, error) {
	if d.Bytes != nil {
		return EncodeRaw(d.Bytes), nil
	}
	old := isOld()
	if d.WasBytes && !old {
		b := append(make([]byte, 0, PayloadSize(len(d.JSON))), base64Prefix...)
		return append(binary.BigEndian.AppendUint32(b, uint32(len(d.JSON))), d.JSON...), nil
	}
	return d.JSON.Encode(old)
}

// base64Prefix begins the payload of JSON that stands for bytes. Its length takes four bytes, and that of all other
// JSON eight. Every release reads both.
const base64Prefix = mark + tagEmbedded + "\x5a"

// Undecoded is a received value whose receiver decides at run time whether to decode it as bytes or as JSON.
type Undecoded struct {
	payload []byte
	isOld   bool // The payload has no mark and is from an earlier release, so it may be raw or CBOR.
}

// Defer returns the payload data without decoding it. isOld is as in [Decode].
func Defer(data []byte, isOld func() bool) Undecoded {
	return Undecoded{data, !bytes.HasPrefix(data, []byte(mark)) && isOld()}
}

// IsBytes reports whether it is certain that the sender has sent a []byte.
func (u Undecoded) IsBytes() bool {
	if rest, isMarked := bytes.CutPrefix(u.payload, []byte(mark)); isMarked {
		return len(rest) > 0 && rest[0] == longBytes // See EncodeRaw.
	}
	return !u.isOld
}

// SentBytes returns the value if it is certain that the sender has sent bytes, raw or as [Data.WasBytes].
func (u Undecoded) SentBytes() (data []byte, ok bool) {
	if !u.IsBytes() && !bytes.HasPrefix(u.payload, []byte(base64Prefix)) {
		return nil, false
	}
	data, err := u.Bytes()
	return data, err == nil
}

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
	return DecodeJSON(u.payload, func() bool { return u.isOld })
}

// Base64 returns data as a JSON string in base64.
func Base64(data []byte) JSON {
	text := append(make([]byte, 0, Base64Size(len(data))), '"')
	return append(base64.StdEncoding.AppendEncode(text, data), '"')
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

// TakeBase64 is [JSON.FromBase64] for a caller that does not use j after a success. It decodes j in place, which
// saves a large allocation. After a failure, j is unchanged.
func (j JSON) TakeBase64() (data []byte, ok bool) {
	rest, ok := unquote(j)
	if !ok || len(rest)%4 != 0 {
		return nil, false
	}
	var decoded [pieceSize]byte
	for data = j[:0]; len(rest) > 0; {
		piece := rest[:min(len(rest), pieceSize/3*4)]
		rest = rest[len(piece):]
		n, err := strictBase64.Decode(decoded[:], piece)
		// The decoder skips newlines, and only the last piece may have padding.
		if err != nil || strictBase64.EncodedLen(n) != len(piece) || len(rest) > 0 && n != pieceSize {
			text := Base64(data)
			copy(j, text[:len(text)-1]) // This restores the part that was overwritten.
			return nil, false
		}
		data = append(data, decoded[:n]...)
	}
	return data, true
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
	return ok && bytes.IndexByte(content, '"') < 0 && bytes.IndexByte(content, '\\') < 0 &&
		!hasControlByte(content) && utf8.Valid(content)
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
