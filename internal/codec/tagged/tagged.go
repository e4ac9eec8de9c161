// Package tagged knows the format in which Python functions and their own callers exchange values: JSON with tags such
// as {"$tuple":[1,2]}. A value with bytes is packed: [Magic], the length of a head, the head, and the bytes. Runs keep
// that as base64 text. The module _tagged of the Python package defines the format.
//
// Nodes pass such values on as they are. They only show them to people, and keep other bytes from passing for them.
//
// A client declares a packed argument in its content type. Between nodes and in the queue, it has no mark, as in earlier
// releases. Instead, a plain argument that begins alike gets another encoding of the same value: see [Escape] and
// value.AsPlain. Only a pool tells the difference, and passes it on to its worker.
package tagged

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"
)

const (
	// Magic begins a packed value.
	Magic = "\x89TANDEM\x00\x01"
	// Format is the parameter "format" of the content type of a packed argument.
	Format = "tandem-values"

	magicText = `"iVRBTkRFTQAB` // Magic as JSON.
	headStart = len(Magic) + 4
	alignment = 16
)

// HasMagic reports whether data begins like a packed value.
func HasMagic(data []byte) bool { return bytes.HasPrefix(data, []byte(Magic)) }

// HasMagicText reports whether JSON begins like a packed value, and is not escaped.
func HasMagicText(text []byte) bool { return bytes.HasPrefix(text, []byte(magicText)) }

// MayHaveMagicText reports whether JSON may begin like a packed value once its escapes are decoded.
func MayHaveMagicText(text []byte) bool {
	text = bytes.TrimSpace(text)
	before, _, hasEscape := bytes.Cut(text[:min(len(text), len(magicText))], []byte(`\`))
	return HasMagicText(text) || hasEscape && bytes.HasPrefix([]byte(magicText), before)
}

// Escape returns JSON with the same value as text, which no pool takes for a packed value.
func Escape(text []byte) []byte {
	if trimmed := bytes.TrimSpace(text); HasMagicText(trimmed) {
		return slices.Concat([]byte(`"\u0069`), trimmed[len(`"i`):])
	}
	return text
}

// IsArguments reports whether JSON or packed bytes are the arguments of a function in this format, whose last member is
// "$exact". The function then answers in it, too. Gateways also recognize by this a client that declares no format.
func IsArguments(data []byte) bool {
	if HasMagicText(data) {
		data = fromText(data, headEnd(fromText(data, headStart)))
	}
	if HasMagic(data) {
		data, _ = splitHead(data)
	}
	return bytes.HasSuffix(data, []byte(`{"$exact":1}`)) || bytes.HasSuffix(data, []byte(`,"$exact":1}`))
}

// fromText decodes about size bytes of base64 in a JSON string, whose end may be missing.
func fromText(text []byte, size int) []byte {
	text = bytes.Trim(text, `"`)
	text = text[:min(len(text), base64.StdEncoding.EncodedLen(size))]
	data, _ := base64.StdEncoding.AppendDecode(nil, text) // It returns all that comes before an error.
	return data
}

// headEnd returns where the head of a packed value ends, which may be beyond the end of data.
func headEnd(data []byte) int {
	if len(data) < headStart {
		return headStart
	}
	return headStart + int(min(binary.BigEndian.Uint32(data[len(Magic):]), 1<<30))
}

// splitHead returns the JSON of a packed value, and the list with the lengths of its parts.
func splitHead(data []byte) (value, lengths []byte) {
	head := data[min(len(data), headStart):min(len(data), headEnd(data))]
	return item(head, 0), item(head, 1)
}
