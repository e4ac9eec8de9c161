// Package textfile turns the bytes of a file that a person has saved into text.
package textfile

import (
	"bytes"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/tandem-actors/tandem/internal/base/must"
)

// Decode returns the text of data without its byte order mark, which says whether data is UTF-8 or UTF-16. Broken UTF-16
// becomes U+FFFD. Without a mark, all bytes stay as they are, because a file's name or a secret need not be UTF-8.
func Decode(data []byte) string {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return string(must.Get(text, err))
}

// BrokenLine returns the number of the first line that is not valid UTF-16, or 0. text is what [Decode] has made of data.
// In UTF-8, which stays as it is, U+FFFD is a character like any other.
func BrokenLine(data []byte, text string) int {
	before, _, hasMark := strings.Cut(text, "\uFFFD")
	if !hasMark || utf8.Valid(data) || !utf8.ValidString(text) {
		return 0
	}
	return 1 + max(strings.Count(before, "\n"), strings.Count(before, "\r"))
}

// HintBroken says what to do about a [BrokenLine].
const HintBroken = "the file may be cut off: copy it again, or correct the line and save the file as UTF-8"

// NewReader is [Decode] for a stream.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// EncodeLike returns text in the encoding that the byte order mark of file names, so that it can be appended to that file.
func EncodeLike(file []byte, text string) []byte {
	for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
		encoder := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder()
		if bytes.HasPrefix(file, must.Get(encoder.Bytes([]byte("\uFEFF")))) {
			return must.Get(encoder.Bytes([]byte(text)))
		}
	}
	return []byte(text)
}
