// Package entity runs one actor for each kind and key, and finds the actor behind a portal that follows a name.
//
// A [Router] asks the host that a hash of the key selects. That [Host] claims the entity's name from the registrars
// (package lease) and starts the actor, or says which node holds the name. The hash only keeps claims from meeting;
// the lease is what prevents a second actor.
//
// Asking a host has no effect but the start, so the router repeats it after any failure. It repeats a call only if the
// actor's node has refused it.
//
// follow.go and sequencer.go keep calls in order, and router.go and owners.go find their actor. host.go and start.go answer
// routers, and entity.go runs an entity. room.go keeps a kind within its limit, share.go divides that limit
// among owners, and move.go evens out the hosts. endpoints.go chooses a host that has the endpoint of a call.
//
// An entity that runs has no goroutine, and callers do not subscribe to its name. Its start waits only for the lease, and
// not for its registration. Its routine end is counted, and leaves no event.
package entity

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// HostName returns the name of the hosts of a kind. A host is an actor that starts actors for other nodes.
func HostName(kind string) string { return "kind:" + kind }

// A Route says which actor a portal follows. It is never modified.
type Route struct {
	Name     string // The actor's name.
	IsEntity bool   // The actor is started if there is none. The fields below are set only then.
	Kind     string
	Key      string
	Owner    string // Whose key it is, if each owner has its own.
	Arg      []byte // The encoded argument for a start, or nil.
	Err      error  // Why the argument could not be encoded.
}

// To returns the route to an entity.
func To(kind, key string) *Route {
	return &Route{Name: actorname.OfEntity(kind, key), IsEntity: true, Kind: kind, Key: key}
}

// of returns the route to the entity that has the key of r, and belongs to owner.
func (r Route) of(owner string) *Route {
	r.Name, r.Owner = actorname.OfEntity(r.Kind, owner+"/"+r.Key), owner
	return &r
}

// Address returns the text from which [Parse] gets the kind and the key. Unlike a name, it may have any length.
func Address(kind, key string) string { return actorname.Address(kind, key) }

// Parse returns the route to the entity with that address, or nil if it is none. Only "%", and ":" in the kind, must
// be escaped.
func Parse(address string) *Route {
	kind, key, ok := actorname.Parse(address)
	if !ok {
		return nil
	}
	return To(kind, key)
}

// OtherName returns the name to look up after the lookup of address has failed with err. ok is set if address is that
// of an entity whose name differs from it, because it is long or is escaped in another way.
func OtherName(address string, err error) (name string, ok bool) {
	if err == nil {
		return "", false
	}
	if r := Parse(address); r != nil {
		name = r.Name
	} else if actorname.IsEntity(address) && strings.Contains(address, "%%") { // A name that was cut, as people see it.
		name = actorname.Meant(address)
	}
	if name == "" || name == address {
		return "", false
	}
	return name, true
}

// NamePrefix returns how the names of all entities of a kind begin. Kinds that share about 200 bytes have the same one.
func NamePrefix(kind string) string {
	address := Address(kind, "")
	kept := identity.MaxName - len("%%") - base64.RawURLEncoding.EncodedLen(sha256.Size)
	return address[:min(len(address), kept)]
}

// SplitName returns the kind and the key in the name of an entity. A part that is not whole in the name is empty, and so
// are both for other actors.
func SplitName(name string) (kind, key string) {
	if kept, _, isCut := strings.Cut(name, "%%"); isCut {
		name = kept[:strings.LastIndexByte(kept, ':')+1]
	}
	if r := Parse(name); r != nil {
		return r.Kind, r.Key
	}
	return "", ""
}
