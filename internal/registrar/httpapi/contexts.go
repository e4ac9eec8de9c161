package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A Running is a context whose endpoint runs now.
type Running struct {
	Job       identity.UUID    `json:"job,omitzero" doc:"The id of the job, as its client knows it. If an actor or a node has opened the context, that of the context."`
	Context   identity.UUID    `json:"context" doc:"The id of this attempt."`
	Actor     identity.ActorID `json:"actor" doc:"The actor whose endpoint runs."`
	Endpoint  string           `json:"endpoint"`
	Opener    identity.ActorID `json:"opener" doc:"The actor that opened the context."`
	Since     time.Time        `json:"since" doc:"When the context was opened, by the clock of the opener's node."`
	Canceller identity.ActorID `json:"canceller,omitzero" doc:"Who asked first for its cancel, if it is canceled and has not ended yet."`
	Reason    string           `json:"reason,omitempty" doc:"Why the context was canceled."`
	Trace     journal.TraceID  `json:"trace,omitzero"`
}

// Contexts lists the contexts that run now, and the pools that run some of them.
type Contexts struct {
	Head
	Total    int               `json:"total" doc:"How many contexts run. The list has only the oldest of each node."`
	Silent   []identity.NodeID `json:"silent,omitempty" doc:"Nodes that did not answer in time."`
	Contexts []Running         `json:"contexts"`
	Pools    []journal.Pool    `json:"pools,omitempty" doc:"The pools of workers, and what they do."`
	Names    []PoolName        `json:"names,omitempty" doc:"What the pools of one name do together, if several nodes have one."`
	Direct   DirectPeers       `json:"direct,omitempty" doc:"For the uuid of each node, those of the nodes to which it is connected directly. It reaches all others through NATS."`
}

// DirectPeers maps each node's UUID to the nodes that it has a direct connection to.
type DirectPeers map[string][]identity.UUID

// Names returns a function that lists a node's direct peers, separated by commas. It takes their names from all. A peer
// that is not among all appears with its short id.
func (r DirectPeers) Names(all []discovery.NodeRecord) func(node identity.UUID) string {
	names := make(map[identity.UUID]string, len(all))
	for _, n := range all {
		names[n.Node.UUID] = n.Node.Name
	}
	return func(node identity.UUID) string {
		var peers []string
		for _, id := range r[node.String()] {
			peers = append(peers, cmp.Or(names[id], journal.Short(id)))
		}
		slices.Sort(peers)
		return strings.Join(peers, ", ")
	}
}

const (
	pollAge         = time.Second            // how long a poll is reused
	pollWorkers     = 16                     // How many nodes are asked at the same time.
	pollNodeTimeout = 500 * time.Millisecond // How long one node may take to answer.
	pollTimeout     = 3 * time.Second        // How long all nodes together may take.
)

// A loadCache says what runs on each node. Requests within a second share one poll, so that many
// dashboards cost the nodes no more than one does. There is never more than one poll at a
// time: requests for a fresh one share the next.
type loadCache struct {
	mu    sync.Mutex // Held while nodes are asked, so that other requests wait for the answers.
	begun time.Time
	taken time.Time
	nodes []nodeLoad
}

// A nodeLoad is one node's answer in a poll.
type nodeLoad struct {
	node identity.NodeID
	journal.Load
	err error
}

// take returns what runs on each node that is up. It reuses a poll that started while this call waited for the lock,
// or, unless fresh is set, one that ended within pollAge. Otherwise it polls the nodes concurrently. The entry of a
// node that does not answer has an error.
func (c *loadCache) take(s *Server, fresh bool) []nodeLoad {
	calledAt := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.begun.After(calledAt) || !fresh && time.Since(c.taken) < pollAge {
		return c.nodes
	}
	c.begun = time.Now()
	var nodes []nodeLoad
	for _, n := range s.cfg.Registrar.Nodes() {
		if n.State == discovery.StateUp {
			nodes = append(nodes, nodeLoad{node: n.Node})
		}
	}
	// Other requests share this poll, so it must not use one request's context.
	ctx, stop := context.WithTimeout(context.Background(), pollTimeout)
	defer stop()
	next := make(chan *nodeLoad, len(nodes))
	for i := range nodes {
		next <- &nodes[i]
	}
	close(next)
	var asking sync.WaitGroup
	for range min(pollWorkers, len(nodes)) {
		asking.Go(func() {
			for n := range next {
				limited, stop := context.WithTimeout(ctx, pollNodeTimeout)
				n.Load, n.err = s.cfg.Journal.Running(limited, n.node.UUID)
				stop()
			}
		})
	}
	asking.Wait()
	c.nodes, c.taken = nodes, time.Now()
	return nodes
}

type contextsInput struct {
	Node  string `query:"node" maxLength:"255" doc:"Only contexts that run on the node with this name or uuid."`
	Actor string `query:"actor" maxLength:"255" doc:"Only contexts with the actor of this name or uuid, on either side."`
	Limit int    `query:"limit" minimum:"0" maximum:"100000" default:"1000" doc:"Maximum number of contexts, the oldest. 0 is no limit."`
	Cache string `header:"Cache-Control" maxLength:"255" doc:"With no-cache, all nodes are asked again. Otherwise their answers may be up to a second old."`
}

// listContexts returns the oldest running contexts and the pools, optionally only those of one node or actor. A context
// is one call of an actor's endpoint. Nodes that did not answer are listed as silent, so the client knows that work may
// be missing.
func (s *Server) listContexts(ctx context.Context, in *contextsInput) (*headed[Contexts], error) {
	v := s.currentView()
	// Staleness is the time since a listed node was last heard from. This list comes from the nodes themselves, and
	// reports none.
	list := Contexts{Head: v.headWithStaleness(0), Contexts: []Running{}, Direct: DirectPeers{}}
	f := journal.Filter{Actor: in.Actor}
	// Requests share a recent poll of the nodes, unless the client sends Cache-Control: no-cache.
	for _, n := range s.loads.take(s, strings.Contains(in.Cache, noCache)) {
		if in.Node != "" && in.Node != n.node.Name && in.Node != n.node.UUID.String() {
			continue
		}
		if n.err != nil {
			list.Silent = append(list.Silent, n.node)
		}
		// Direct lists the peers that the node reaches without NATS.
		if len(n.Direct) > 0 {
			list.Direct[n.node.UUID.String()] = n.Direct
		}
		// A node lists only its oldest contexts. Total counts all of them, whichever actor they belong to.
		list.Total += n.Total
		for _, p := range n.Pools {
			// The filter works on events, so wrap the pool's actor in one.
			if f.Selects(&journal.Event{Actor: p.Actor}) {
				list.Pools = append(list.Pools, p)
			}
		}
		for i := range n.Contexts {
			if e := &n.Contexts[i]; f.Selects(e) {
				// Both are zero unless the context is being canceled.
				canceller, reason := viewer.Show(viewer.Of(ctx), e).Asked()
				list.Contexts = append(list.Contexts, Running{
					Context: e.Context, Actor: e.Actor, Endpoint: e.Endpoint, Opener: e.Peer, Since: e.Time,
					Canceller: canceller, Reason: reason, Trace: e.Trace,
				})
			}
		}
	}
	// Add up the workers and waiting jobs of pools that have the same name on several nodes.
	list.Names = totalsByName(list.Pools)
	slices.SortFunc(list.Contexts, func(a, b Running) int { return a.Since.Compare(b.Since) })
	if in.Limit > 0 && len(list.Contexts) > in.Limit {
		list.Contexts = list.Contexts[:in.Limit]
	}
	// Give each context the id by which users can cancel it.
	s.setJobIDs(list.Contexts)
	return answerWith(v, list.Head, list), nil
}

// setJobIDs sets the Job of each context to the id by which users cancel it. A context is one call of an actor's
// endpoint, and its Opener is the caller. Usually that is a request, whose id is used. If it is a registered actor, the
// context's own id is used, because the actor's id would cancel all of the actor's work.
func (s *Server) setJobIDs(contexts []Running) {
	isLookedUp := make(map[string]bool)
	isActor := make(map[identity.UUID]bool)
	for i := range contexts {
		c := &contexts[i]
		// Search the registry only once for each name, including actors that are not up.
		if name := c.Opener.Name; !isLookedUp[name] {
			isLookedUp[name] = true
			for _, r := range s.cfg.Registrar.List(discovery.Query{Name: name, All: true}) {
				isActor[r.Actor.UUID] = true
			}
		}
		c.Job = c.Context
		if !isActor[c.Opener.UUID] {
			c.Job = job.ID(c.Opener, c.Context)
		}
	}
}

// Contexts returns the oldest running contexts of each node. If fresh is not set, the answer
// may be up to a second old, which costs the nodes less.
func (c *Client) Contexts(ctx context.Context, fresh bool) (Contexts, error) {
	return ask[Contexts](ctx, c, request{method: http.MethodGet, path: "v1/contexts", fresh: fresh})
}
