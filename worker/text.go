package worker

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"regexp"
)

// This file keeps long strings away from package json, which would scan them byte by byte,
// several times. Such strings are common: they are the base64 of programs that do not use
// binary frames.

// textStart matches a frame up to the quote that begins an argument or value.
var textStart = regexp.MustCompile(`[{,] ?"(arg|value)": ?"`)

// decode parses the JSON of a frame into f. The result may share memory with body.
func decode(body []byte, f *Frame) (header, error) {
	*f = Frame{}
	if h := (header{Frame: f}); len(body) <= large && decodePlain(body, &h) {
		return h, nil
	}
	*f = Frame{}
	h := header{Frame: f}
	if len(body) <= large {
		return h, json.Unmarshal(body, &h)
	}
	if at := textStart.FindSubmatchIndex(body[:1<<10]); at != nil {
		start := at[1] - 1
		end := start + 2 + bytes.IndexByte(body[start+1:], '"')
		before := body[:start:start]
		text := body[start:end:end]
		after := body[end:]
		// If a brace can close the frame here, the string is a member of the frame itself.
		if isLongText(text) && json.Valid(append(before, "0}"...)) {
			const placeholder = `"\/"`
			err := json.Unmarshal(bytes.Join([][]byte{before, after}, []byte(placeholder)), &h)
			member := &h.Value
			if string(body[at[2]:at[3]]) == "arg" {
				member = &h.Arg
			}
			if string(*member) == placeholder { // Otherwise a later member of that name has won.
				*member = text
			}
			return h, err
		}
	}
	return h, json.Unmarshal(body, &h)
}

// withoutText returns f as it is, unless its argument or value is a long plain string. Then
// it returns a copy of f without that member, and the name and the JSON of the member.
func withoutText(f *Frame) (rest *Frame, name string, text []byte) {
	if f.Bytes != nil {
		return f, "", nil
	}
	switch {
	case isLongText(f.Value):
		rest = new(*f)
		rest.Value = nil
		return rest, "value", f.Value
	case isLongText(f.Arg):
		rest = new(*f)
		rest.Arg = nil
		return rest, "arg", f.Arg
	}
	return f, "", nil
}

// quote returns text as a JSON string. The first and the last byte of text are not part of
// it, but room for the quotes.
func quote(text []byte) []byte {
	text[0], text[len(text)-1] = '"', '"'
	if !isLongText(text) {
		text, _ = json.Marshal(string(text[1 : len(text)-1])) // A string can always be encoded.
	}
	return text
}

// isLongText reports whether data is a long JSON string without escapes.
func isLongText(data []byte) bool {
	if len(data) <= large || data[0] != '"' || data[len(data)-1] != '"' {
		return false
	}
	data = data[1 : len(data)-1]
	if bytes.IndexByte(data, '"') >= 0 || bytes.IndexByte(data, '\\') >= 0 {
		return false
	}
	// Look for control characters, eight bytes at a time: subtracting a space from one sets its top bit.
	const ones = 0x0101010101010101
	for ; len(data) >= 8; data = data[8:] {
		if word := binary.LittleEndian.Uint64(data); (word-ones*' ')&^word&(ones*0x80) != 0 {
			return false
		}
	}
	return !bytes.ContainsFunc(data, func(r rune) bool { return r < ' ' })
}
