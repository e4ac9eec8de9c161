package fitness

import (
	"cmp"
	"context"
	"strconv"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
)

// A Realm names the subjects of one cluster. If empty, it is the default realm.
type Realm string

func (r Realm) prefix() string {
	return namespace.Of(cmp.Or(string(r), identity.DefaultRealm)) + "reg."
}

// Reports is where each server publishes its [Report], as JSON.
func (r Realm) Reports() string { return r.prefix() + "reports" }

// Warnings is where a failing server publishes the ID of its broker, for one of the [Groups]. Brokers
// let nodes subscribe to "reg.name.*", whose other subjects end with a hash.
func (r Realm) Warnings(group int) string { return r.prefix() + "name.failing-" + strconv.Itoa(group) }

// Questions is where a node asks the server with that broker for its verdict.
func (r Realm) Questions(broker string) string { return r.prefix() + "fitness." + broker }

// The messages on [Realm.Questions]. A question is empty or OtherWorks, and an answer is empty or one of the other two.
const (
	OtherWorks = "other-works"
	Works      = "works"
	HasTrouble = "trouble"
)

// Answer returns v as an answer to a node.
func (v Verdict) Answer() string {
	switch {
	case v.Works:
		return Works
	case v.Trouble != nil:
		return HasTrouble
	}
	return ""
}

// A Policy says when a connection to NATS changes its broker. With the zero value, it does when it has lost one. It
// travels in the ctx of transport.Dial, so that the public package needs no field for it.
type Policy struct {
	// Moves makes it leave a failing server of Realm for one that works.
	Moves bool
	Realm Realm
	// IsPinned keeps it at the address that it was given.
	IsPinned bool
}

type policyKey struct{}

// WithPolicy returns a ctx for dialing with p.
func WithPolicy(ctx context.Context, p Policy) context.Context {
	return context.WithValue(ctx, policyKey{}, p)
}

// PolicyIn returns the policy from [WithPolicy], or the zero one.
func PolicyIn(ctx context.Context) Policy {
	p, _ := ctx.Value(policyKey{}).(Policy)
	return p
}
