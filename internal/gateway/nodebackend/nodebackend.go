// Package nodebackend gives a node a backend whose gateway is in the node's own process. It is apart from package backend,
// so that a program with only a client links no gateway.
package nodebackend

import (
	"cmp"
	"context"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/backend"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// Attach lets n, which has a manager of runs, carry out its own requests and those of other nodes.
func Attach(n *cluster.Node) error {
	return n.Internal(door.Key{}).AttachBackends(func(mayWait context.Context, isForMachines bool) runapi.Backend {
		local := gateway.ForPrograms(mayWait, n)
		return nodeBackend{backend.Backend{Gateway: client.InProcess(local), Local: local}, n, isForMachines}
	})
}

// A nodeBackend carries out requests with the key of its node.
type nodeBackend struct {
	backend.Backend
	node          *cluster.Node
	isForMachines bool // The sender may be a machine, which must gain no right by asking a server.
}

// Try implements [runapi.Backend]. The owner of a list, or of a request about schedules, is the one that its sender names in
// Config.Owner, so the rule for pools that name their owner applies; see package owners.
func (b nodeBackend) Try(ctx context.Context, r runapi.Request) runapi.Answer {
	if !isAboutOwner(r.Op) {
		return b.tryInName(ctx, r)
	}
	if identity.CheckName(r.Owner) != nil { // It becomes part of a subject, whose length is limited.
		return runapi.Fail(runapi.Misuse, "%.40q is no name of an owner", r.Owner)
	}
	q, self := queue.ClientOf(b.node.Internal(door.Key{}).Journal()), b.node.ID().Node.UUID
	if b.isForMachines {
		access, err := owners.Ask(ctx, q.Bus, q.Realm, self, r.Owner)
		if err != nil {
			return runapi.Outage(false, "no server says whether this node may work for %q; they are down, or need an update: %v", r.Owner, err)
		}
		isShared := r.Op.IsAboutSchedules() && r.Owner == runapi.DefaultOwner
		if access == owners.ClosedLogin || access != owners.Open && !isShared {
			return runapi.DenyOwner(r.Owner)
		}
	}
	release, err := owners.Claim(q.Bus, q.Realm, self, r.Owner)
	if err != nil {
		return runapi.Outage(false, "%v", err)
	}
	defer release()
	return b.Backend.Try(ctx, r)
}

// tryInName carries out r, unless it is from a machine that may not act as its owner. The dispatcher decides that for what it
// gets, so only other work needs a question.
func (b nodeBackend) tryInName(ctx context.Context, r runapi.Request) runapi.Answer {
	self := b.node.ID().Node.UUID
	if b.isForMachines {
		state, _ := cluster.Current(ctx)
		r.Asker = state.Peer.Node.UUID
	}
	check := func(asker identity.UUID) error {
		q := queue.NameQuestion{Proof: queue.ProofFor(r.Sender), Owner: r.Owner}
		q.Asker = asker
		return grant.CheckName(ctx, b.node, q)
	}
	if r.Op == runapi.Call {
		if err := check(cmp.Or(r.Asker, self)); queue.IsRefused(err, queue.ForeignName) {
			return runapi.Fail(runapi.Denied, "%v", err)
		} else if err != nil {
			return runapi.Outage(false, "%v", err)
		}
	}
	a := b.Backend.Try(ctx, r)
	isDeniedToOther := b.isForMachines && a.Failure != nil && a.Failure.Kind == runapi.Denied
	// A node with the shared key may have asked a machine. It then tries another node.
	if isDeniedToOther && queue.IsRefused(check(self), queue.ForeignName) && check(r.Asker) == nil {
		return runapi.Outage(false, "the joined machine of the node %v may not act as %q", b.node.ID(), r.Owner)
	}
	return a
}

// isAboutOwner reports whether op finds work by its owner, and not by an id.
func isAboutOwner(op runapi.Op) bool { return op == runapi.List || op.IsAboutSchedules() }
