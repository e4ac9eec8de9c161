package lease

import (
	"testing"
	"time"
)

// r4 has replaced r1, and r2 has died before it has removed r1 from its group.
func TestHolder_aDeadVotersOldGroupEndsNoLease(t *testing.T) {
	t.Parallel()
	old, current := []string{"r1", "r2", "r3", "r4"}, []string{"r2", "r3", "r4"}
	h, held := new(holder), &term{state: holding}
	for _, name := range old {
		p := &peer{name: name, voters: 3, size: 3, members: current, grant: &grant{until: time.Minute}}
		if name == "r1" || name == "r2" {
			p = &peer{name: name, voters: 4, size: 4, members: old, grant: &grant{until: time.Second}, isSilent: true}
		}
		h.peers = append(h.peers, p)
		held.ballots = append(held.ballots, ballot{peer: p, granted: p.grant})
	}
	if until := h.extend(held); until != time.Minute {
		t.Errorf("the lease lasts until %v, although two of three voters have renewed it until %v", until, time.Minute)
	}
}

// a and b have replaced each other in their groups. c counts both, but has not granted the name.
func TestRule11_aVoterWithoutTheNameJoinsNoGroups(t *testing.T) {
	t.Parallel()
	h, claimed := new(holder), new(term)
	for name, members := range map[string][]string{"a": {"a", "c", "d"}, "b": {"b", "c", "d"}, "c": {"a", "b", "c"}} {
		b := ballot{peer: &peer{name: name, voters: 3, size: 3, members: members}}
		if name != "c" {
			b.granted = &grant{until: time.Minute}
		}
		h.peers, claimed.ballots = append(h.peers, b.peer), append(claimed.ballots, b)
	}
	if until := h.extend(claimed); until > 0 {
		t.Errorf("the node has a lease until %v", until)
	}
}

func TestRule14_onlyEarlierTermsKeepTheLeaseOfASmallerGroup(t *testing.T) {
	t.Parallel()
	h := new(holder)
	var ballots []ballot
	for range 3 {
		p := &peer{voters: 3, size: 3, grant: &grant{until: time.Second}}
		h.peers, ballots = append(h.peers, p), append(ballots, ballot{peer: p, granted: p.grant})
	}
	early, late := &term{ballots: ballots}, &term{ballots: ballots}
	h.join(early)
	h.peers[0].grant.until, h.peers[1].grant.until = time.Minute, time.Minute
	h.regroup(h.peers[0], &answer{Voters: 5, Size: 5})
	if early.until != time.Second {
		t.Error("a change of the group has visited the term")
	}
	h.join(late)
	if a, b := h.extend(early), h.extend(late); a != time.Minute || b != time.Second {
		t.Errorf("the leases last until %v and %v, want a minute and a second", a, b)
	}
}
