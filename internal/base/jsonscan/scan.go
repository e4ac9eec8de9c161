// Package jsonscan recognizes compact JSON, several times faster than package encoding/json.
//
// A node passes most values on without decoding them, but it must check each one. This package is the shortcut for the
// usual case. Whatever it does not recognize goes to encoding/json, which has the last word and explains errors.
package jsonscan

// maxDepth is how deeply a recognized value may be nested.
const maxDepth = 100

// IsCompact reports whether text is one value that [Len] recognizes.
func IsCompact(text []byte) bool { return len(text) > 0 && Len(text) == len(text) }

// Len returns the length of the JSON value at the start of text. It returns 0 if the value is invalid, has white space
// outside of strings, or is nested deeply. Like encoding/json, it does not check that strings are UTF-8.
func Len(text []byte) int { return value(text, 0, maxDepth) }

// The following functions get the index at which a token begins. They return the index after it, or 0.

func value(text []byte, i, depth int) int {
	switch at(text, i) {
	case '"':
		return quoted(text, i)
	case '[':
		return elements(text, i, depth, ']')
	case '{':
		return elements(text, i, depth, '}')
	case 't':
		return word(text, i, "true")
	case 'f':
		return word(text, i, "false")
	case 'n':
		return word(text, i, "null")
	}
	return number(text, i)
}

// elements scans an array or an object, which ends with the byte end.
func elements(text []byte, i, depth int, end byte) int {
	if depth == 0 {
		return 0
	}
	if at(text, i+1) == end {
		return i + 2
	}
	for {
		if end == '}' {
			if i = quoted(text, i+1); i == 0 || at(text, i) != ':' {
				return 0
			}
		}
		switch i = value(text, i+1, depth-1); {
		case i > 0 && at(text, i) == end:
			return i + 1
		case i == 0 || at(text, i) != ',':
			return 0
		}
	}
}

func quoted(text []byte, i int) int {
	if at(text, i) != '"' {
		return 0
	}
	for i++; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return i + 1
		case c < ' ':
			return 0
		case c == '\\':
			switch i++; at(text, i) {
			case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
			case 'u':
				for digit := 1; digit <= 4; digit++ {
					if !isHex(at(text, i+digit)) {
						return 0
					}
				}
			default:
				return 0
			}
		}
	}
	return 0
}

func word(text []byte, i int, want string) int {
	if end := i + len(want); end <= len(text) && string(text[i:end]) == want {
		return end
	}
	return 0
}

func number(text []byte, i int) int {
	if at(text, i) == '-' {
		i++
	}
	if at(text, i) == '0' {
		i++
	} else {
		i = digits(text, i)
	}
	if i > 0 && at(text, i) == '.' {
		i = digits(text, i+1)
	}
	if c := at(text, i); i > 0 && (c == 'e' || c == 'E') {
		if sign := at(text, i+1); sign == '+' || sign == '-' {
			i++
		}
		i = digits(text, i+1)
	}
	return i
}

func digits(text []byte, i int) int {
	if !isDigit(at(text, i)) {
		return 0
	}
	for isDigit(at(text, i)) {
		i++
	}
	return i
}

// at returns the byte at index i, or 0 after the end of text.
func at(text []byte, i int) byte {
	if i < len(text) {
		return text[i]
	}
	return 0
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isHex(c byte) bool {
	lower := c | 0x20 // ASCII letters of both cases differ only in this bit.
	return isDigit(c) || 'a' <= lower && lower <= 'f'
}
