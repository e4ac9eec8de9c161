package grant

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// CheckName returns the error of [queue.Client.CheckName]. Only a cluster with keys can have joined machines.
func CheckName(ctx context.Context, n *cluster.Node, q queue.NameQuestion) error {
	if !n.Internal(door.Key{}).HasKeys() {
		return nil
	}
	return queue.ClientOf(n.Internal(door.Key{}).Journal()).CheckName(ctx, n.ID().Node.UUID, q)
}

// Believes is [queue.Client.Believes]. A node believes itself.
func Believes(ctx context.Context, n *cluster.Node, q queue.NameQuestion) bool {
	self := n.ID().Node.UUID
	return q.Asker == self || !n.Internal(door.Key{}).HasKeys() || queue.ClientOf(n.Internal(door.Key{}).Journal()).Believes(ctx, self, q)
}

// CheckCaller is [CheckName] for the caller of the endpoint that runs in ctx. A caller on n itself passes, because its request
// was checked when it entered n.
func CheckCaller(ctx context.Context, n *cluster.Node) error {
	state, _ := cluster.Current(ctx)
	if state.Peer.Node.UUID == n.ID().Node.UUID {
		return nil
	}
	job := journal.Lineage(work.ReceivedLineage(ctx)).With(state.Peer.UUID) // A manager calls under the id of its run.
	proof := queue.Proof{Job: job, Origin: work.OriginOf(ctx), Asker: state.Peer.Node.UUID}
	return CheckName(ctx, n, queue.NameQuestion{Proof: proof, Owner: spread.OwnerOf(state.Peer.Name)})
}
