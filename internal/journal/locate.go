package journal

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal/internal/hints"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

// A Target is running work that can be canceled. If only Actor is set, it is that actor. If Context is set,
// it is the context in which an endpoint of Actor works for Opener. If Opener is set and Context is not, it
// is a request that a node has accepted.
type Target struct {
	Actor    identity.ActorID `json:"actor" cbor:"1,keyasint"`
	Context  identity.UUID    `json:"context,omitzero" cbor:"2,keyasint,omitzero"`
	Endpoint string           `json:"endpoint,omitempty" cbor:"3,keyasint,omitempty"`
	Opener   identity.ActorID `json:"opener,omitzero" cbor:"4,keyasint,omitzero"`
}

// String names the target, for people.
func (t Target) String() string {
	switch {
	case t.IsRequest():
		return fmt.Sprintf("request %s of %v", Short(t.Actor.UUID), t.Actor)
	case t.Context == (identity.UUID{}):
		return t.Actor.String()
	}
	return fmt.Sprintf("job %s, %s of %v for %v", Short(t.Context), t.Endpoint, t.Actor, t.Opener)
}

// IsRequest reports whether t is a request, at the node that has accepted it. If t has an Endpoint, the
// request has a context open. Otherwise it waits.
func (t Target) IsRequest() bool { return t.Context == (identity.UUID{}) && !t.Opener.IsZero() }

// A Locator finds running work by its id or its owner, on behalf of the nodes of a realm. Each registrar has
// one.
type Locator struct {
	Bus   Bus
	Realm string
	// Match returns the nodes that may be alive, and those of their actors that satisfy the predicate.
	Match func(is func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID)
	// Doubt returns why there may be nodes that the registrar does not know, or "". It may be nil.
	Doubt func() string
	// Collector knows where work was seen, which spares most nodes the question for a whole id. It may be nil.
	Collector *Collector
	// MatchUUID is used in place of Match for a whole id. It may be nil.
	MatchUUID func(identity.UUID) ([]identity.NodeID, []identity.ActorID)
}

// Located is the result of [Locate] or [LocateOwned].
type Located struct {
	// Targets is the work that was found. One id has several targets if they do the work of one request.
	Targets []Target `cbor:"1,keyasint,omitempty"`
	// Silent are the nodes that did not answer. It is empty if none of them can have the id.
	Silent []identity.NodeID `cbor:"2,keyasint,omitempty"`
	// More says that there are more Targets than fit into an answer. Those that are being canceled come last.
	More bool `cbor:"3,keyasint,omitempty"`
	// Doubt says why there may be nodes that were not asked, or is empty.
	Doubt string `cbor:"4,keyasint,omitempty"`
}

// Serve answers nodes until stop is called. Without a history, it also tells them that there is no queue.
func (l *Locator) Serve() (stop func(), err error) {
	stopIDs, err := hedge.Serve(l.Bus, newSubjects(l.Realm).locate(), locateSearches, func(id []byte) []byte {
		if !IsID(string(id)) {
			return nil
		}
		return must.Get(encoder.Marshal(l.find(string(id))))
	})
	if err != nil {
		return nil, err
	}
	stopOwners, err := hedge.Serve(l.Bus, newSubjects(l.Realm).owned(), locateSearches, func(owner []byte) []byte {
		if identity.CheckName(string(owner)) != nil {
			return nil
		}
		return must.Get(encoder.Marshal(l.findOwned(string(owner))))
	})
	if err != nil {
		stopIDs()
		return nil, err
	}
	stopWork, err := hedge.Serve(l.Bus, newSubjects(l.Realm).work(), locateSearches, l.serveWork)
	if err != nil {
		stopIDs()
		stopOwners()
		return nil, err
	}
	stop = func() { stopIDs(); stopOwners(); stopWork() }
	if l.hasHistory() {
		return stop, nil
	}
	stopDenial, err := DenyQueue(l.Bus, l.Realm)
	if err != nil {
		stop()
		return nil, err
	}
	return func() { stopIDs(); stopOwners(); stopWork(); stopDenial() }, nil
}

func (l *Locator) hasHistory() bool { return l.Collector != nil && l.Collector.cfg.History != nil }

// match returns the nodes to ask, the actors that satisfy the predicate, and the reason why the list of nodes
// may be incomplete, if there is one.
func (l *Locator) match(is func(identity.ActorID) bool) (nodes []identity.NodeID, actors []identity.ActorID, uncertainty string) {
	uncertainty = l.doubt()
	nodes, actors = l.Match(is)
	return nodes, actors, uncertainty
}

// matchID is like match for the actors whose id ends with id. Only a part of an id needs a visit to all actors.
func (l *Locator) matchID(id string) (nodes []identity.NodeID, actors []identity.ActorID, uncertainty string) {
	switch whole := wholeID(id); {
	case whole == identity.UUID{}:
		return l.match(func(a identity.ActorID) bool { return matches(a.UUID, id) })
	case l.MatchUUID == nil:
		return l.match(func(a identity.ActorID) bool { return a.UUID == whole })
	default:
		uncertainty = l.doubt()
		nodes, actors = l.MatchUUID(whole)
		return nodes, actors, uncertainty
	}
}

// doubt returns why the registrar may not know all nodes, or "".
func (l *Locator) doubt() string {
	if l.Doubt == nil {
		return ""
	}
	return clip(l.Doubt())
}

// find returns everything whose id ends with id.
func (l *Locator) find(id string) (found Located) {
	nodes, actors, uncertainty := l.matchID(id)
	for _, a := range actors[:min(len(actors), maxBatch)] {
		found.Targets = append(found.Targets, Target{Actor: a})
	}
	if len(actors) > 0 && wholeID(id) != (identity.UUID{}) { // An actor takes precedence over the contexts that it opened.
		return found
	}
	answers, silent, isComplete := l.askFor(id, nodes)
	if entity, ok := l.lateEntity(id, survey{nodes, actors, answers, silent}); ok {
		found.Targets = append(found.Targets, Target{Actor: entity})
		if wholeID(id) != (identity.UUID{}) {
			return found
		}
	}
	if !isComplete {
		found.Silent, found.Doubt = silent, uncertainty
	}
	for _, b := range answers {
		found.Targets = append(found.Targets, b.targets()...)
		found.More = found.More || b.Running > len(b.Events)
		for i := range b.Events {
			e := &b.Events[i]
			if !e.isCall() {
				continue
			}
			// If the node that does a request's work has answered, no other node can have that work.
			if slices.Contains(nodes, e.Peer.Node) && !slices.Contains(found.Silent, e.Peer.Node) {
				found.Silent, found.Doubt = nil, "" // The result is complete.
			}
		}
	}
	found.More = found.More || len(found.Targets) > maxBatch
	found.Targets, found.Silent = found.Targets[:min(len(found.Targets), maxBatch)], found.Silent[:min(len(found.Silent), maxBatch)]
	return found
}

// A survey is what a search has learned about an id.
type survey struct {
	nodes      []identity.NodeID  // All that the registrar knows.
	registered []identity.ActorID // Those with the id.
	answers    []*batch
	silent     []identity.NodeID
}

// lateEntity returns an entity with id that may run, although it is not registered. Its contexts must not be canceled in its
// place. Nodes look up only whole ids, so a part of an id finds such an entity only by these contexts.
func (l *Locator) lateEntity(id string, s survey) (entity identity.ActorID, ok bool) {
	opener, hasOpened := unregisteredOpener(id, s.answers, s.registered)
	whole := wholeID(id)
	if whole == (identity.UUID{}) {
		if !hasOpened {
			return entity, false
		}
		whole = opener.UUID
		s.answers, s.silent = askAll(l.Bus, newSubjects(l.Realm), []identity.NodeID{opener.Node}, question{Running: true, ID: whole.String()}, 1)
	}
	for _, b := range s.answers {
		if b.Entity.UUID == whole && b.Entity.Node == b.Node {
			return b.Entity, true
		}
	}
	// Only its node can deny the entity, unless that is gone.
	return opener, hasOpened && slices.Contains(s.silent, opener.Node) && slices.Contains(s.nodes, opener.Node)
}

// unregisteredOpener returns an entity with id that has opened a context in answers, and is not registered.
func unregisteredOpener(id string, answers []*batch, registered []identity.ActorID) (opener identity.ActorID, ok bool) {
	for _, b := range answers {
		for _, t := range b.targets() {
			if actorname.IsEntity(t.Opener.Name) && matches(t.Opener.UUID, id) && !slices.Contains(registered, t.Opener) {
				return t.Opener, true
			}
		}
	}
	return opener, false
}

// targets returns the contexts and requests in b.
func (b *batch) targets() (targets []Target) {
	for i := range b.Events {
		e := &b.Events[i]
		targets = append(targets, Target{e.Actor, e.Context, e.Endpoint, e.opener()})
	}
	return targets
}

// matchesWork reports whether id matches a context, which may be zero, or the request for which it runs. A gateway
// opens contexts under a separate id for each request, so that id is the opener's.
func matchesWork(contextID identity.UUID, opener identity.ActorID, id string) bool {
	if contextID != (identity.UUID{}) && matches(contextID, id) {
		return true
	}
	return opener.UUID != opener.Node.UUID && matches(opener.UUID, id)
}

// isCall reports whether e describes a request that has a context open; see [Node].Requests.
func (e *Event) isCall() bool { return e.Opener && e.Context == (identity.UUID{}) }

// opener returns the actor on whose behalf the context or request of e runs.
func (e *Event) opener() identity.ActorID {
	if e.isCall() {
		return e.Actor
	}
	return e.Peer
}

// matches reports whether the text of full ends with id. A prefix is not enough to cancel something, because
// it is a timestamp that all work started at that time shares.
func matches(full identity.UUID, id string) bool { return idtext.EndsWith(full, id) }

// Locate asks the registrars of a realm for the work whose id is id or ends with id. If several things match,
// the error is an [*AmbiguousError]. If nothing matches, there are no targets and the error is nil.
func Locate(ctx context.Context, bus Bus, realm, id string) (found Located, err error) {
	answer, err := hedge.Ask(ctx, bus, newSubjects(realm).locate(), []byte(id), slowSearch)
	if err != nil {
		return found, err
	}
	if err := decoder.Unmarshal(answer, &found); err != nil {
		return found, fmt.Errorf("locate %q: %w", id, err)
	}
	found.Targets, err = choose(found.Targets, id)
	return found, err
}

// choose returns the targets that id refers to, or an [*AmbiguousError]. An actor takes precedence over the
// contexts that it opened, and the contexts of a request take precedence over the request itself.
func choose(targets []Target, id string) ([]Target, error) {
	type thing struct {
		kind string
		id   identity.UUID
	}
	subjects := make(map[thing][]Target) // The keys are the things that id may refer to.
	for _, t := range targets {
		if t.IsRequest() {
			continue
		}
		switch {
		case t.Context == (identity.UUID{}):
			key := thing{"actor", t.Actor.UUID}
			subjects[key] = append(subjects[key], t)
		case matches(t.Context, id):
			key := thing{"context", t.Context}
			subjects[key] = append(subjects[key], t)
		}
	}
	for _, t := range targets {
		if t.Context != (identity.UUID{}) && !matches(t.Context, id) && subjects[thing{"actor", t.Opener.UUID}] == nil {
			key := thing{"request", t.Opener.UUID}
			subjects[key] = append(subjects[key], t)
		}
	}
	for _, t := range targets {
		if key := (thing{"request", t.Opener.UUID}); t.IsRequest() && subjects[key] == nil {
			subjects[key] = []Target{t}
		}
	}
	if len(subjects) > 1 {
		e := &AmbiguousError{ID: id}
		name := func(t thing) string { return noun(t.kind) + " " + t.id.String() }
		for _, t := range slices.SortedFunc(maps.Keys(subjects), func(a, b thing) int { return cmp.Compare(name(a), name(b)) }) {
			e.Matches = append(e.Matches, name(t))
			e.IDs = append(e.IDs, t.id)
		}
		return nil, e
	}
	for _, meant := range subjects {
		slices.SortFunc(meant, func(a, b Target) int { return cmp.Compare(a.Context.String(), b.Context.String()) })
		return slices.Compact(meant), nil
	}
	return nil, nil
}

// wholeID returns the UUID of which id has all digits, or zero.
func wholeID(id string) (whole identity.UUID) {
	if whole.UnmarshalText([]byte(idtext.Digits(id))) != nil {
		return identity.UUID{}
	}
	return whole
}

// NodesOf returns the nodes on which running work with that whole id was seen, and those that started it. It returns
// none if the collector has no event about that work.
func (c *Collector) NodesOf(id string) []identity.UUID { return c.hints.Nodes(wholeID(id)) }

// noteHints records where the context of e runs, under its own id and under that of its opener.
func (c *Collector) noteHints(e *Event) {
	for _, id := range [...]identity.UUID{e.Context, e.Peer.UUID} {
		if e.Opener || id == (identity.UUID{}) {
			continue
		}
		if e.Kind == ContextOpened {
			c.hints.Add(id, e.Node.UUID, e.Peer.Node.UUID)
		}
		if e.Kind == ContextEnded {
			c.hints.Remove(id)
		}
	}
}

// askFor returns the answers of nodes about id, and the nodes that gave none. It asks all nodes unless it is complete,
// which means that the others cannot matter. For a part of an id it must ask all, because several things may match.
func (l *Locator) askFor(id string, nodes []identity.NodeID) (answers []*batch, silent []identity.NodeID, isComplete bool) {
	var known *hints.Index
	if l.Collector != nil && wholeID(id) != (identity.UUID{}) {
		known = &l.Collector.hints
	}
	isComplete = known.Search(wholeID(id), nodes, func(some []identity.NodeID) (said []hints.Answer) {
		batches, none := askAll(l.Bus, newSubjects(l.Realm), some, question{Running: true, ID: id}, len(nodes))
		answers, silent = append(answers, batches...), append(silent, none...)
		for _, b := range batches {
			a := hints.Answer{Node: b.Node.UUID, IsOpener: b.IsOpener, Callees: b.Callees}
			for _, t := range b.targets() {
				a.HasContext, a.Openers = a.HasContext || matches(t.Context, id), append(a.Openers, t.Opener.Node.UUID)
			}
			said = append(said, a)
		}
		return said
	})
	return answers, silent, isComplete
}
