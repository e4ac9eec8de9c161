package fault

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
)

// A sizeLimits bounds the parts of a box. The fields named inner apply to nested boxes, which are causes and
// members. inDepth limits the nesting of causes.
type sizeLimits struct {
	stack, text, detail                     int
	innerStack, innerText, innerDetail      int
	innerPath, innerNotes, members, inDepth int
}

// cuts lists ever stricter limits, which fit tries in order. Every box fits with the last one.
var cuts = []sizeLimits{
	{maxStack, maxText, maxDetail, maxStack, maxText, maxDetail, maxPath, maxNotes, maxMembers, maxDepth},
	{24 << 10, maxText, maxDetail, 4 << 10, maxText, maxDetail, maxPath, maxNotes, maxMembers, maxDepth},
	{8 << 10, maxText, maxDetail, 0, 4 << 10, maxDetail, maxPath, maxNotes, maxMembers, maxDepth},
	{8 << 10, maxText, maxDetail, 0, 1 << 10, 2 << 10, maxPath, maxNotes, maxMembers, maxDepth},
	{4 << 10, maxText, maxDetail, 0, 256, 512, 8, 1, maxMembers, maxDepth},
	{4 << 10, maxText, maxDetail, 0, 256, 256, 4, 1, 16, maxDepth},
	{4 << 10, maxText, maxDetail, 0, 256, 128, 2, 0, 4, 4},
	{0, 4 << 10, 1 << 10, 0, 256, 0, 2, 0, 0, 1},
}

// fit encodes b in at most maxBox bytes, and trims b as far as that requires.
func fit(b *box) (data []byte) {
	for i := range cuts {
		b.trim(&cuts[i], 0)
		if i > 0 || data == nil {
			data = must.Get(cbor.Marshal(b))
		}
		if len(data) <= maxBox {
			break
		}
	}
	return data
}

// trim shortens b to the limits in c. depth is how deeply b is nested, and 0 for the outermost box.
func (b *box) trim(c *sizeLimits, depth int) {
	stack := c.stack
	text := c.text
	detail := c.detail
	if depth > 0 {
		stack = c.innerStack
		text = c.innerText
		detail = c.innerDetail
		b.Flaw = clip(b.Flaw, text)
		if n := len(b.Path) - c.innerPath; n > 0 {
			b.Path = slices.Concat(b.Path[:1], b.Path[1+n:])
			b.Elided += n
		}
		if n := len(b.Notes) - c.innerNotes; n > 0 {
			b.Notes = b.Notes[:c.innerNotes]
		}
	}
	b.Stack, b.Message = clip(b.Stack, stack), clip(b.Message, text)
	b.Output = clip(b.Output, stack)
	b.Marks = slices.Clone(b.Marks)
	for i := range b.Marks {
		if m := &b.Marks[i]; len(m.Detail) > detail {
			m.Detail = nil // The receiver will note that the fields are missing.
		}
	}
	if n := len(b.Members) - c.members; n > 0 {
		b.Members = b.Members[:c.members]
		b.Dropped += n
	}
	for i := range b.Members {
		b.Members[i].trim(c, depth+1)
	}
	if depth >= c.inDepth {
		b.Cause = nil
	}
	// Near the depth limit, skip the forwarded cancels, to leave room for the first request and its reason.
	if b.Cause != nil && depth >= c.inDepth-2 {
		b.Cause = b.Cause.origin()
	}
	if b.Cause != nil {
		b.Cause.trim(c, depth+1)
	}
}

// origin returns the box of the first cancel in the chain that led to b, which may be b itself. trim uses it
// so that the actor that asked first is never dropped.
func (b *box) origin() *box {
	for b.Canceller != nil && b.Cause != nil && b.Cause.Canceller != nil {
		b = b.Cause
	}
	return b
}

// clipNames returns id with its names shortened to [identity.MaxName] bytes.
func clipNames(id identity.ActorID) identity.ActorID {
	id.Name, id.Node.Name = clip(id.Name, identity.MaxName), clip(id.Node.Name, identity.MaxName)
	return id
}

// clip returns s as valid UTF-8 of at most limit bytes. It cuts out the middle.
func clip(s string, limit int) string {
	const gap = "\n…\n"
	s = strings.ToValidUTF8(s, "\uFFFD")
	switch half := (limit - len(gap)) / 2; {
	case len(s) <= limit:
		return s
	case half <= 0:
		return ""
	default:
		head, tail := half, len(s)-half
		for !utf8.RuneStart(s[head]) {
			head--
		}
		for !utf8.RuneStart(s[tail]) {
			tail++
		}
		return s[:head] + gap + s[tail:]
	}
}
