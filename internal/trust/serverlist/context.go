package serverlist

import "context"

type sourceKey struct{}

// With returns a ctx for the start of a registrar whose gossip follows the list that source returns. So package
// discovery needs no export that only servers use. source must not block.
func With(ctx context.Context, source func() List) context.Context {
	return context.WithValue(ctx, sourceKey{}, source)
}

// In returns the source from [With], or nil.
func In(ctx context.Context) func() List {
	source, _ := ctx.Value(sourceKey{}).(func() List)
	return source
}
