package cluster

import (
	"context"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

// A NodeInfo is what a registrar knows of one start of a node.
type NodeInfo struct {
	ID identity.NodeID
	// State is "up", or "suspect" while the node does not answer. A watch also reports "left" when the node has closed,
	// "evicted" when it was declared dead, and "unknown" when the registrar has neither the node nor a record of its end.
	// A node that was only cut off is "up" again when it returns.
	State string
	// Reason tells people why the node is not up.
	Reason string
	// Draining says that the node takes no new work; see [Node.Drain].
	Draining bool

	_ [0]func()
}

// An ActorInfo is what a registrar knows of an actor. [Node.Portal] turns its ID into a portal.
type ActorInfo struct {
	ID identity.ActorID
	// Kind and Key are set only for an entity. With [Kind.PerOwner], Key begins with the owner and a slash. Registrars
	// know only the name "entity:KIND:KEY", so Key is empty if that has over 255 bytes when escaped as in a URL.
	Kind, Key string
	// State is that of the actor's node; see [NodeInfo]. It is also "left" when the actor has ended, or a drain has taken
	// its name away.
	State string
	// Reason tells people why the actor is not up, and who has canceled it.
	Reason string

	_ [0]func()
}

// An ActorFilter selects the actors that match all of its fields. They are exact texts, and an empty one matches all.
type ActorFilter struct {
	// Name is the actor's name.
	Name string
	// Node is the name or the UUID of its node.
	Node string
	// Kind selects the entities of a kind.
	Kind string

	_ [0]func()
}

// Nodes returns the nodes that are up or suspect, sorted by name. They include this one, and those of servers and
// commands. A node that has just started may be missing for a moment.
//
// Nodes waits for a registrar that has heard all nodes. After about 30 seconds, or at the deadline of ctx, the error
// matches [ErrUnreachable].
func (n *Node) Nodes(ctx context.Context) ([]NodeInfo, error) {
	return listRegistry(ctx, n, "nodes", directory.Filter{}, nodeInfo)
}

// Actors returns the actors that f selects and that are up or suspect, sorted by name. It waits and fails as
// [Node.Nodes] does. Unlike [Node.FindAll], it does not check that they are alive, and an empty list is no error.
//
// The list includes Tandem's own entries, such as an actor "kind:KIND" on each node that has a kind. A long list is read
// in pages, so it may or may not have an actor that comes or goes meanwhile. An entity that has just started may be missing
// for a moment.
func (n *Node) Actors(ctx context.Context, f ActorFilter) ([]ActorInfo, error) {
	return listRegistry(ctx, n, "actors", f.plain(), actorInfo)
}

// WatchNodes yields what [Node.Nodes] returns, and then each node that joins, changes its State, or begins to drain.
// Each loop over the result is a watch of its own, and leaving the loop ends it.
//
// Once it has the list, a watch outlasts outages of the registrars. After one, or if the loop was too slow, it yields the
// difference from what it has reported. It then misses what came and went in between.
//
// An error is the last item. It matches the cause of ctx, [ErrClosed] if n has closed, or an error of Nodes.
func (n *Node) WatchNodes(ctx context.Context) iter.Seq2[NodeInfo, error] {
	return watchRegistry(ctx, n, "nodes", directory.Filter{}, nodeInfo)
}

// WatchActors yields what [Node.Actors] returns, and then each actor that f selects when it comes or changes its State.
// The rules of [Node.WatchNodes] apply.
func (n *Node) WatchActors(ctx context.Context, f ActorFilter) iter.Seq2[ActorInfo, error] {
	return watchRegistry(ctx, n, "actors", f.plain(), actorInfo)
}

func (f ActorFilter) plain() directory.Filter {
	plain := directory.Filter{Actors: true, Name: f.Name, Node: f.Node}
	if f.Kind != "" {
		plain.Prefix = entity.NamePrefix(f.Kind)
	}
	return plain
}

func nodeInfo(item directory.Item) NodeInfo {
	return NodeInfo{ID: item.Node, State: item.State, Reason: item.Reason, Draining: item.Draining}
}

func actorInfo(item directory.Item) ActorInfo {
	info := ActorInfo{ID: identity.ActorID{Name: item.Name, UUID: item.Actor, Node: item.Node}, State: item.State, Reason: item.Reason}
	info.Kind, info.Key = entity.SplitName(item.Name)
	return info
}

func listRegistry[Info any](ctx context.Context, n *Node, what string, f directory.Filter, convert func(directory.Item) Info) (infos []Info, err error) {
	err = askRegistry(ctx, n, f, func(ctx context.Context, c directory.Client) error {
		items, err := c.List(ctx, f)
		for _, item := range items {
			infos = append(infos, convert(item))
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", what, err)
	}
	return infos, nil
}

func watchRegistry[Info any](ctx context.Context, n *Node, what string, f directory.Filter, convert func(directory.Item) Info) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		err := askRegistry(ctx, n, f, func(ctx context.Context, c directory.Client) error {
			return c.Watch(ctx, f, func(item directory.Item) bool { return yield(convert(item), nil) })
		})
		if err != nil {
			var none Info
			yield(none, fmt.Errorf("watch %s: %w", what, err))
		}
	}
}

// askRegistry checks f, and calls ask with a ctx that also ends when n closes.
func askRegistry(ctx context.Context, n *Node, f directory.Filter, ask func(context.Context, directory.Client) error) error {
	for _, name := range []string{f.Name, f.Node} {
		if len(name) > identity.MaxName || !utf8.ValidString(name) {
			return fmt.Errorf("%w: the filter has %.40q, but a name is at most %d bytes of UTF-8", ErrMisuse, name, identity.MaxName)
		}
	}
	if n.engine.Closing.Err() != nil {
		return ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.engine.Closing, func() { cancel(ErrClosed) })()
	// Pages take the connection for data, so that they delay no heartbeat.
	return ask(ctx, directory.Client{Bus: n.engine.Bus, Realm: n.cfg.Realm})
}
