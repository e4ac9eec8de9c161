package fault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Unmarshal decodes what [Types.Marshal] encoded. The first result is a [*Canceled] or a [*RemoteError]. The
// second is set if data cannot be decoded. Fields that do not fit a registered type do not cause such an
// error: the first result then keeps its label and text, and its Flaw describes the mismatch.
func (t *Types) Unmarshal(data []byte) (error, error) {
	return t.unmarshal(data, identity.ActorID{})
}

// UnmarshalFrom decodes an error that came directly from peer; see [Types.Unmarshal] for the results. It does not trust
// what peer claims about itself: it applies [checkClaims], and makes peer the canceller of a cancel that has none.
func (t *Types) UnmarshalFrom(data []byte, peer identity.ActorID) (error, error) {
	err, e := t.unmarshal(data, peer)
	if e != nil {
		return nil, e
	}
	checkClaims(err, peer)
	return err, nil
}

func (t *Types) unmarshal(data []byte, peer identity.ActorID) (error, error) {
	if len(data) > maxBox {
		return nil, fmt.Errorf("decode error: %d bytes are over the limit of %d", len(data), maxBox)
	}
	b := new(box)
	if err := decoder.Unmarshal(data, b); err != nil {
		return nil, fmt.Errorf("decode error: %w", err)
	}
	u := unpacker{types: t.known(), peer: peer, room: maxMembers}
	return u.unpack(b, 0)
}

// An unpacker converts one box, with its causes and members, back to an error.
type unpacker struct {
	types *Types
	peer  identity.ActorID // the sender, or zero
	room  int              // how many more members are allowed
}

func (u *unpacker) unpack(b *box, depth int) (error, error) {
	u.room -= len(b.Members)
	hasOverlongList := len(b.Path) > maxPath || len(b.Notes) > maxNotes || len(b.Marks) > maxMarks
	if depth > maxDepth || hasOverlongList || u.room < 0 {
		return nil, errors.New("decode error: nested too deep, relayed too often or too many members")
	}
	if b.Canceller != nil || b.Wave != (identity.UUID{}) || b.Hop != 0 {
		return u.canceled(b, depth)
	}
	r := &RemoteError{
		Type: clip(b.Type, maxType), Message: clip(b.Message, maxText), Stack: clip(b.Stack, maxStack),
		Source: b.Source, Path: b.Path, Elided: max(0, b.Elided), Notes: b.Notes, Dropped: max(0, b.Dropped),
		Flaw: clip(b.Flaw, maxFlaw), Output: clip(b.Output, maxStack),
	}
	for i := range b.Members {
		member, err := u.unpack(&b.Members[i], depth+1)
		if err != nil {
			return nil, err
		}
		r.Members = append(r.Members, member)
	}
	// ErrDraining promises that the call has not run. A nested, relayed or joined error comes from a sender
	// that did run and was itself refused by another node, so it must not match.
	if depth > 0 || len(b.Path) > 1 || len(b.Members) > 0 {
		b.Marks = slices.DeleteFunc(b.Marks, func(m mark) bool { return m.Label == draining })
	}
	u.rebuild(r, b.Marks)
	return r, nil
}

// rebuild restores the errors that r stands for, as far as this node knows their types.
func (u *unpacker) rebuild(r *RemoteError, marks []mark) {
	for _, m := range marks {
		if len(m.Label) > maxLabel {
			continue // No such label can be registered.
		}
		r.marks = append(r.marks, m)
		k := u.types.byLabel(m.Label)
		if k == nil {
			continue
		}
		known, err := k.decode(m.Detail)
		if err != nil {
			r.Flaw = clip(cmp.Or(r.Flaw, fmt.Sprintf("fields of %q: %v", m.Label, err)), maxFlaw)
			continue
		}
		r.known = append(r.known, known)
	}
}

// canceled converts b to a [*Canceled].
func (u *unpacker) canceled(b *box, depth int) (error, error) {
	c := &Canceled{
		Source: b.Source, Path: b.Path, Elided: max(0, b.Elided), Wave: b.Wave, Hop: b.Hop, Flaw: clip(b.Flaw, maxFlaw),
		Kill: b.Kill, Indirect: b.Indirect, Stack: clip(b.Stack, maxStack), Output: clip(b.Output, maxStack),
	}
	copy(c.Span[:], b.Span)
	switch {
	case b.Canceller != nil && !b.Canceller.IsZero():
		c.Canceller = *b.Canceller
	case !u.peer.IsZero():
		c.Canceller = u.peer
		c.Flaw = "it came without a canceller"
	default:
		return nil, errors.New("decode error: the cancel names no canceller")
	}
	if b.Cause != nil {
		cause, err := u.unpack(b.Cause, depth+1)
		if err != nil {
			return nil, err
		}
		c.Cause = cause
	}
	return c, nil
}
