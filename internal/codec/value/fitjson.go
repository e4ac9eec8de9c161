package value

import (
	"bytes"
	"reflect"
)

// A listCounter saves most JSON the conversion to CBOR that a [fitChecker] needs. It reads JSON that has been decoded
// already, and so is valid.
type listCounter struct{ rest []byte }

// fits reads a value for the type of p, and reports whether each list that an array gets is known to have its length. If
// p is nil, the value has no arrays.
func (c *listCounter) fits(p *plan) bool {
	for p != nil && p.has(holdsArray) && p.typ.Kind() == reflect.Pointer {
		p = p.elem
	}
	if p != nil && !p.has(holdsArray) {
		p = nil
	}
	switch first := c.peek(); {
	case first == '"':
		c.text()
	case first != '[' && first != '{':
		size := 1
		for size < len(c.rest) && !endsLiteral(c.rest[size]) {
			size++
		}
		c.rest = c.rest[size:]
	case p != nil && (p.reads != 0 || p.isArray): // The type has a form of its own.
		return false
	default:
		return c.parts(p, first == '{')
	}
	return true
}

// endsLiteral reports whether c ends a number, true, false or null within a list or an object.
func endsLiteral(c byte) bool { return c == ',' || c == ']' || c == '}' }

// parts reads a list or an object, and reports whether each list that an array gets is known to have its length.
func (c *listCounter) parts(p *plan, isObject bool) bool {
	count := 0
	for c.rest = c.rest[1:]; c.peek() != ']' && c.rest[0] != '}'; count++ {
		var part *plan
		if p != nil {
			part = p.elem
		}
		if isObject {
			name := c.text()
			if p != nil && p.typ.Kind() == reflect.Struct {
				if bytes.IndexByte(name, '\\') >= 0 {
					return false
				}
				if i := p.indexOf(name); i >= 0 {
					part = p.fields[i].plan
				}
			}
		}
		if !c.fits(part) {
			return false
		}
	}
	c.rest = c.rest[1:]
	return p == nil || p.typ.Kind() != reflect.Array || count == p.typ.Len()
}

// peek skips white space and separators, and returns the next byte.
func (c *listCounter) peek() byte {
	for c.rest[0] <= ' ' || c.rest[0] == ',' || c.rest[0] == ':' {
		c.rest = c.rest[1:]
	}
	return c.rest[0]
}

// text reads a string, and returns what is between its quotes.
func (c *listCounter) text() (inner []byte) {
	size := quotedSize(c.rest)
	inner, c.rest = c.rest[1:size-1], c.rest[size:]
	return inner
}
