package fault

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/joboutput"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// Marshal encodes err for self, which returns it, in at most 64 KiB. If self relays an error, the
// error keeps its source, self is appended to its path, and what self wrapped around it becomes a
// note. If the error is self's own, its path starts with self. If self joined several errors, they
// become the members of a failure of self. Marshal accepts every error, even one whose methods
// panic.
//
// If the error is too long, the least useful parts are cut first: stacks, then texts of members and
// causes, then members.
func (t *Types) Marshal(err error, self identity.ActorID) (data []byte) {
	p := packer{types: t.known(), self: clipNames(self), room: maxMembers}
	defer func() {
		if recover() != nil { // A method of err panicked, although it did not in Sane.
			data = fit(p.pack(&Panic{Value: fmt.Sprintf("a method of the error of type %T", err)}, p.self, 0, false))
		}
	}()
	printed, ok := err.(joboutput.Error) //nolint:errorlint // Only the sender of the error wraps it so.
	if ok {
		err = printed.Err
	}
	if err = Sane(err); err == nil {
		err = fmt.Errorf("%w: a failure without an error", ErrMisuse)
	}
	b := p.pack(err, p.self, 0, false)
	b.Output = printed.Output
	return fit(b)
}

// A packer converts one error to a box, its form on the wire.
type packer struct {
	types *Types
	self  identity.ActorID
	room  int // how many more members fit
}

// pack converts err to a box, as sent by the actor by. If quoted is set, err is a cause or a member of
// another actor's error, and by is not added to its path.
func (p *packer) pack(err error, by identity.ActorID, depth int, quoted bool) *box {
	if c, ok := Told(err); ok {
		if c == nil { // A plain context.Canceled has no canceller, so it becomes by's own (scenario C-16).
			c = &Canceled{}
		}
		return p.packCanceled(c, by, depth, quoted)
	}
	label, marks, core := p.descend(err)
	if r, ok := core.(*RemoteError); ok { //nolint:errorlint // descend has unwrapped it.
		return p.packRemote(r, err, marks, by, depth, quoted)
	}
	b := &box{Message: clip(err.Error(), maxText), Source: by, Path: []identity.ActorID{by}}
	joined := members(core)
	// A joined error takes the label and the marks of its first failure.
	if len(joined) > 1 {
		_, failure := firstFailure(core, 0)
		its, more, first := p.descend(failure)
		if r, ok := first.(*RemoteError); ok { //nolint:errorlint // Must not unwrap.
			its, more = r.Type, r.marks
		}
		label, marks = cmp.Or(label, its, TypeOf(failure)), join(marks, more)
		p.packMembers(b, joined, by, depth, quoted)
		if s, ok := core.(*shortened); ok { //nolint:errorlint // descend has unwrapped it.
			b.Dropped += s.dropped
		}
	} else if t, ok := errors.AsType[traced](err); ok {
		b.Stack = clip(t.Trace(), maxStack)
	}
	if _, ok := errors.AsType[blaming](err); ok {
		marks = join(marks, []mark{{Label: blameLabel}})
	}
	b.Type, b.Marks = clip(cmp.Or(label, TypeOf(err)), maxType), marks
	return b
}

// packCanceled converts c to a box. If c has no canceller, by becomes the canceller.
func (p *packer) packCanceled(c *Canceled, by identity.ActorID, depth int, quoted bool) *box {
	canceller := clipNames(c.Canceller)
	if canceller.IsZero() {
		canceller = by
	}
	b := &box{Canceller: &canceller, Wave: c.Wave, Hop: c.Hop, Span: c.Span[:], Flaw: clip(c.Flaw, maxFlaw), Kill: c.Kill, Stack: clip(c.Stack, maxStack)}
	b.Indirect = c.Indirect
	b.setPath(c.Source, c.Path, c.Elided, by, quoted)
	cause := c.Cause
	// Only two levels are left. Use them for the first request and its reason, and skip the cancels in
	// between.
	if first := c.Origin(); first != c && depth == maxDepth-2 {
		cause = first
	}
	if cause != nil && depth < maxDepth {
		b.Cause = p.pack(cause, canceller, depth+1, true)
	}
	return b
}

// packRemote converts r, an error that is being relayed, to a box. whole is r with its local wrappers. Their
// text becomes a note, and marks holds their registered types.
func (p *packer) packRemote(r *RemoteError, whole error, marks []mark, by identity.ActorID, depth int, quoted bool) *box {
	b := &box{
		Type: clip(r.Type, maxType), Message: clip(r.Message, maxText), Stack: clip(r.Stack, maxStack),
		Flaw: clip(r.Flaw, maxFlaw), Dropped: r.Dropped, Marks: join(r.marks, marks),
	}
	b.setPath(r.Source, r.Path, r.Elided, by, quoted)
	for _, note := range r.Notes {
		b.Notes, _ = push(b.Notes, Note{clipNames(note.By), clip(note.Text, maxNote)}, maxNotes)
	}
	if text := addedText(whole.Error(), r.Error()); text != "" {
		b.Notes, _ = push(b.Notes, Note{by, clip(text, maxNote)}, maxNotes)
	}
	p.packMembers(b, r.Members, by, depth, true)
	return b
}

// packMembers adds the joined errors to b as members. It counts those beyond the limits in b.Dropped.
func (p *packer) packMembers(b *box, joined []error, by identity.ActorID, depth int, quoted bool) {
	for i, member := range joined {
		if p.room == 0 || depth == maxDepth {
			b.Dropped += len(joined) - i
			return
		}
		p.room--
		b.Members = append(b.Members, *p.pack(member, by, depth+1, quoted))
	}
}

// setPath sets the source and the path of b. It appends by to the path, unless the error is quoted and has a
// path already.
func (b *box) setPath(source identity.ActorID, path []identity.ActorID, elided int, by identity.ActorID, quoted bool) {
	b.Source, b.Elided = clipNames(source), elided
	if source.IsZero() {
		b.Source = by
	}
	for _, relay := range path {
		b.appendRelay(clipNames(relay))
	}
	if len(path) == 0 && !b.Source.Equal(by) {
		b.appendRelay(b.Source)
	}
	if !quoted || len(b.Path) == 0 {
		b.appendRelay(by)
	}
}

// appendRelay appends by to the path. A full path keeps the source and the latest relays.
func (b *box) appendRelay(by identity.ActorID) {
	path, full := push(b.Path, by, maxPath)
	if full {
		b.Elided++
	}
	b.Path = path
}

// push appends v to s, which belongs to the caller. If s is full, it first drops the second
// element.
func push[T any](s []T, v T, limit int) (longer []T, full bool) {
	if full = len(s) >= limit; full {
		s = slices.Delete(s, 1, 2)
	}
	return append(s, v), full
}

// addedText returns the text that whole adds to part. If part is not at the end of whole, an ellipsis marks
// its place.
func addedText(whole, part string) string {
	if before, ok := strings.CutSuffix(whole, part); ok {
		return strings.TrimSuffix(before, ": ")
	}
	return strings.Replace(whole, part, "…", 1)
}

// members returns the parts of err. Parts made by errors.Join are replaced by their own parts.
func members(err error) (all []error) {
	for _, part := range parts(err) {
		if reflect.TypeOf(part) == plainJoin {
			all = append(all, members(part)...)
		} else {
			all = append(all, part)
		}
	}
	return all
}

// plainJoin is the type of the errors that errors.Join returns.
var plainJoin = reflect.TypeOf(errors.Join(ErrMisuse))

// descend follows err as long as it wraps just one error. It returns the label of the outermost of
// these errors that has one, the marks of all, and the last error. It stops at an error from the
// wire, which has its own label and marks.
func (p *packer) descend(err error) (label string, marks []mark, core error) {
	for {
		if _, remote := err.(*RemoteError); remote { //nolint:errorlint // Walks the tree itself.
			return label, marks, err
		}
		more := p.marks(err)
		if t, ok := err.(typed); ok && len(more) == 0 { //nolint:errorlint // Must not unwrap.
			label = cmp.Or(label, t.ErrorType())
		} else if len(more) > 0 {
			label = cmp.Or(label, more[0].Label)
		}
		marks = join(marks, more)
		inner := parts(err)
		if len(inner) != 1 {
			return label, marks, err
		}
		err = inner[0]
	}
}

// marks returns the marks of err itself, without those of errors that it wraps.
func (p *packer) marks(err error) (marks []mark) {
	if isCanceled(err) { // It keeps its own label, although it may match ErrMoved.
		return nil
	}
	if k := p.types.byType(reflect.TypeOf(err)); k != nil {
		detail, e := value.MarshalError(err)
		if e != nil {
			detail = nil // The error travels without its fields.
		}
		marks = append(marks, mark{k.label, detail})
	}
	for _, k := range p.types.byValue(err) {
		marks = append(marks, mark{Label: k.label})
	}
	return marks
}

// join appends to a the marks of b whose labels it lacks, up to maxMarks. It does not modify a.
func join(a, b []mark) []mark {
	a = slices.Clip(a)
	for _, m := range b {
		known := slices.ContainsFunc(a, func(o mark) bool { return o.Label == m.Label })
		if !known && len(a) < maxMarks {
			a = append(a, m)
		}
	}
	return a
}

// TypeOf returns the name of err's Go type, which is its label on other nodes. It ignores wrappers
// made by fmt.Errorf, and by Retry and NoRetry of package worker.
func TypeOf(err error) string {
	if s, ok := err.(*shortened); ok { //nolint:errorlint // Must not unwrap.
		err = s.whole
	}
	isWrapper := func(name string) bool { return name == "*fmt.wrapError" || name == "*worker.retryHint" }
	for u := errors.Unwrap(err); u != nil && isWrapper(reflect.TypeOf(err).String()); u = errors.Unwrap(err) {
		err = u
	}
	return reflect.TypeOf(err).String()
}
