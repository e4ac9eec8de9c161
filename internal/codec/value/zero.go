package value

import (
	"bytes"
	"errors"
	"reflect"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/internal/base/jsonzero"
)

// A strict decoder ignores an unknown field that is zero. Package cbor cannot do that, and does not say which field it
// has refused. So after such a refusal, the decoder walks through the rest of the value itself.

// isUnknownField reports whether package cbor has refused a field that the type lacks.
func isUnknownField(err error) bool {
	_, ok := errors.AsType[*cbor.UnknownFieldError](err)
	return ok
}

// isContainer reports whether package cbor decodes the type part by part, so that a [decoder] can do that in its place.
func (p *plan) isContainer() bool {
	isWhole := p.isLeaf || p.base != nil || p.typ == tagType
	return !isWhole && p.typ.Kind() != reflect.Interface
}

// unknownField skips the value of a field that the type lacks, or refuses it.
func (d *decoder) unknownField(name []byte) error {
	item, err := d.item()
	if err != nil || d.modes != strict {
		return err
	}
	if d.fromJSON {
		if text, err := toJSON(item); err == nil && jsonzero.Is(text) {
			return nil
		}
	} else if r := (reader{item}); r.zero() {
		return nil
	}
	return refuse("has the unknown field %.60q", name)
}

// zero reports whether the next item of well-formed CBOR is what an [encoder] writes for a zero value. It reads all of
// the item only if so. CBOR tells more than JSON: no text but the empty one is zero, and neither is an item with the tag
// of a time or of a pointer, because the zero of both is null.
func (r *reader) zero() bool {
	r.skipMarks()
	r.cut(tagOther)
	if r.cut(tagEmbedded) {
		text, err := r.content()
		return err == nil && jsonzero.Is(text)
	}
	if r.cutNull() || r.cut("\xf4") { // The second is false.
		return true
	}
	major, n, size, err := r.head()
	if err != nil {
		return false
	}
	switch major {
	case majorUint:
		return n == 0
	case majorSimple:
		isFloat := size >= 2
		return isFloat && n == 0
	case majorText:
		text, err := r.bytes(major, n)
		return err == nil && len(text) == 0
	case majorBytes:
		var uuid [16]byte
		data, err := r.bytes(major, n)
		return err == nil && (len(data) == 0 || bytes.Equal(data, uuid[:]))
	case majorArray, majorMap:
		return r.zeroParts(major, n)
	}
	return false
}

// errNotZero ends the reading of a list or a map.
var errNotZero = errors.New("a part is not zero")

// zeroParts reports whether the n parts of a list or a map are those of an empty list or a zero struct.
func (r *reader) zeroParts(major byte, n uint64) bool {
	return r.parts(n, func(int) error {
		if major == majorArray || !r.cutFieldName() || !r.zero() {
			return errNotZero
		}
		return nil
	}) == nil
}

// cutFieldName reads a key, and reports whether it is likely the name of a field. A map has the others as its keys.
func (r *reader) cutFieldName() bool {
	major, n, _, err := r.head()
	if err != nil || major != majorText {
		return false
	}
	name, err := r.bytes(major, n)
	return err == nil && jsonzero.MayNameField(name)
}
