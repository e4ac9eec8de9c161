package work

import (
	"cmp"
	"context"
	"strings"
)

// The lineage of a job names it and the jobs that have called it, up to the nearest run; see Lineage of package journal.
// Each call of a job carries it, so that the runs of the called job join the same tree, even if the callers have ended.
//
// Its origin names the token that has started it; see package grant. Calls carry that in the same way.

type (
	sentKey     struct{}
	receivedKey struct{}
)

// A descent is the value of both keys.
type descent struct{ lineage, origin string }

func descentOf(ctx context.Context, key any) descent {
	d, _ := ctx.Value(key).(descent)
	return d
}

const (
	// beforeLineage separates the lineage from the baggage of a call. To nodes of release 0.4, it begins an invalid member,
	// which they skip.
	beforeLineage = ",\x01"
	// beforeOrigin does the same for the origin, which comes first.
	beforeOrigin = ",\x02"
	// maxBaggage is how many bytes of baggage a frame can have.
	maxBaggage = 8 << 10
)

// WithLineage returns a ctx whose calls carry lineage, unless that is empty.
func WithLineage(ctx context.Context, lineage string) context.Context {
	if lineage == "" {
		return ctx
	}
	return context.WithValue(ctx, sentKey{}, descent{lineage, descentOf(ctx, sentKey{}).origin})
}

// WithOrigin returns a ctx whose calls carry origin, unless that is empty. It has no comma.
func WithOrigin(ctx context.Context, origin string) context.Context {
	if origin == "" {
		return ctx
	}
	return context.WithValue(ctx, sentKey{}, descent{descentOf(ctx, sentKey{}).lineage, origin})
}

// Sends returns the lineage and the origin that the calls in ctx carry.
func Sends(ctx context.Context) (lineage, origin string) {
	d := descentOf(ctx, sentKey{})
	return d.lineage, d.origin
}

// AppendDescent returns baggage with a lineage and an origin, which may be empty. If all do not fit, it leaves out the
// last members of baggage. A lineage of more than half of maxBaggage is left out itself.
func AppendDescent(baggage, lineage, origin string) string {
	var members string
	if origin != "" {
		members = beforeOrigin + origin
	}
	if lineage != "" && len(lineage) <= maxBaggage/2 {
		members += beforeLineage + lineage
	}
	for baggage != "" && len(baggage)+len(members) > maxBaggage {
		baggage = baggage[:max(0, strings.LastIndexByte(baggage, ','))]
	}
	return baggage + members
}

// CutDescent undoes [AppendDescent]. It returns the ctx for the endpoint, and the baggage. The calls of that endpoint carry
// no lineage and no origin, because an actor acts in its own name.
func CutDescent(ctx context.Context, text string) (_ context.Context, baggage string) {
	rest, lineage, _ := strings.Cut(text, beforeLineage)
	baggage, origin, _ := strings.Cut(rest, beforeOrigin)
	if lineage == "" && origin == "" {
		return ctx, baggage
	}
	return context.WithValue(ctx, receivedKey{}, descent{lineage, origin}), baggage
}

// ReceivedLineage returns the lineage that came with the call of the endpoint that runs in ctx, or "".
func ReceivedLineage(ctx context.Context) string { return descentOf(ctx, receivedKey{}).lineage }

// OriginOf returns the origin from [WithOrigin], or else the one that came with the call of the endpoint that runs in ctx,
// or "".
func OriginOf(ctx context.Context) string {
	return cmp.Or(descentOf(ctx, sentKey{}).origin, descentOf(ctx, receivedKey{}).origin)
}
