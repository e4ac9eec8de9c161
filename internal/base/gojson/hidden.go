package gojson

import "bytes"

// Up to release 0.6, Go wrote a whole float as 10, and programs of that time refuse 10.0 for an integer. A writer seldom
// knows who will read its value, or through which gateway. So between processes, and in stored results, a whole float of
// Go has hiddenFraction in place of its fraction. To an earlier release that is white space. This release reveals the
// fraction where a value leaves for a reader that takes it.
//
// Such JSON is compact otherwise, and no JSON string can contain a tab.
const hiddenFraction = "\t"

// Hide returns compact JSON from Go with the fractions of its whole floats hidden. It does not change text.
func Hide(text []byte) []byte {
	if !bytes.Contains(text, []byte(fraction)) {
		return text
	}
	hidden := make([]byte, 0, len(text))
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			hidden = append(hidden, c)
			i++
		case c == '"':
			inString = !inString
		case c == '.' && !inString && endsInteger(text, i, fraction):
			hidden = append(hidden, hiddenFraction...)
			i += len(fraction) - 1
			continue
		}
		hidden = append(hidden, text[i])
	}
	return hidden
}

// Reveal undoes [Hide]. It does not change text, which need not be valid.
func Reveal(text []byte) []byte { return replaceHidden(text, fraction) }

// AsBefore returns text without its hidden fractions, as release 0.6 wrote it.
func AsBefore(text []byte) []byte { return replaceHidden(text, "") }

func replaceHidden(text []byte, with string) []byte {
	if len(text) == 0 || text[0] == '"' {
		return text
	}
	var replaced []byte
	copied := 0
	for i := 0; ; i += len(hiddenFraction) {
		distance := bytes.Index(text[i:], []byte(hiddenFraction))
		if distance < 0 {
			break
		}
		if i += distance; endsInteger(text, i, hiddenFraction) {
			replaced, copied = append(append(replaced, text[copied:i]...), with...), i+len(hiddenFraction)
		}
	}
	if copied == 0 {
		return text
	}
	return append(replaced, text[copied:]...)
}

// endsInteger reports whether compact JSON has an integer before the index i, and then suffix as the end of that value.
func endsInteger(text []byte, i int, suffix string) bool {
	after, hasSuffix := bytes.CutPrefix(text[i:], []byte(suffix))
	before := bytes.TrimRight(text[:i], "0123456789")
	if !hasSuffix || len(before) == i {
		return false
	}
	before = bytes.TrimSuffix(before, []byte("-"))
	beginsValue := len(before) == 0 || bytes.ContainsAny(before[len(before)-1:], "[:,")
	return beginsValue && (len(after) == 0 || bytes.ContainsAny(after[:1], "]},"))
}
