package value

import (
	"bytes"
	"reflect"
	"slices"
)

// fields writes the fields of the struct v. self, if not nil, is written first, see [selfName]. wholes has the
// paths of embedded structs that are written by their marshalers instead of field by field. If a field of such a
// struct is refused, fields starts over with that struct in wholes.
func (e *encoder) fields(v reflect.Value, p *plan, self []byte, wholes ...string) error {
	major := byte(majorMap)
	if p.isArray {
		major = majorArray
	}
	start, count := e.Len(), 0
	e.head(major, uint64(len(p.fields)))
	headSize := e.Len() - start
	if self != nil {
		e.text(selfName)
		e.Write(self)
		count++
	}
	for i := range p.fields {
		f, outer := &p.fields[i], e.mode
		if slices.Contains(wholes, f.whole) {
			continue
		}
		e.isOneWay = e.isOneWay && f.whole == ""
		isWritten, err := e.field(v, p, f, slices.Contains(wholes, f.path) && f.extra == marshaled)
		e.mode = outer
		if err != nil {
			if f.whole != "" && !isTooDeep(err) && !e.toJSON {
				e.Truncate(start)
				return e.fields(v, p, self, append(wholes, f.whole)...)
			}
			return within(err, v, "."+f.path)
		}
		if isWritten {
			count++
		}
	}
	// The head was written before the number of omitted fields was known.
	head := appendHead(e.scratch[:0], major, uint64(count))
	if len(head) != headSize {
		rest := bytes.Clone(e.Bytes()[start+headSize:])
		e.Truncate(start)
		e.Write(head)
		e.Write(rest)
	}
	copy(e.Bytes()[start:], head)
	return nil
}

// field writes a field of the struct owner, unless it is omitted. isNeeded forces an extra to be written.
func (e *encoder) field(owner reflect.Value, p *plan, f *field, isNeeded bool) (isWritten bool, err error) {
	inArray := p.isArray
	v, ok := read(owner, f.index)
	switch {
	case f.extra != noExtra && (!ok || !e.sendsExtra(owner, p, f, v, isNeeded)):
		return false, nil
	case f.extra != noExtra && inArray:
		return false, refuse("has no place in a struct with the option toarray: give the field a name")
	case f.extra == blank:
		e.Write(f.key)
		e.head(majorMap, 0)
		return true, nil
	case inArray && !ok:
		return true, e.dynamic(nil)
	case inArray:
		return true, e.value(v, f.plan)
	case !ok || f.extra == noExtra && f.omits(v):
		return false, nil
	}
	start := e.Len()
	e.Write(f.key)
	if f.isQuoted && e.toJSON {
		return true, e.quoted(v, f.plan)
	}
	if err := e.value(v, f.plan); err != nil {
		return false, err
	}
	if f.omitEmpty && f.extra == noExtra && isEmptyItem(e.Bytes()[start+len(f.key):], v.Kind(), f.plan) {
		e.Truncate(start)
		return false, nil
	}
	return true, nil
}

// sendsExtra reports whether to write the extra f of the struct owner, whose value is v. JSON has no extras. A blank
// one only tells the reader to allocate an embedded pointer, which takes a named field and a reader with the type.
func (e *encoder) sendsExtra(owner reflect.Value, p *plan, f *field, v reflect.Value, isNeeded bool) bool {
	if e.toJSON {
		return false
	}
	if !isNeeded && !p.needsExtra(owner, f, v) {
		return false
	}
	return f.extra != blank || !p.isArray && !e.inAny
}

// isEmptyItem reports whether the option omitempty leaves out item, the encoding of a value with that kind and the plan
// p. For package cbor, a struct or the output of MarshalBinary is empty if it has no content.
func isEmptyItem(item []byte, kind reflect.Kind, p *plan) bool {
	if len(item) != 1 || p.writes&byCBOR != 0 {
		return false
	}
	switch item[0] {
	case majorMap << 5:
		return kind == reflect.Struct
	case majorBytes << 5:
		return p.isLeaf
	}
	return false
}

// needsExtra reports whether the extra f of the struct owner has to be sent. Its value is v.
func (l *layout) needsExtra(owner reflect.Value, f *field, v reflect.Value) bool {
	switch {
	case f.extra != marshaled && f.extra != blank:
		return !v.IsZero()
	case v.Kind() == reflect.Pointer && v.IsNil():
		return false
	case f.extra == blank:
		return !slices.ContainsFunc(l.fields, func(g field) bool {
			part, ok := read(owner, g.index)
			return ok && g.isIn(f) && !g.omits(part)
		})
	}
	v, p := reflect.Indirect(v), planOf(indirect(f.typ))
	if !p.hidesData(v) {
		return false
	}
	m, _, arrived, err := firstPair(v, p, p.pairs)
	return err != nil || m != nil && p.hidesData(arrived)
}
