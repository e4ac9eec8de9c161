// Package calls says which calls are the work of users, and counts them by function and by caller.
//
// A failed call is recorded once, by whoever has waited for it: a gateway or command, the manager of a run, or else the
// node of the Go caller. Only that side learns of lost nodes. Calls are counted by the node of their actor instead,
// because many callers are commands that soon exit.
package calls

import (
	"context"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// HostEndpoints are all endpoints of an actor that starts others. The actors of users may have its prefix, too.
var HostEndpoints = []string{"start", "condition", "entity", "owned-entity", "per-owner"}

// tools is the name of the actors, and of the endpoints, from which gateways learn of MCP tools.
const tools = "mcp:tools"

// IsInternal reports whether only Tandem itself calls that endpoint of a registered actor.
func IsInternal(actor, endpoint string) bool {
	if actor == tools || endpoint == tools || Has(endpoint, Internal) {
		return true
	}
	return strings.HasPrefix(actor, "kind:") && slices.Contains(HostEndpoints, endpoint)
}

// An UnrecordedKey is the context key of [Unrecorded].
type UnrecordedKey struct{}

// Unrecorded returns a ctx whose failed calls the node does not record, because they are internal, or their caller
// records them itself. Endpoints and new actors do not inherit that.
func Unrecorded(ctx context.Context) context.Context {
	return context.WithValue(ctx, UnrecordedKey{}, true)
}

// PrivateReason replaces the message of a failed call that must stay out of the history.
const PrivateReason = "its pool or program keeps the details out of the history"

// GoPrefix begins the owner of each failed call of Go code. Without it, a token with the name of an actor would own the
// calls of that actor.
const GoPrefix = "go:"

// By returns the name under which the history keeps the failed calls of a Go actor or node. The key of an entity follows
// a slash, so all entities of a kind are one owner, and have one share of the history.
func By(caller string) string {
	if kind := actorname.Queue(caller); kind != caller {
		return GoPrefix + kind + "/" + caller[len(kind)+1:]
	}
	return GoPrefix + caller
}
