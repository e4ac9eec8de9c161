// Package escape escapes control characters in untrusted text, so that terminals, system journals and pagers do not
// interpret them.
package escape

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON escapes every invisible character of a document except newlines: control characters, among
// them DEL and U+0080 to U+009F, marks that change the direction of text, and the like. Encoders
// leave those as they are, but only within strings, so the meaning of the document stays the same.
// Bytes that are not UTF-8 become U+FFFD.
//
// The document may also be a stream of lines, or YAML that has such strings in double quotes.
func JSON(document []byte) []byte {
	rest := document
	for len(rest) > 0 && isPlainASCII(rest[0]) { // Most documents are ASCII.
		rest = rest[1:]
	}
	if utf8.Valid(rest) && bytes.IndexFunc(rest, isHidden) < 0 {
		return document
	}
	out := bytes.NewBuffer(make([]byte, 0, len(document)+len(document)/8))
	for _, r := range string(document) {
		if !isHidden(r) {
			out.WriteRune(r)
			continue
		}
		var halves [2]uint16
		for _, half := range utf16.AppendRune(halves[:0], r) {
			// Package fmt is too slow here: a document may have millions of such characters.
			out.Write(hex.AppendEncode(append(out.AvailableBuffer(), `\u`...), []byte{byte(half >> 8), byte(half)}))
		}
	}
	return out.Bytes()
}

// isPlainASCII reports whether c is a printable ASCII character or a newline.
func isPlainASCII(c byte) bool { return ' ' <= c && c < 0x7F || c == '\n' }

// isHidden reports whether JSON escapes r.
func isHidden(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' && r != '\n' || r == 0x7F
	}
	return !unicode.IsGraphic(r)
}

// IsJSON reports whether JSON may be used for an HTTP body with that Content-Type.
func IsJSON(contentType string) bool {
	return strings.Contains(contentType, "json") || strings.HasPrefix(contentType, "text/event-stream")
}
