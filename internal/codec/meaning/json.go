package meaning

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"
)

// OfJSON returns the hash of plain JSON. It reports false if text is no JSON.
func OfJSON(text []byte) (Hash, bool) { return (&jsonReader{}).sum(text) }

// A jsonReader turns valid JSON into its form.
type jsonReader struct {
	form
	rest []byte // What has not been read.

	isDamaged bool

	hasTags bool
	parts   [][]byte // Those that were used are nil.
	tags    int      // How many the reader is within.
}

func (r *jsonReader) sum(text []byte) (Hash, bool) {
	r.whole(text)
	return r.cut(0), !r.isDamaged
}

// whole adds the value that text is.
func (r *jsonReader) whole(text []byte) {
	if !json.Valid(text) { // This also limits the depth.
		r.isDamaged = true
		return
	}
	outer := r.rest
	r.rest = text
	r.value()
	r.rest = outer
}

// peek skips spaces and separators, and returns the next byte.
func (r *jsonReader) peek() byte {
	for c := r.rest[0]; c <= ' ' || c == ',' || c == ':'; c = r.rest[0] {
		r.rest = r.rest[1:]
	}
	return r.rest[0]
}

// take reads the next byte if it is c.
func (r *jsonReader) take(c byte) bool {
	if r.peek() != c {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

// token reads a string with its quotes, a number or a word.
func (r *jsonReader) token() []byte {
	r.peek()
	token := r.rest[:tokenLength(r.rest)]
	r.rest = r.rest[len(token):]
	return token
}

// tokenLength returns the length of the string, number or word with which text begins.
func tokenLength(text []byte) int {
	isString := text[0] == '"'
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case isString && c == '\\':
			i++
		case isString && c == '"':
			return i + 1
		case !isString && strings.IndexByte(" \t\r\n,]}", c) >= 0:
			return i
		}
	}
	return len(text)
}

func (r *jsonReader) value() {
	switch c := r.peek(); {
	case r.take('['):
		r.addList(r.item)
	case r.take('{'):
		r.object()
	case c == '"':
		r.text(r.token())
	case c == '-' || '0' <= c && c <= '9':
		r.number(r.token())
	default:
		r.addText('w', r.token())
	}
}

// item adds the next item of a list, or else reads the end of that.
func (r *jsonReader) item() bool {
	if r.take(']') {
		return false
	}
	r.value()
	return true
}

func (r *jsonReader) object() {
	if r.hasTags && r.tag() {
		return
	}
	r.addMap(func() bool {
		if r.take('}') {
			return false
		}
		r.text(r.token())
		return true
	}, r.value)
}

func (r *jsonReader) text(quoted []byte) {
	text := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') >= 0 {
		var decoded string
		_ = json.Unmarshal(quoted, &decoded)                                  // It is valid.
		if text = []byte(decoded); bytes.ContainsRune(text, utf8.RuneError) { // That stands for any lone surrogate.
			r.addText('q', quoted)
			return
		}
	}
	r.addText('"', text)
}

// number adds the significant digits of a number, and its exponent. It rounds nothing.
func (r *jsonReader) number(token []byte) {
	digits, exponent := token, int64(0)
	if i := bytes.IndexAny(token, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(string(token[i+1:]), 10, 32); err != nil {
			r.addText('w', token)
			return
		}
		digits = token[:i]
	}
	kind := byte('n')
	if digits[0] == '-' { // The zeros differ, too.
		kind, digits = '-', digits[1:]
	}
	if whole, fraction, ok := bytes.Cut(digits, []byte(".")); ok {
		digits, exponent = append(bytes.Clone(whole), fraction...), exponent-int64(len(fraction))
	}
	short := bytes.TrimRight(digits, "0")
	exponent += int64(len(digits) - len(short))
	if len(short) == 0 {
		exponent = 0
	}
	r.addText(kind, bytes.TrimLeft(short, "0"))
	r.form = append(strconv.AppendInt(r.form, exponent, 10), ';')
}

// TrimFloats returns JSON without the ".0" at the end of its numbers. It returns text itself if there is none.
func TrimFloats(text []byte) []byte {
	var trimmed []byte
	copied := 0
	for i := 0; i < len(text); {
		if c := text[i]; c != '"' && (c < '0' || c > '9') {
			i++
			continue
		}
		if i += tokenLength(text[i:]); bytes.HasSuffix(text[copied:i], []byte(".0")) {
			trimmed, copied = append(trimmed, text[copied:i-len(".0")]...), i
		}
	}
	if copied == 0 {
		return text
	}
	return append(trimmed, text[copied:]...)
}
