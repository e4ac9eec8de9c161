// Package spanid lets the starter of a span choose its ids. Another process can then link to the span without being told
// of it. The tracer provider of our commands honors the choice.
package spanid

import "context"

// IDs are the ids of a span. Trace applies only if the span has no parent.
type IDs struct {
	Trace [16]byte
	Span  [8]byte
}

type key struct{}

// With returns a ctx in which a span gets ids. Only one span may start in it, or in a ctx that derives from it.
func With(ctx context.Context, ids IDs) context.Context { return context.WithValue(ctx, key{}, ids) }

// Of returns the ids that ctx has chosen, if any.
func Of(ctx context.Context) (IDs, bool) {
	ids, ok := ctx.Value(key{}).(IDs)
	return ids, ok
}
