package replica

import (
	"slices"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Replication describes the members of the group. A leader knows the lag of each, also of a silent one. Any other
// registrar compares the answers to its last poll.
func (s *Store) Replication() (r store.Replication) {
	v, state := s.view.Load(), s.nodeState()
	var followers map[uint64]follower
	if n := s.runningNode(); n != nil {
		n.withRaft(func() { state, followers = n.nodeState, n.followers() })
	}
	hellos := slices.DeleteFunc(v.all(), func(h hello) bool { return h.Log.Group != state.Group })
	var newest uint64
	for _, h := range hellos {
		newest = max(newest, h.Log.Commit)
		if state.leader != 0 && h.Log.Member == state.leader {
			r.LeaderID = h.ID
		}
	}
	for _, m := range state.Members {
		replica := store.Replica{Name: m.Name, IsJoining: !m.IsVoter}
		if i := slices.IndexFunc(hellos, func(h hello) bool { return h.Log.Member == m.ID }); i >= 0 {
			replica.IsJoining = replica.IsJoining || hellos[i].IsCopying
			// Without a leader, a silent member may have any number of further commits.
			if state.leader != 0 {
				replica.Lag = new(newest - min(hellos[i].Log.Applied, newest))
			}
		}
		if match := followers[m.ID].match; match > 0 {
			replica.Lag = new(state.Commit - min(match, state.Commit))
		}
		if m.ID == state.leader {
			replica.IsLeader, replica.Lag = true, new(uint64)
		}
		r.Replicas = append(r.Replicas, replica)
	}
	return r
}
