package value

import (
	"bytes"
	"errors"
	"reflect"
)

// choose writes a value that has marshalers or no exported fields. It uses the first form that keeps the data:
//
//  1. MarshalCBOR or MarshalBinary
//  2. its fields or elements; if a marshaler has the data of
//     unexported fields, its output is added
//  3. another marshaler
//
// If no form does, v is refused. Unexported fields beside exported ones count as a cache, and may be lost.
func (e *encoder) choose(v reflect.Value, p *plan) error {
	if ok, err := e.marshaled(v, p, native); ok || err != nil {
		return err
	}
	hides := p.base == nil && p.hidesData(v)
	prefersText := e.inAny && p.writes&textual != 0 // A reader without the type can use text, but not an empty struct.
	if isOpaque := p.base == nil && p.isOpaque; isOpaque && (hides || prefersText) {
		if ok, err := e.marshaled(v, p, ^native); ok || err != nil && hides {
			return err
		}
		if hides {
			return refuse(`is a %v, which has its data in unexported fields: export them, add MarshalText and UnmarshalText, or tag the field with cbor:"-"`, p.typ)
		}
	}
	outer, start := e.mode, e.Len()
	// A pair of marshalers is better than a form that the reader may reject.
	e.isOneWay = e.isOneWay && p.pairs&^native == 0
	err := e.parts(v, p, hides)
	e.mode = outer
	hasFallback := p.pairs&^native != 0 && p.base == nil
	if err == nil || isTooDeep(err) || !hasFallback {
		return err
	}
	e.Truncate(start)
	if deep := e.checkDepth(v, p); deep != nil {
		return deep
	}
	if ok, other := e.marshaled(v, p, p.pairs&^native); ok || other != nil {
		return other
	}
	return err
}

// checkDepth returns an error if v contains itself, since a marshaler might then overflow the stack.
func (e *encoder) checkDepth(v reflect.Value, p *plan) error {
	s := scanner{isDepthOnly: true}
	return s.value(v, p, MaxDepth-e.depth)
}

// parts writes the fields or elements of v. hides says whether unexported fields have data. If a marshaler keeps
// that data, its output is written too.
func (e *encoder) parts(v reflect.Value, p *plan, hides bool) (err error) {
	var self []byte
	if hides {
		m, data, arrived, err := firstPair(v, p, p.pairs&^native)
		if err != nil {
			return err
		}
		if m != nil && p.hidesData(arrived) {
			if p.isArray {
				return errors.New("no place for its unexported fields") // choose then uses the marshaler alone.
			}
			item := encoder{mode: e.mode}
			if err := item.output(m, data); err != nil {
				return err
			}
			self, e.jsonDiffers = item.Bytes(), true
		}
	}
	if p.reads&byCBOR != 0 && !p.checksItself() && !e.inAny {
		e.WriteString(tagOther)
	}
	start := e.Len()
	if self != nil {
		err = e.fields(v, p, self)
	} else {
		err = e.byKind(v, p)
	}
	if err == nil && p.checksItself() && !e.inAny {
		if err := byCBOR.first().read(reflect.New(p.typ).Elem(), bytes.Clone(e.Bytes()[start:])); err != nil {
			return refuse("is a %v that its UnmarshalCBOR refuses: %v", p.typ, err)
		}
	}
	return err
}

// marshaled writes v with the first marshaler in set that encodes all of v. ok is false if there is none.
func (e *encoder) marshaled(v reflect.Value, p *plan, set methodSet) (ok bool, err error) {
	var m *marshaler
	var data []byte
	if e.inAny { // No unmarshaler will read it, so text is more useful than bytes.
		m, data, err = firstWriter(v, p, p.writes&set&(native|textual))
	}
	if m == nil && err == nil {
		m, data, _, err = firstPair(v, p, p.pairs&set)
	}
	mayLackUnmarshaler := e.isOneWay && set&textual != 0
	if m == nil && err == nil && mayLackUnmarshaler {
		m, data, err = firstWriter(v, p, p.writes&^p.reads&(textual|byBinary))
	}
	if m == nil {
		return false, err
	}
	if m.bit != byCBOR && p.reads&byCBOR != 0 && !e.inAny {
		e.WriteString(tagOther)
	}
	e.jsonDiffers = true
	return true, e.output(m, data)
}

// output writes data, the result of m, as a CBOR item.
func (e *encoder) output(m *marshaler, data []byte) (err error) {
	switch {
	case m.bit == byCBOR:
		return textTimes.MarshalToBuffer(CBOR(data), &e.Buffer) // Package cbor validates the data.
	case m.bit == byText:
		e.bytes(majorText, data)
	case m.bit != byJSON:
		e.bytes(majorBytes, data)
	case e.inAny:
		data, err = fromJSON(data, false)
		e.Write(data)
	default:
		e.WriteString(tagEmbedded)
		e.bytes(majorBytes, data)
	}
	return err
}

// firstPair returns the first marshaler in set whose output for v is complete and can be read back, or nil. See
// [marshaler.roundTrip].
func firstPair(v reflect.Value, p *plan, set methodSet) (m *marshaler, data []byte, arrived reflect.Value, err error) {
	var failure error
	for ; set != 0; set &^= m.bit {
		m = set.first()
		if data, arrived, err = m.roundTrip(v, p); err == nil {
			return m, data, arrived, nil
		}
		if failure == nil && !errors.Is(err, errPartial) {
			failure = m.failed(p, err)
		}
	}
	return nil, nil, arrived, failure
}

// firstWriter returns the first marshaler in set whose output for v is complete, or nil. The output is not read back.
func firstWriter(v reflect.Value, p *plan, set methodSet) (m *marshaler, data []byte, err error) {
	for ; set != 0; set &^= m.bit {
		m = set.first()
		if data, err = m.output(v, p); err == nil {
			return m, data, nil
		}
		if !errors.Is(err, errPartial) {
			return nil, nil, m.failed(p, err)
		}
	}
	return nil, nil, nil
}

func (m *marshaler) failed(p *plan, err error) error {
	return refuse("is a %v, and %s fails: %v", p.typ, m.name, err)
}
