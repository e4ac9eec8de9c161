package keys

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// utf16Order returns the byte order of a file in UTF-16, which Notepad and Windows PowerShell write. It
// returns nil for any other file.
func utf16Order(data []byte) byteOrder {
	switch {
	case len(data) < 2:
		return nil
	case data[0] == 0xFF && data[1] == 0xFE, data[0] != 0 && data[1] == 0:
		return binary.LittleEndian
	case data[0] == 0xFE && data[1] == 0xFF, data[0] == 0 && data[1] != 0:
		return binary.BigEndian
	}
	return nil
}

type byteOrder interface {
	binary.ByteOrder
	binary.AppendByteOrder
}

// decodeText returns the text of a file as UTF-8, without a byte order mark, and with "\n" at the ends
// of lines.
func decodeText(data []byte) string {
	if order := utf16Order(data); order != nil {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	text := string(bytes.TrimPrefix(data, []byte("\uFEFF")))
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
}

// encodeLike returns text in the encoding of file, so that it can be appended to that file.
func encodeLike(file []byte, text string) (data []byte) {
	order := utf16Order(file)
	if order == nil {
		return []byte(text)
	}
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

// isBlank reports whether r is a space, or an invisible character that comes with pasted text.
func isBlank(r rune) bool {
	switch r {
	case '\uFEFF', '\u200B', '\x1A': // A byte order mark, a zero-width space, and the end of a DOS file.
		return true
	}
	return unicode.IsSpace(r)
}

// lines calls take for each line that is neither empty nor a comment. It returns the first error,
// with the number of its line.
func lines(text string, take func(line string) error) (first error) {
	number := 0
	for line := range strings.Lines(text) {
		number++
		if line = strings.TrimFunc(line, isBlank); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if err := take(line); err != nil && first == nil {
			first = fmt.Errorf("line %d: %w", number, err)
		}
	}
	return first
}

// words returns the words of a line, up to a comment at its end.
func words(line string) []string {
	all := strings.FieldsFunc(line, isBlank)
	for i, word := range all {
		// Only a line with two words has a token in the second one, and a token may begin with #.
		mayBeToken := i == 1 && len(all) == 2 && len(word) >= minToken
		if strings.HasPrefix(word, "#") && !mayBeToken {
			return all[:i]
		}
	}
	return all
}
