package stored

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// Up to release 0.6, Go wrote a whole float as 10. Release 0.7.0 has hidden the fraction of 10.0 from programs of that time.
// Its results and messages have hiddenFraction in its place, and its queued arguments have the places beside them.
const (
	fraction = ".0"
	// hiddenFraction is white space in JSON that is compact otherwise. No JSON string can contain it.
	hiddenFraction = "\t"
)

// WithFractions returns a queued argument with the fractions of its whole floats. places has the distances between those,
// as varints.
func WithFractions(cut, places []byte) ([]byte, error) {
	if len(places) == 0 {
		return cut, nil
	}
	arg := make([]byte, 0, len(cut)+len(places)*len(fraction))
	for len(places) > 0 {
		distance, size := binary.Uvarint(places)
		if size <= 0 || distance > uint64(len(cut)) {
			return nil, errors.New("a fraction lies outside the argument")
		}
		arg = append(append(arg, cut[:distance]...), fraction...)
		cut, places = cut[distance:], places[size:]
	}
	return append(arg, cut...), nil
}

// HashedForms returns the other forms in which an argument from Go may be in the stored hash of a request: without the
// fractions of its whole floats, and with hidden ones. It returns none if arg has no such float.
func HashedForms(arg []byte) [][]byte {
	hidden := hide(arg)
	if len(hidden) == len(arg) {
		return nil
	}
	return [][]byte{replaceHidden(hidden, ""), hidden}
}

// hide returns compact JSON from Go with the fractions of its whole floats hidden. It does not change text.
func hide(text []byte) []byte {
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

// Reveal returns a stored result or message with its fractions. It does not change text, which need not be valid.
func Reveal(text []byte) []byte { return replaceHidden(text, fraction) }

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
