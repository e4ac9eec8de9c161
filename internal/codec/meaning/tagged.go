package meaning

import (
	"bytes"
	"strconv"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
)

// OfTagged returns the hash of a value in the format of package tagged. It reports false if that is damaged.
func OfTagged(data []byte) (Hash, bool) {
	text, parts := tagged.Unpack(data)
	return (&jsonReader{hasTags: true, parts: parts}).sum(text)
}

// maxTags is how many tags within each other are understood. Each level reads its text again.
const maxTags = 32

// tag reads an object behind its brace, if that is a tag whose content has no order, or names a part. Otherwise it reads
// nothing, and reports false. The index of a part depends on the order of all before it, so the part takes its place.
func (r *jsonReader) tag() bool {
	if r.peek() != '"' || r.rest[1] != '$' || r.tags == maxTags {
		return false
	}
	content := jsonReader{rest: r.rest}
	name := string(content.token())
	isList := content.peek() == '['
	var read func()
	switch {
	case isList && (name == `"$set"` || name == `"$frozenset"`): // These are equal in Python.
		read = func() { r.take('['); r.addSet('s', r.item) }
	case isList && name == `"$dict"`:
		read = r.dict
	case isList && name == `"$array"`:
		read = func() { r.take('['); r.addText('a', r.part()); r.addList(r.item) }
	case name == `"$bytes"`:
		read = func() { r.addText('b', r.part()) }
	case name == `"$secret"`:
		read = func() { r.form = append(r.form, '*'); r.whole(r.part()) }
	default:
		return false
	}
	start := content.rest
	content.skip()
	if content.peek() != '}' { // It is a dict that has such a key among others.
		return false
	}
	r.rest = start
	r.tags++
	read()
	r.tags--
	r.rest = content.rest[1:]
	return true
}

// skip reads a value, and adds nothing.
func (r *jsonReader) skip() {
	for depth := 0; ; {
		switch {
		case r.take('[') || r.take('{'):
			depth++
		case r.take(']') || r.take('}'):
			depth--
		default:
			r.token()
		}
		if depth == 0 {
			return
		}
	}
}

// dict adds a list of pairs.
func (r *jsonReader) dict() {
	r.take('[')
	if r.hasNote() { // Its key depends on the order.
		r.take('[')
		r.token()
		r.form = append(r.form, '#') // Otherwise it would look like a list before the dict.
		r.addList(r.item)
	}
	r.addMap(func() bool {
		if r.take(']') {
			return false
		}
		isPair := r.take('[') && r.item()
		r.isDamaged = r.isDamaged || !isPair
		return isPair
	}, func() { r.addList(r.item) })
}

// hasNote reports whether the next two pairs have the same text as their key. The first then has a note on the others.
func (r *jsonReader) hasNote() bool {
	first, second := jsonReader{rest: r.rest}, jsonReader{rest: r.rest}
	if !first.take('[') || first.peek() != '"' {
		return false
	}
	second.skip()
	return second.take('[') && bytes.HasPrefix(second.rest, first.token())
}

// part reads an index, and returns that part. Each serves once, because a small value could stand for many copies.
func (r *jsonReader) part() []byte {
	if c := r.peek(); '0' <= c && c <= '9' {
		if i, err := strconv.Atoi(string(r.token())); err == nil && i < len(r.parts) && r.parts[i] != nil {
			part := r.parts[i]
			r.parts[i] = nil
			return part
		}
	}
	r.isDamaged = true
	return nil
}
