package mailbox

import (
	"context"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// A tag is an entry in a chain of calls that holds no mailbox. Its maker chooses the token, and every call that the
// tagged work makes carries it. So the maker can recognize the calls for which that work waits.

// NewTag returns a ctx that adds a tag to the chain of ctx, until End is called. name and of say what the work is.
func NewTag(ctx context.Context, token uint64, of *identity.ActorID, name string) *Turn {
	t := &Turn{Context: ctx, caller: of, name: name}
	t.token.Store(token | 1)
	t.up.Store(Chain(ctx))
	return t
}

// Start is the name of the tag of an entity's start.
const Start = "the start"

// begin is the name of the tag of a task for which a start waits.
const begin = "Begin"

// KeepStart returns ctx, with the chain of from if that is the start of an entity. The start waits for the work in the
// result until end is called.
func KeepStart(ctx, from context.Context) (_ context.Context, end func()) {
	t := Chain(from)
	if t == nil || t == Chain(ctx) || !t.isOfStart() {
		return ctx, func() {}
	}
	tag := New(nil, t, nil, t.caller, begin)
	tag.Context = ctx
	return tag, tag.End
}

// isOfStart reports whether t stands for the start of an entity, or for a task for which that start waits.
func (t *Turn) isOfStart() bool { return t.actor == nil && (t.name == Start || t.name == begin) }

// End says that the work of a tag has returned.
func (t *Turn) End() {
	t.isOver.Store(true)
	t.up.Store(nil)
}

// SetWaiters makes chains, which are results of [Turn.Wire], the turns that wait for a tag.
func (t *Turn) SetWaiters(chains []string) {
	var lines []string
	size := 0
	for _, chain := range chains {
		for line := range strings.Lines(chain) {
			if size < maxChain && !slices.Contains(lines, line) {
				lines, size = append(lines, line), size+len(line)
			}
		}
	}
	t.up.Store(FromWire(strings.Join(lines, "")))
}

// Includes reports whether the chain that begins with t has the tag with that token. t may be nil.
func (t *Turn) Includes(token uint64) bool { return t != nil && t.path(token|1) != "" }

// CycleThrough names the calls from tag to t if tag waits for t, and is otherwise empty. t may be nil.
func (t *Turn) CycleThrough(tag *Turn) string {
	if t == nil {
		return ""
	}
	return t.path(tag.token.Load())
}
