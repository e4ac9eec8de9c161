package replica

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// This file has what a leader knows of its followers, and how it hands over to one of them.

// followers returns the progress of each other member, or nothing unless n leads. A member is current if it answered
// within three heartbeats, and lags by at most maxLag entries. n.mu is held.
func (n *node) followers() map[uint64]follower {
	all := make(map[uint64]follower)
	n.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id != n.Member && n.leads() {
			isHeard := time.Since(n.lastHeard[id]) < 3*heartbeatTicks*tickEvery
			// Match is the last index that the member is known to have. It is zero for a new member that has yet to
			// copy the file.
			all[id] = follower{match: p.Match, isHeard: isHeard, isCurrent: isHeard && p.Match > 0 && p.Match+maxLag >= n.Commit}
		}
	})
	return all
}

// transferLeadership asks the voter with the longest log, among those that respond and are nearly caught up, to take
// over as leader. It reports false if there is none, or n does not lead. n.mu is held.
func (n *node) transferLeadership() (isAsked bool) {
	// No member has the id zero.
	var best uint64
	followers := n.followers()
	for _, m := range n.Voters() {
		if f := followers[m.ID]; f.isCurrent && f.match > followers[best].match {
			best = m.ID
		}
	}
	if best != 0 {
		n.raft.TransferLeader(best)
	}
	return best != 0
}

// handOver asks the most up-to-date voter to take over as leader, and waits briefly for the change. That spares the
// group an election timeout when this registrar stops.
func (n *node) handOver(ctx context.Context) {
	epoch, isAsked := n.state().epoch, false
	n.withRaft(func() { isAsked = n.transferLeadership() })
	if isAsked {
		// The epoch ends as soon as the leader changes.
		pause(ctx, closeTimeout, epoch.Done())
	}
}
