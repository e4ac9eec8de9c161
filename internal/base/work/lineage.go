package work

import (
	"context"
	"strings"
)

// The lineage of a job names it and the jobs that have called it, up to the nearest run; see Lineage of package journal.
// Each call of a job carries it, so that the runs of the called job join the same tree, even if the callers have ended.

type (
	sentKey     struct{}
	receivedKey struct{}
)

const (
	// beforeLineage separates the lineage from the baggage of a call. To nodes of release 0.4, it begins an invalid member,
	// which they skip.
	beforeLineage = ",\x01"
	// maxBaggage is how many bytes of baggage a frame can have.
	maxBaggage = 8 << 10
)

// WithLineage returns a ctx whose calls carry lineage, unless that is empty.
func WithLineage(ctx context.Context, lineage string) context.Context {
	if lineage == "" {
		return ctx
	}
	return context.WithValue(ctx, sentKey{}, lineage)
}

// SendsLineage reports whether the calls in ctx carry a lineage.
func SendsLineage(ctx context.Context) bool { return ctx.Value(sentKey{}) != nil }

// AppendLineage returns baggage with the lineage from [WithLineage]. If both do not fit, it leaves out the last members.
func AppendLineage(ctx context.Context, baggage string) string {
	lineage, ok := ctx.Value(sentKey{}).(string)
	if !ok || len(lineage) > maxBaggage/2 {
		return baggage
	}
	member := beforeLineage + lineage
	for len(baggage)+len(member) > maxBaggage {
		baggage = baggage[:max(0, strings.LastIndexByte(baggage, ','))]
	}
	return baggage + member
}

// CutLineage undoes [AppendLineage]. It returns the ctx for the endpoint, and the baggage. The calls of that endpoint carry
// no lineage, because an actor acts in its own name.
func CutLineage(ctx context.Context, text string) (_ context.Context, baggage string) {
	baggage, lineage, ok := strings.Cut(text, beforeLineage)
	if !ok {
		return ctx, baggage
	}
	return context.WithValue(ctx, receivedKey{}, lineage), baggage
}

// ReceivedLineage returns the lineage that came with the call of the endpoint that runs in ctx, or "".
func ReceivedLineage(ctx context.Context) string {
	lineage, _ := ctx.Value(receivedKey{}).(string)
	return lineage
}
