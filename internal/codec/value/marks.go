package value

import "bytes"

// JavaScript writes a number from 2^53 to 10^21 as an integer, and our code for it reads such an integer as a BigInt.
// To keep the two apart, that code writes numberMark after the digits of a number. Any reader of JSON takes the result
// for a float of the same value. Readers that tell floats from integers must get the integer.
const (
	numberMark      = "E0"
	minMarkedDigits = 16
)

// Unmarked returns j with an integer in place of each marked number, such as 10000000000000000E0. It does not change j,
// which need not be valid.
func (j JSON) Unmarked() JSON {
	if len(j) == 0 || j[0] == '"' || !bytes.Contains(j, []byte(numberMark)) {
		return j
	}
	var plain JSON
	copied := 0
	for i := 0; i < len(j); {
		switch {
		case j[i] == '"':
			i = endOfString(j, i)
		case isDigit(j[i]):
			start := i
			i = endOfNumber(j, i)
			if isMarked(j[start:i]) {
				plain = append(plain, j[copied:i-len(numberMark)]...)
				copied = i
			}
		default:
			i++
		}
	}
	if copied == 0 {
		return j
	}
	return append(plain, j[copied:]...)
}

// endOfString returns the index after the string whose first quote is at start.
func endOfString(text []byte, start int) int {
	for i := start + 1; ; {
		n := bytes.IndexByte(text[i:], '"')
		if n < 0 {
			return len(text)
		}
		backslashes := n - len(bytes.TrimRight(text[i:i+n], `\`))
		i += n + 1
		if backslashes%2 == 0 {
			return i
		}
	}
}

// endOfNumber returns the index after the number that has a digit at i.
func endOfNumber(text []byte, i int) int {
	for i < len(text) && (isDigit(text[i]) || isNumberSymbol(text[i])) {
		i++
	}
	return i
}

// isNumberSymbol reports whether a JSON number can have c beside its digits.
func isNumberSymbol(c byte) bool {
	switch c {
	case '.', 'e', 'E', '+', '-':
		return true
	}
	return false
}

func isMarked(number []byte) bool {
	digits, ok := bytes.CutSuffix(number, []byte(numberMark))
	return ok && len(digits) >= minMarkedDigits && !bytes.ContainsAny(digits, ".eE+-")
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
