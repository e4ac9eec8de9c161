package httpapi

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// A Query selects actors. Its zero value selects all that are up.
type Query struct {
	Name     string `query:"name" maxLength:"255" doc:"Only actors with this name."`
	Kind     string `query:"kind" maxLength:"255" doc:"Only the entities of this kind."`
	Node     string `query:"node" maxLength:"255" doc:"Only actors on the node with this name or uuid."`
	Endpoint string `query:"endpoint" maxLength:"255" doc:"Only actors with this endpoint."`
	State    string `query:"state" enum:"up,suspect,evicted,all" default:"up" doc:"Only actors in this state."`
	Sort     string `query:"sort" enum:"name,node,registered" default:"name" doc:"Order of the list. name is by name, then node; node is by node, then name; registered is the newest first."`
	Limit    int    `query:"limit" minimum:"0" maximum:"1000000" doc:"Maximum number of actors. If there are more, next is the cursor of the next page. 0 is no limit."`
	Cursor   string `query:"cursor" maxLength:"2048" doc:"The value of next from the previous page. The rest of the query must be the same."`
}

// concerns reports whether an actor on node passes the node and name filters of q. A nil actor stands for the node
// itself, which no query with a name selects.
func (q Query) concerns(node identity.NodeID, actor *identity.ActorID) bool {
	if q.Node != "" && q.Node != node.Name && q.Node != node.UUID.String() {
		return false
	}
	return q.Name == "" || actor != nil && actor.Name == q.Name
}

// selects reports whether r is among the actors that q asks for.
func (q Query) selects(r *discovery.Record) bool {
	switch {
	case q.State != "all" && cmp.Or(q.State, "up") != string(r.State):
		return false
	// A kind, such as "room", has one actor for each key, and their names share a prefix.
	case q.Kind != "" && !strings.HasPrefix(r.Actor.Name, lease.KindPrefix(q.Kind)):
		return false
	case q.Endpoint != "" && !slices.Contains(r.Endpoints, q.Endpoint):
		return false
	}
	return q.concerns(r.Actor.Node, &r.Actor)
}

// orders are the orders of a list. No two actors are equal in any of them.
var orders = map[string]func(a, b *discovery.Record) int{
	"name": byName,
	"node": func(a, b *discovery.Record) int {
		return cmp.Or(
			cmp.Compare(a.Actor.Node.Name, b.Actor.Node.Name),
			bytes.Compare(a.Actor.Node.UUID[:], b.Actor.Node.UUID[:]), byName(a, b),
		)
	},
	"registered": func(a, b *discovery.Record) int { return discovery.CompareAge(a.Entry, b.Entry) },
}

// byName orders actors by name, then by the name of their node, then by uuid, as [discovery.Registrar.List] does.
func byName(a, b *discovery.Record) int {
	return cmp.Or(
		cmp.Compare(a.Actor.Name, b.Actor.Name),
		cmp.Compare(a.Actor.Node.Name, b.Actor.Node.Name), bytes.Compare(a.Actor.UUID[:], b.Actor.UUID[:]),
	)
}

// selected returns all actors that q selects, in the order of q and without paging. A query without a name or a node
// needs the whole registry, so it uses a shared snapshot that includes the registry's changes up to the number events.
// Both sources are already sorted by name. The caller must not modify the records.
func (s *Server) selected(q Query, events uint64) (records []*discovery.Record) {
	var candidates []discovery.Record
	if q.Name == "" && q.Node == "" {
		candidates = s.snapshots.get(events).actors
	} else {
		// All includes the actors that are not up, because q has its own filter for the state.
		candidates = s.cfg.Registrar.List(discovery.Query{Name: q.Name, Node: q.Node, All: true})
	}
	for i := range candidates {
		if q.selects(&candidates[i]) {
			records = append(records, &candidates[i])
		}
	}
	if q.Sort != "" && q.Sort != "name" {
		slices.SortFunc(records, orders[q.Sort])
	}
	return records
}

// A pageEnd is the content of a cursor: the sort keys of the last actor on a page.
type pageEnd struct {
	Name       string        `json:"n"`
	UUID       identity.UUID `json:"u"`
	NodeName   string        `json:"m"`
	Node       identity.UUID `json:"v"`
	Registered int64         `json:"t"`
	Sort       string        `json:"s"`
}

// cursor returns the encoded cursor for the page that follows r.
func cursor(sort string, r *discovery.Record) string {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // Escaping a name full of angle brackets would exceed the cursor's length limit.
	if err := e.Encode(pageEnd{
		r.Actor.Name, r.Actor.UUID, r.Actor.Node.Name, r.Actor.Node.UUID, r.Registered.UnixNano(), cmp.Or(sort, "name"),
	}); err != nil {
		panic("BUG: " + err.Error())
	}
	return base64.RawURLEncoding.EncodeToString(text.Bytes())
}

var errCursor = errors.New("this is not the value of next from an answer to the same query")

// page returns the page of the sorted records that q asks for, and the cursor of the next page, or "" after the last. A
// cursor holds the sort keys of the previous page's last actor, so it still works if that actor is gone, but not with
// another order.
func (q Query) page(records []*discovery.Record) (page []*discovery.Record, next string, err error) {
	sort := cmp.Or(q.Sort, "name")
	if q.Cursor != "" {
		var at pageEnd
		text, err := base64.RawURLEncoding.Strict().DecodeString(q.Cursor)
		if err == nil {
			err = json.Unmarshal(text, &at)
		}
		if err != nil || at.Sort != sort {
			return nil, "", errCursor
		}
		after := &discovery.Record{Entry: discovery.Entry{
			Actor:      identity.ActorID{Name: at.Name, UUID: at.UUID, Node: identity.NodeID{Name: at.NodeName, UUID: at.Node}},
			Registered: time.Unix(0, at.Registered),
		}}
		i, found := slices.BinarySearchFunc(records, after, orders[sort])
		if found {
			i++
		}
		records = records[i:]
	}
	if q.Limit > 0 && q.Limit < len(records) {
		return records[:q.Limit], cursor(sort, records[q.Limit-1]), nil
	}
	return records, "", nil
}
