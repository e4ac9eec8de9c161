package mailbox

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// A chain lists the turns that wait for a call, the innermost first. Within a node it is linked through Turn.up. On
// the wire it is a text with one line for each turn: its token in hexadecimal, a space, and its label.

// maxChain is the size of the longest chain on the wire. The outermost turns are left out of a longer one, so a cycle
// through them ends only with the timeout of its box.
const maxChain = 4096

// Chain returns the turns that wait for a call that is made in ctx, or nil.
func Chain(ctx context.Context) *Turn {
	if t, ok := ctx.Value(turnKey{}).(*Turn); ok && !t.isOver.Load() {
		return t
	}
	return nil
}

// WithChain returns a ctx for whose calls the chain t waits. t may be nil.
func WithChain(ctx context.Context, t *Turn) context.Context {
	if t == nil {
		return ctx
	}
	return context.WithValue(ctx, turnKey{}, t)
}

// FromWire returns the chain that another node has sent as text, or nil if that is empty. One Turn stands for all of
// it: it has no caller, and text is its name.
func FromWire(text string) *Turn {
	if text == "" {
		return nil
	}
	return &Turn{name: text}
}

// Wire returns the chain that begins with t, as text for another node.
func (t *Turn) Wire() string {
	var b []byte
	for token, label := range t.links() {
		line := len(b)
		b = append(strconv.AppendUint(b, token, 16), ' ')
		if b = append(append(b, label()...), '\n'); len(b) > maxChain {
			return string(b[:line])
		}
	}
	return string(b)
}

// links yields the token and the label of each turn in the chain that begins with t. It ends before the first turn that
// is over, because the outer ones no longer wait through it.
func (t *Turn) links() iter.Seq2[uint64, func() string] {
	return func(yield func(uint64, func() string) bool) {
		at := t
		for ; at != nil && at.caller != nil; at = at.up.Load() {
			if at.isOver.Load() || !yield(at.identify(), at.label) {
				return
			}
		}
		if at == nil {
			return
		}
		for line := range strings.Lines(at.name) {
			hex, label, _ := strings.Cut(line, " ")
			token, err := strconv.ParseUint(hex, 16, 64)
			if err != nil || !yield(token, func() string { return printable(label) }) {
				return
			}
		}
	}
}

// identify returns the token of t, and gives it one if it has none.
func (t *Turn) identify() uint64 {
	if t.token.Load() == 0 {
		t.token.CompareAndSwap(0, rand.Uint64()|1)
	}
	return t.token.Load()
}

// printable removes from the text of another node what could harm a log or a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return r
	}, text)
}

// cycle names the calls from holder to t if holder waits for t, and is otherwise empty.
func (t *Turn) cycle(holder *Turn) string {
	if t.up.Load() == nil {
		return ""
	}
	return t.path(holder.identify())
}

// path names the calls from the turn with the token wanted to t. It is empty if the chain has no such turn.
func (t *Turn) path(wanted uint64) string {
	var labels []func() string
	for token, label := range t.links() {
		labels = append(labels, label)
		if token != wanted {
			continue
		}
		var calls []string
		for _, label := range slices.Backward(labels) {
			calls = append(calls, label())
		}
		return strings.Join(calls, " -> ")
	}
	return ""
}

// label names the work of t and its actor.
func (t *Turn) label() string {
	switch {
	case t.actor != nil:
		return strconv.Quote(t.name) + " of " + t.actor.Self().String()
	case t.caller.IsZero():
		return t.name
	}
	return t.name + " of " + t.caller.String()
}

// asHolder says that t has the turn, for the error of a turn that does not get it.
func (t *Turn) asHolder() string {
	if t.actor == nil {
		return t.label() + " has the turn"
	}
	return fmt.Sprintf("%s has the turn, called by %v", t.label(), t.caller)
}
