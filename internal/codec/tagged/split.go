package tagged

import (
	"bytes"
	"iter"
)

// items yields the items of a JSON array, or the members of an object. Unlike package json, it copies nothing, and the
// end of text may be missing.
func items(text []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := text; len(rest) > 0 && rest[0] != ']' && rest[0] != '}'; {
			end := 1 + lengthUpTo(rest[1:], ',')
			next := bytes.TrimSpace(rest[1:end])
			if len(next) == 0 || !yield(next) {
				return
			}
			rest = rest[end:]
		}
	}
}

// item returns one of the [items] of text, or nil.
func item(text []byte, index int) []byte {
	for found := range items(text) {
		if index == 0 {
			return found
		}
		index--
	}
	return nil
}

// splitMember returns the name of a member, with its quotes, and the value.
func splitMember(member []byte) (name string, value []byte) {
	end := lengthUpTo(member, ':')
	return string(member[:end]), bytes.TrimSpace(member[min(len(member), end+1):])
}

// lengthUpTo returns how many bytes come before the next separator, or before the end of the enclosing value.
func lengthUpTo(text []byte, separator byte) int {
	depth, isQuoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			isQuoted = !isQuoted
		case !isQuoted:
			closes := c == ']' || c == '}'
			switch {
			case c == '[' || c == '{':
				depth++
			case depth == 0 && (closes || c == separator):
				return i
			case closes:
				depth--
			}
		}
	}
	return len(text)
}
