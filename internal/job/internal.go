package job

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Nodes trust each other, so what they serve for each other must be out of a client's reach. Services are, because they
// have no name in the registry. The rest is named here. The node that takes the job checks it.
const (
	hostPrefix   = "kind:"        // Begins the name of each actor that starts others.
	announcer    = "mcp:tools"    // The actors that tell gateways of the tools of apps.
	announcement = "announcement" // Their only endpoint.
)

// CheckPublic returns a refusal with [CodeNotAllowed] if one of these endpoints of the actor is only for nodes. Nodes
// trust each other, so clients must not reach what nodes serve for each other.
func CheckPublic(actor string, endpoints ...string) error {
	// A host is the actor named kind:KIND, which starts the entities of that kind: one actor for each key, such as a
	// chat room. Actors of users may have the same prefix, so only the host's endpoints are refused.
	isOfHost := func(name string) bool { return slices.Contains(calls.HostEndpoints, name) }
	kind, isHost := strings.CutPrefix(actor, hostPrefix)
	if i := slices.IndexFunc(endpoints, isOfHost); isHost && i >= 0 {
		return refuseInternal(actor+"/"+endpoints[i], fmt.Sprintf("to use an entity of this kind, call %.255sKEY", lease.KindPrefix(kind)))
	}
	// The announcer tells gateways about the MCP tools of apps.
	if IsAnnouncer(actor, endpoints) {
		return refuseInternal(actor+"/"+announcement, "to list the tools, send tools/list to /mcp at a gateway")
	}
	// Nodes and pools add these endpoints to the actors of users.
	for _, name := range endpoints {
		if calls.Has(name, calls.Internal) {
			return refuseInternal(name, "call one of the actor's own endpoints")
		}
	}
	return nil
}

// IsAnnouncer reports whether the actor with these endpoints is one that tells gateways of the tools of apps. An actor
// of a user may have the same name.
func IsAnnouncer(actor string, endpoints []string) bool {
	return actor == announcer && slices.Contains(endpoints, announcement)
}

// Functions returns the endpoints of an actor as its users know them: sorted, without those that Tandem adds, and
// with each program once.
func Functions(actor string, endpoints []string) (names []string) {
	for _, name := range endpoints {
		// The pool of an MCP server lists its tools at an endpoint with the announcer's name.
		if name != announcer && CheckPublic(actor, name) == nil {
			names = append(names, strings.TrimSuffix(name, spread.ProgramSuffix))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// refuseInternal returns the refusal of an endpoint that is only for nodes. instead says what the client can do.
func refuseInternal(endpoint, instead string) error {
	return Refuse(CodeNotAllowed, fmt.Errorf("the endpoint %.255q is internal, and only nodes may call it; %s", endpoint, instead))
}
