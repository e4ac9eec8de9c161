package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// A Portal in an argument, a result or a message is sent as the actor's identity. The receiver gets a
// usable Portal to the same actor.

// wirePortal is a Portal on its way. Its form in CBOR is that of its JSON.
type wirePortal struct {
	Name string   `json:"name"`
	UUID string   `json:"uuid"`
	Node wireNode `json:"node"`
	wireRoute
}

// wireRoute is what a Portal that follows a name has instead of an actor.
type wireRoute struct {
	Named  string `json:"named,omitempty"`
	Entity string `json:"entity,omitempty"` // The address.
	Arg    []byte `json:"arg,omitempty"`
}

// marshalRoute encodes the route of p with marshal.
func (p *Portal) marshalRoute(marshal func(any) ([]byte, error)) ([]byte, error) {
	r := p.route
	switch {
	case p.isOfClient():
		return nil, p.check()
	case r.Err != nil:
		return nil, r.Err
	case r.IsEntity:
		return marshal(wireRoute{Entity: entity.Address(r.Kind, r.Key), Arg: r.Arg})
	}
	return marshal(wireRoute{Named: r.Name})
}

// setRoute makes p follow w, and reports whether w is a route.
func (p *Portal) setRoute(w wireRoute) bool {
	r := entity.Parse(w.Entity)
	switch {
	case r != nil:
		r.Arg = w.Arg
	case w.Named != "":
		r = &entity.Route{Name: w.Named}
	default:
		return false
	}
	*p = Portal{id: identity.ActorID{Name: r.Name}, route: r}
	return true
}

type wireNode struct {
	Name string `json:"name"`
	UUID string `json:"uuid"`
}

var errNowhere = errors.New("a Portal leads to no actor")

// MarshalCBOR makes a Portal part of values.
func (p *Portal) MarshalCBOR() ([]byte, error) {
	if p == nil {
		return value.Marshal(nil)
	}
	if p.route != nil {
		return p.marshalRoute(value.Marshal)
	}
	if p.id.IsZero() {
		return nil, errNowhere
	}
	return value.Marshal(wirePortal{p.id.Name, p.id.UUID.String(), wireNode{p.id.Node.Name, p.id.Node.UUID.String()}, wireRoute{}})
}

// UnmarshalCBOR is the reverse of [Portal.MarshalCBOR]. To use a Portal that did not arrive in a
// call or a stream, see [Node.Portal].
func (p *Portal) UnmarshalCBOR(data []byte) error {
	var w wirePortal
	if err := value.Unmarshal(data, &w); err != nil {
		return fmt.Errorf("a Portal: %w", err)
	}
	if p.setRoute(w.wireRoute) {
		return nil
	}
	if w.Name == "" && w.UUID == "" && w.Node == (wireNode{}) { // It names no actor.
		return errNowhere
	}
	*p = Portal{id: identity.ActorID{Name: w.Name, Node: identity.NodeID{Name: w.Node.Name}}}
	return p.checkParsed(errors.Join(p.id.UUID.UnmarshalText([]byte(w.UUID)), p.id.Node.UUID.UnmarshalText([]byte(w.Node.UUID))))
}

// MarshalJSON returns the identity of the actor, as in [identity.ActorID], or the name that p follows.
func (p *Portal) MarshalJSON() ([]byte, error) {
	if p.route != nil {
		return p.marshalRoute(json.Marshal)
	}
	return json.Marshal(p.id)
}

// UnmarshalJSON is the reverse of [Portal.MarshalJSON]. See [Portal.UnmarshalCBOR].
func (p *Portal) UnmarshalJSON(data []byte) error {
	var w wireRoute
	if json.Unmarshal(data, &w) == nil && p.setRoute(w) {
		return nil
	}
	*p = Portal{}
	return p.checkParsed(json.Unmarshal(data, &p.id))
}

// checkParsed returns an error if p, which was parsed with err, names no actor.
func (p *Portal) checkParsed(err error) error {
	if err == nil {
		err = errors.Join(identity.CheckName(p.id.Name), identity.CheckName(p.id.Node.Name))
	}
	if err != nil {
		return fmt.Errorf("a Portal: %w", err)
	}
	return nil
}

// check returns an error if p cannot be used.
func (p *Portal) check() error {
	switch {
	case p == nil:
		return fmt.Errorf("%w: the Portal is nil", ErrMisuse)
	case p.isOfClient():
		return fmt.Errorf("%w: the Portal of a client is only for the methods of a Func: for anything else, start a node", ErrMisuse)
	case p.node == nil:
		return fmt.Errorf("%w: this Portal did not arrive in a call or a stream: get one from Node.Portal", ErrMisuse)
	}
	return nil
}

// portals finds the portals in values that have arrived.
var portals value.Finder[Portal]

// bind attaches the portals in *v to the node that received them, so that they can be used.
func bind(v any, owner any) {
	portals.Each(v, func(p *Portal) {
		p.node, _ = owner.(*Node)
	})
}
