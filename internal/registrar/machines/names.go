package machines

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
)

// This file tells the dispatcher and the nodes who may use the name of a login (M9).

// Vouch makes all servers trust node in place of the one from the last call. It is for the node that a registrar starts on its
// own login, and whose id its broker therefore does not know.
func (g *Guard) Vouch(node identity.UUID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.own = node.String()
}

// isOwn reports whether node is the id from [Guard.Vouch].
func (g *Guard) isOwn(node string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.own != "" && g.own == node
}

// Trusts reports whether node is known to have the shared key. It does not wait.
func (g *Guard) Trusts(node identity.UUID) bool { return g.cachedRole(node) == roleTrusted }

// NeedsProof reports whether machines may act as owner only within its jobs.
func (g *Guard) NeedsProof(owner string) bool {
	return g.cfg.IsNeeded() && g.cfg.AccessOf(owner) == owners.ClosedLogin
}

// IsTokenOf is that of the [GuardConfig].
func (g *Guard) IsTokenOf(owner, origin string) bool { return g.cfg.IsTokenOf(owner, origin) }

// Identify finds out which of nodes have the shared key, and then calls f, which learns whether a server knows the first. It
// does not wait. If the guard is closed or too many lookups are under way, f is not called.
func (g *Guard) Identify(nodes []identity.UUID, f func(isKnown bool)) {
	if !slices.ContainsFunc(nodes, func(node identity.UUID) bool { return g.cachedRole(node) == "" }) {
		f(true)
		return
	}
	g.inBackground(func() {
		ctx, stop := g.lookupContext()
		defer stop()
		isKnown := g.lookUp(ctx, nodes[0]) != ""
		for _, node := range nodes[1:] {
			g.lookUp(ctx, node)
		}
		f(isKnown)
	})
}

// ServeNames makes a registrar answer each [queue.NameQuestion], until bus closes. g is nil if no machine can join it.
func ServeNames(bus journal.Bus, realm string, g *Guard) error {
	_, err := bus.Subscribe(queue.NameSubject(realm, "*"), "", func(_, reply string, data []byte) {
		q := decodeOrZero[queue.NameQuestion](data)
		send := func(a queue.NameAnswer) { _ = bus.Publish(reply, "", []byte(a)) } // If it is lost, the node asks again.
		if g == nil {
			send(queue.AnyName)
			return
		}
		// A canceller may have left, and the search for such a node takes long.
		if q.IsCanceller && !g.NeedsProof(q.Owner) {
			send(queue.OpenName)
			return
		}
		g.Identify([]identity.UUID{q.Asker}, func(isKnown bool) {
			switch {
			case g.Trusts(q.Asker):
				send(queue.AnyName)
			case !g.NeedsProof(q.Owner):
				send(queue.OpenName)
			case g.IsTokenOf(q.Owner, q.Origin):
				send(queue.ByToken)
			case isKnown, q.IsCanceller: // Another may have the shared key, and be connecting again.
				send(queue.NeedsARun)
			}
		})
	})
	return err
}
