// Package directory lets nodes list and watch the nodes and actors that a registrar knows.
//
// A [Client] asks any registrar for the first page of a list, and gets a position in that registrar's [Log] of changes
// with it. It asks the same registrar for further pages, and then for the changes after that position. If the registrar
// falls silent or has dropped those changes, the client lists again, and its view yields the difference.
//
// Registrars keep nothing for a client, so every request may be repeated.
package directory

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/namespace"
)

// The states of an [Item].
const (
	Up      = "up"
	Suspect = "suspect"
	Left    = "left"
	Evicted = "evicted"
	Unknown = "unknown" // The registrar has neither the node nor a record of its end.
)

// PageItems is the most items in one answer.
const PageItems = 1024

func subject(realm string) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "api.directory"
}

// An Item is the state of a node or an actor.
type Item struct {
	Node     identity.NodeID `cbor:"1,keyasint"`
	Actor    identity.UUID   `cbor:"2,keyasint"`           // Zero for a node.
	Name     string          `cbor:"3,keyasint,omitempty"` // Of the actor.
	State    string          `cbor:"4,keyasint"`
	Reason   string          `cbor:"5,keyasint,omitempty"`
	Draining bool            `cbor:"6,keyasint,omitempty"` // Only of a node.
}

func (i Item) isNode() bool { return i.Actor == identity.UUID{} }

func (i Item) isGone() bool { return i.State == Left || i.State == Evicted || i.State == Unknown }

// size returns an upper bound of the bytes that i takes in an answer.
func (i Item) size() int { return 80 + len(i.Node.Name) + len(i.Name) + len(i.Reason) }

// compareIDs is the order of pages, in which a registrar can go on without reading the actors of other nodes.
func compareIDs(a, b Item) int {
	return cmp.Or(bytes.Compare(a.Node.UUID[:], b.Node.UUID[:]), bytes.Compare(a.Actor[:], b.Actor[:]))
}

// sortByName puts items into the order that users see, and returns them.
func sortByName(items []Item) []Item {
	slices.SortFunc(items, func(a, b Item) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node.Name, b.Node.Name), compareIDs(a, b))
	})
	return items
}

// A Filter selects either nodes or actors. An empty text matches all.
type Filter struct {
	Actors bool   `cbor:"1,keyasint,omitempty"`
	Name   string `cbor:"2,keyasint,omitempty"`
	Prefix string `cbor:"3,keyasint,omitempty"` // Of the actor's name.
	Node   string `cbor:"4,keyasint,omitempty"` // A name or a uuid.
}

// HasName reports whether f selects actors of that name.
func (f Filter) HasName(name string) bool {
	return (f.Name == "" || f.Name == name) && strings.HasPrefix(name, f.Prefix)
}

func (f Filter) hasNode(node identity.NodeID) bool {
	return f.Node == "" || f.Node == node.Name || f.Node == node.UUID.String()
}

// needs reports whether a watch with f needs a change. That of a node also stands for the changes of its actors.
func (f Filter) needs(change Item) bool {
	isSelected := change.isNode() || f.Actors && f.HasName(change.Name)
	return isSelected && f.hasNode(change.Node)
}

// A position is a place in the log of one start of a registrar.
type position struct {
	Registrar identity.UUID `cbor:"1,keyasint"`
	Index     uint64        `cbor:"2,keyasint"` // How many changes precede it.
}

// What a request asks for.
const (
	askFirstPage = iota + 1
	askNextPage
	askChanges
	askNodes
)

type request struct {
	Kind   int               `cbor:"1,keyasint"`
	Filter Filter            `cbor:"2,keyasint"`
	At     position          `cbor:"3,keyasint"`           // Zero for the first page. Only its registrar answers.
	After  Item              `cbor:"4,keyasint"`           // The last item of the previous page.
	Nodes  []identity.NodeID `cbor:"5,keyasint,omitempty"` // Those whose state askNodes wants.
}

type answer struct {
	Items   []Item   `cbor:"1,keyasint,omitempty"`
	HasMore bool     `cbor:"2,keyasint,omitempty"`
	At      position `cbor:"3,keyasint"`
	Refusal string   `cbor:"4,keyasint,omitempty"` // Why the client must begin again.
}

// add appends item and takes its size from room. If the answer is full, it sets HasMore and returns false instead.
func (a *answer) add(item Item, room *int) bool {
	*room -= item.size()
	a.HasMore = len(a.Items) == PageItems || *room < 0 && len(a.Items) > 0
	if !a.HasMore {
		a.Items = append(a.Items, item)
	}
	return !a.HasMore
}

func encode(message any) []byte { return must.Get(cbor.Marshal(message)) }

func decodeRequest(data []byte) (q request, err error) {
	err = cbor.Unmarshal(data, &q)
	return q, err
}

// decodeAnswer returns a refusal as an error.
func decodeAnswer(data []byte) (a answer, err error) {
	switch err := cbor.Unmarshal(data, &a); {
	case err != nil:
		return a, err
	case a.Refusal != "":
		return a, errors.New(a.Refusal)
	case a.HasMore && len(a.Items) == 0:
		return a, errors.New("the registrar has sent an empty page")
	}
	return a, nil
}
