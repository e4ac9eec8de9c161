package directory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

const (
	// pollTime is how long a request for changes waits for one.
	pollTime = time.Second
	// maxPolls is how many such requests wait at once. Further ones are answered without a wait.
	maxPolls = 4096
	// maxOthers is how many other requests can be answered beside them.
	maxOthers = 64
	// batchTime is how long changes are collected, so that a busy registry does not wake each watch for each of them.
	batchTime = 50 * time.Millisecond
	// announceTime delays a list of nodes. A node's start does not wait for registrars, so its first heartbeat may
	// still be on its way.
	announceTime = 20 * time.Millisecond
)

// A Registry is what a registrar knows. Its methods are called concurrently.
type Registry interface {
	// IsComplete reports whether the registrar has no sign of nodes or actors that it lacks.
	IsComplete() bool
	// Nodes returns the nodes in any order. It may include those that are gone.
	Nodes() []Item
	// Node returns the state of any node, even an unknown one.
	Node(identity.NodeID) Item
	// Actors returns the first actors of a node whose names f selects, and whose uuids follow after, sorted by uuid. It
	// returns more than PageItems if there are that many.
	Actors(node identity.NodeID, f Filter, after identity.UUID) []Item
}

// A Server answers clients for one start of a registrar.
type Server struct {
	ID        identity.UUID
	Registry  Registry
	Log       *Log
	PageBytes int

	polls atomic.Int32
}

// Serve answers until ctx is done. stop ends that, too, and waits for the requests. It may be called twice.
func (s *Server) Serve(ctx context.Context, bus hedge.Bus, realm string) (stop func(), err error) {
	serving, cancel := context.WithCancel(ctx)
	unsubscribe, err := hedge.Serve(bus, subject(realm), maxPolls+maxOthers, func(data []byte) []byte {
		reply := s.handle(serving, data)
		// A closed registry looks empty. It closes with ctx, which is done an instant before serving.
		if reply != nil && (ctx.Err() != nil || serving.Err() != nil) {
			return encode(answer{Refusal: "the registrar is stopping"})
		}
		return reply
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return sync.OnceFunc(func() { cancel(); unsubscribe() }), nil
}

// handle returns the answer to a request, or nil if that is malformed or for another registrar.
func (s *Server) handle(ctx context.Context, data []byte) []byte {
	q, err := decodeRequest(data)
	if err != nil || q.Kind != askFirstPage && q.At.Registrar != s.ID {
		return nil
	}
	var a answer
	switch q.Kind {
	case askFirstPage:
		a = s.firstPage(ctx, q.Filter)
	case askNextPage:
		a = s.page(q.Filter, q.After)
	case askChanges:
		a = s.changes(ctx, q.Filter, q.At)
	case askNodes:
		a = s.nodes(q.Nodes)
	default:
		a.Refusal = "the registrar does not know this request"
	}
	return encode(a)
}

func (s *Server) firstPage(ctx context.Context, f Filter) answer {
	if !f.Actors {
		_ = sleep.For(ctx, announceTime) // If ctx is done, the answer is not used.
	}
	if !s.Registry.IsComplete() {
		return answer{Refusal: "the registrar has not heard all nodes yet"}
	}
	at := position{s.ID, s.Log.end()} // Before the list is read, so that no change falls between them.
	a := s.page(f, Item{})
	a.At = at
	return a
}

// page returns the items that follow after.
func (s *Server) page(f Filter, after Item) (a answer) {
	nodes := slices.DeleteFunc(s.Registry.Nodes(), func(node Item) bool {
		return !f.hasNode(node.Node) || compareIDs(node, Item{Node: after.Node}) < 0
	})
	slices.SortFunc(nodes, compareIDs)
	room := s.PageBytes
	for _, node := range nodes {
		for _, item := range s.itemsOf(node, f, after) {
			if !item.isGone() && !a.add(item, &room) {
				return a
			}
		}
	}
	return a
}

// itemsOf returns what a node adds to the page that follows after.
func (s *Server) itemsOf(node Item, f Filter, after Item) []Item {
	switch isBegun := node.Node.UUID == after.Node.UUID; {
	case f.Actors && isBegun:
		return s.Registry.Actors(node.Node, f, after.Actor)
	case f.Actors:
		return s.Registry.Actors(node.Node, f, identity.UUID{})
	case isBegun:
		return nil
	default:
		return []Item{node}
	}
}

func (s *Server) nodes(ids []identity.NodeID) (a answer) {
	room := s.PageBytes
	for _, id := range ids {
		if !a.add(s.Registry.Node(id), &room) {
			break
		}
	}
	return a
}

// changes returns the changes from a position on that f needs. It waits up to pollTime for the first.
func (s *Server) changes(ctx context.Context, f Filter, from position) answer {
	ctx, stop := context.WithTimeout(ctx, pollTime)
	defer stop()
	mayWait := s.polls.Add(1) <= maxPolls
	defer s.polls.Add(-1)
	a, room := answer{At: from}, s.PageBytes
	for {
		changes, changed, ok := s.Log.since(a.At.Index)
		if !ok {
			return answer{Refusal: "the registrar no longer has these changes"}
		}
		for _, change := range changes {
			if f.needs(change) && !a.add(change, &room) {
				break
			}
			a.At.Index++
		}
		if len(a.Items) > 0 || !mayWait || sleep.For(ctx, batchTime) != nil {
			return a
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return a
		}
	}
}
