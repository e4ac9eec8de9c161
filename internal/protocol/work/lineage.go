package work

import (
	"cmp"
	"context"
	"strings"
)

// The lineage of a job names it and the jobs that have called it, up to the nearest run; see Lineage of package journal.
// Each call of a job carries it, so that the runs of the called job join the same tree, even if the callers have ended.
//
// Its origin names the token that has started it; see package grant. Calls carry that in the same way, and
// also the format of their argument; see package tagged.

type sentKey struct{}

// ReceivedKey is the context key of the [Descent] that came with the call of an endpoint.
type ReceivedKey struct{}

// A Descent is what a call carries beside its baggage. It is the value of both keys.
type Descent struct{ Lineage, Origin, Format string }

func descentOf(ctx context.Context, key any) Descent {
	d, _ := ctx.Value(key).(Descent)
	return d
}

const (
	// beforeLineage separates the lineage from the baggage of a call. No valid member begins like that.
	beforeLineage = ",\x01"
	// beforeOrigin does the same for the origin, which comes before it.
	beforeOrigin = ",\x02"
	// beforeFormat does the same for the format, which comes first.
	beforeFormat = ",\x03"
	// maxBaggage is how many bytes of baggage a frame can have.
	maxBaggage = 8 << 10
)

// WithLineage returns a ctx whose calls carry lineage, unless that is empty.
func WithLineage(ctx context.Context, lineage string) context.Context {
	if lineage == "" {
		return ctx
	}
	d := Sends(ctx)
	d.Lineage = lineage
	return context.WithValue(ctx, sentKey{}, d)
}

// WithOrigin returns a ctx whose calls carry origin, unless that is empty. It has no comma.
func WithOrigin(ctx context.Context, origin string) context.Context {
	if origin == "" {
		return ctx
	}
	d := Sends(ctx)
	d.Origin = origin
	return context.WithValue(ctx, sentKey{}, d)
}

// WithFormat returns a ctx whose calls say that their argument has that format. It has no comma, and may be empty.
func WithFormat(ctx context.Context, format string) context.Context {
	d := Sends(ctx)
	if d.Format == format {
		return ctx
	}
	d.Format = format
	return context.WithValue(ctx, sentKey{}, d)
}

// Sends returns what the calls in ctx carry.
func Sends(ctx context.Context) Descent { return descentOf(ctx, sentKey{}) }

// AppendDescent returns baggage with d, whose parts may be empty. If all do not fit, it leaves out the
// last members of baggage. A lineage of more than half of maxBaggage is left out itself.
func AppendDescent(baggage string, d Descent) string {
	var members string
	if d.Format != "" {
		members = beforeFormat + d.Format
	}
	if d.Origin != "" {
		members += beforeOrigin + d.Origin
	}
	if d.Lineage != "" && len(d.Lineage) <= maxBaggage/2 {
		members += beforeLineage + d.Lineage
	}
	for baggage != "" && len(baggage)+len(members) > maxBaggage {
		baggage = baggage[:max(0, strings.LastIndexByte(baggage, ','))]
	}
	return baggage + members
}

// CutDescent undoes [AppendDescent]. It returns the ctx for the endpoint, and the baggage. The calls of that endpoint carry
// none of it, because an actor acts in its own name.
func CutDescent(ctx context.Context, text string) (_ context.Context, baggage string) {
	var d Descent
	baggage, d.Lineage, _ = strings.Cut(text, beforeLineage)
	baggage, d.Origin, _ = strings.Cut(baggage, beforeOrigin)
	baggage, d.Format, _ = strings.Cut(baggage, beforeFormat)
	if d == (Descent{}) {
		return ctx, baggage
	}
	return context.WithValue(ctx, ReceivedKey{}, d), baggage
}

// ReceivedLineage returns the lineage that came with the call of the endpoint that runs in ctx, or "".
func ReceivedLineage(ctx context.Context) string { return descentOf(ctx, ReceivedKey{}).Lineage }

// ReceivedFormat returns the format that came with the call of the endpoint that runs in ctx, or "".
func ReceivedFormat(ctx context.Context) string { return descentOf(ctx, ReceivedKey{}).Format }

// OriginOf returns the origin from [WithOrigin], or else the one that came with the call of the endpoint that runs in ctx,
// or "".
func OriginOf(ctx context.Context) string {
	return cmp.Or(descentOf(ctx, sentKey{}).Origin, descentOf(ctx, ReceivedKey{}).Origin)
}
