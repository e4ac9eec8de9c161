package cluster

import (
	"context"

	"github.com/tandem-actors/tandem/internal/actor/engine"
)

// Singleton runs body on one node of the cluster at a time. Call it on every node that may do so. It waits until a
// majority of the registrars has granted name to this node, and then calls body. That begins a term; see [Fence].
//
// Actors that body starts on this node with its ctx belong to the term. They end with it, and refuse calls that would
// begin after it. Others call such an actor through [Node.Named]. body itself acts under name; see [Self].
//
// If the node loses its lease, drains or closes, the ctx of body ends with a [*Canceled] that names the node and says
// why. body must then return within CancelGrace. Its failure is logged, and is an [*EndError] of [Node.Drain] or
// [Node.Close]. After a lost lease, Singleton competes again and may call body again.
//
// A node that drains first lets running calls and ticks of [Mailbox.Every] finish, and then no longer competes.
// It calls body again only if its running work waits for an actor, and no other node has the name.
//
// Singleton returns in these cases:
//   - body returns by itself, or because ctx is done. The result is that of body, and another node gets the name.
//   - ctx is done while Singleton waits. The error is its cause.
//   - The node closes. The error is [ErrClosed].
//   - Registrars answer, but none has ever voted. The error matches [ErrUnreachable] and says what to set.
//
// Under service.Main or server.Main, call Singleton in a task of service.Go. The stop of the service cancels that task, but
// not the singleton: the drain hands it over, and Singleton returns afterwards.
//
// Two terms of a name never overlap if canceled work ends within CancelGrace, or 3 seconds if that is less, and no
// process is frozen meanwhile. docs/guarantees.md has all conditions.
//
// The name is given back when body and all goroutines of the term's nurseries and endpoints have ended. An abandoned one
// keeps the name while it runs; one from a go statement does not. An actor in another process is canceled with its
// nursery, but nothing checks the lease there. A node whose clock jumps ahead by about a lease ends its terms, because
// it cannot tell that from a suspend.
//
// During a drain, the term ends at the first moment at which no call or tick runs. If calls keep overlapping, the node
// holds new ones back for the next holder. Before that, open tasks get CancelGrace while calls go on; see [Draining].
// Other work is canceled without a wait, unless it uses [KeepAlive].
func (n *Node) Singleton(ctx context.Context, name string, body func(ctx context.Context) error) error {
	return n.engine.Singleton(ctx, name, body)
}

// Fence returns the fencing number of the term in which ctx runs: in the body of [Node.Singleton], or in an actor that
// belongs to a term. A later term of the same name has a higher number. So a store that refuses lower numbers than it
// has seen is safe even from a holder that was frozen.
//
// ok reports whether the node holds the name now. It stays true after a drain has canceled ctx, so that the holder can
// still save its state. Outside of a term, Fence returns 0 and false.
func Fence(ctx context.Context) (fence uint64, ok bool) {
	t := engine.TermOf(ctx)
	if t == nil {
		return 0, false
	}
	return t.Fence(), t.IsValid()
}
