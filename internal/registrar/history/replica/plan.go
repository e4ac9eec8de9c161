package replica

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

// This file decides about groups and their members. It has no clock, no lock and no I/O.

// How long a registrar waits before it founds a group.
const (
	confirmAfter = 2 * time.Second  // If the answers may be from different moments, or a registrar is silent.
	foundAfter   = 10 * time.Second // If a missing registrar could spare the waiting runs their hold.
)

func majority(n int) int { return n/2 + 1 }

// votersNeeded returns how many voters a leader must hear (L2). Size counts only up to three, because it includes
// registrars that were replaced.
func (g Group) votersNeeded() int { return majority(max(g.Voters, min(g.Size, 3))) }

// A hello is what a registrar says about itself.
type hello struct {
	Registrar
	Log       store.LogState  `cbor:"3,keyasint"`
	File      identity.UUID   `cbor:"4,keyasint"`
	Leader    uint64          `cbor:"5,keyasint,omitempty"`
	IsAble    bool            `cbor:"6,keyasint,omitempty"` // It can read and write its file.
	IsServed  bool            `cbor:"7,keyasint,omitempty"` // Its last entries have reached the log.
	IsCopying bool            `cbor:"8,keyasint,omitempty"`
	Reach     time.Duration   `cbor:"9,keyasint,omitempty"`  // How far back its file reaches.
	IsTrimmed bool            `cbor:"10,keyasint,omitempty"` // A limit has set Reach.
	Past      rounds.Register `cbor:"11,keyasint,omitzero"`  // Without the decisions.
}

func (h hello) leads() bool { return h.Leader != 0 && h.Leader == h.Log.Member }

// A view is the result of one poll.
type view struct {
	Group
	self   hello
	others []hello // Of the registrars that have answered.
}

func (v *view) all() []hello { return append([]hello{v.self}, v.others...) }

func (v *view) count(is func(hello) bool) int {
	return len(slices.DeleteFunc(v.all(), func(h hello) bool { return !is(h) }))
}

func (v *view) hasAnswered(member uint64) bool {
	return v.count(func(h hello) bool { return h.Log.Member == member }) > 0
}

// silentVoters returns the voters of r that have not answered.
func (v *view) silentVoters(r store.Roster) []store.Member {
	return slices.DeleteFunc(r.Voters(), func(m store.Member) bool { return v.hasAnswered(m.ID) })
}

// allAnswered reports whether all registrars have answered that gossip calls alive.
func (v *view) allAnswered() bool { return v.IsReady && len(v.others) == len(v.Others) }

// canHaveLeader reports whether the group of r has a leader, or can elect one.
func (v *view) canHaveLeader(r store.Roster) bool {
	voters := len(r.Voters())
	return voters-len(v.silentVoters(r)) >= majority(voters) || v.count(func(h hello) bool { return h.Log.Group == r.Group && h.Leader != 0 }) > 0
}

// prefer orders false before true.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// byKnowledge orders the registrars of one group so that the best-informed comes last: a leader, then one with a usable
// file, then the most applied entries, then the latest round of the consensus of format 1, then a file that
// has lost none of those rounds. The oldest registrar wins a tie, so that all make the same choice.
func byKnowledge(a, b hello) int {
	return cmp.Or(
		prefer(a.leads(), b.leads()),
		prefer(a.IsAble, b.IsAble),
		cmp.Compare(a.Log.Applied, b.Log.Applied),
		a.Past.Round.Compare(b.Past.Round),
		prefer(a.Past.IsWhole(), b.Past.IsWhole()),
		bytes.Compare(b.ID[:], a.ID[:]),
	)
}

// best chooses the Raft group that all registrars should join, and returns the status of its best-informed member: the
// leader, or else the one with the most current usable file. A working group of several voters wins, then the latest
// generation, the most voters, and the oldest group. A group has a higher generation than those it replaced. Registrars
// that are in no group count as one group, which ranks lowest.
func (v *view) best() hello {
	bestOfGroup := make(map[identity.UUID]hello)
	// The best-informed registrar of each group sorts last, and so stays in the map.
	for _, h := range slices.SortedFunc(slices.Values(v.all()), byKnowledge) {
		bestOfGroup[h.Log.Group] = h
	}
	// A group of one can always elect itself, so that earns it no weight.
	weight := func(r store.Roster) int {
		if voters := len(r.Voters()); voters > 1 && v.canHaveLeader(r) {
			return voters
		}
		return 0
	}
	return slices.MaxFunc(slices.Collect(maps.Values(bestOfGroup)), func(a, b hello) int {
		return cmp.Or(
			cmp.Compare(weight(a.Log.Roster), weight(b.Log.Roster)),
			cmp.Compare(a.Log.Generation, b.Log.Generation),
			cmp.Compare(len(a.Log.Voters()), len(b.Log.Voters())),
			// Ids begin with their time, so the older group has the lower id.
			bytes.Compare(b.Log.Group[:], a.Log.Group[:]),
		)
	})
}

// isCopy reports whether this registrar's history file is a duplicate or an old copy, and so must not vote in the Raft
// group. Either an older registrar has the same member id, or the file believes it is alone in a group that has gone
// on without it.
func (v *view) isCopy() bool {
	own := v.self.Log
	// Member is zero for a file in no group. Ids of registrars begin with their time, so the older one has the lower
	// id.
	return own.Member != 0 && slices.ContainsFunc(v.others, func(h hello) bool {
		isTwin := h.Log.Member == own.Member && bytes.Compare(h.ID[:], v.self.ID[:]) < 0
		return isTwin || own.IsAlone() && h.hasOutgrown(own)
	})
}

// hasOutgrown reports whether h shows that a group has gained members since lone was its only one. That must not depend
// on a leader: during an election, lone would add the others as new members, and replace their log with its own.
func (h hello) hasOutgrown(lone store.LogState) bool {
	if h.Log.Group != lone.Group || h.Log.Member == lone.Member {
		return false
	}
	// A member that lone has removed may still count itself as a voter, but it has no entry that lone lacks.
	isNewer := lone.IsSolo || h.Log.Applied > lone.Last
	return h.leads() || h.Log.IsVoter() && isNewer
}

// hasDivergedFrom reports whether the append m shows that the leader has other entries in place of applied ones. That
// happens if a majority has returned to older copies of its disks. Raft never compares committed entries, so it would
// confirm the leader's without having them, and then refuse all later ones.
func (s nodeState) hasDivergedFrom(m *raftpb.Message) bool {
	if m.GetTerm() < s.Term { // A deposed leader may have entries that were never committed.
		return false
	}
	// The only member of a group has no other leader. So the file is an old copy, and has voted for itself.
	if s.IsAlone() {
		return true
	}
	differs := func(index, term uint64) bool { return index <= s.Applied && term > s.AppliedTerm }
	return differs(m.GetIndex(), m.GetLogTerm()) ||
		slices.ContainsFunc(m.GetEntries(), func(e *raftpb.Entry) bool { return differs(e.GetIndex(), e.GetTerm()) })
}

// lastSize returns how many registrars have last kept the history, or zero.
func (v *view) lastSize() int {
	best := v.best()
	return cmp.Or(len(best.Log.Voters()), best.Past.Voters)
}

// size returns how many registrars the cluster has. Only an operator lowers that.
func (v *view) size() int {
	return max(v.Size, len(v.Others)+1, cmp.Or(v.Voters, v.lastSize()))
}

// founders returns how many registrars must answer to found a group (L5, L7).
func (v *view) founders() int {
	if v.IsFoundedByAll {
		return max(majority(v.size()), min(v.size(), v.List.Wanted))
	}
	return majority(v.size())
}

// founding reports whether a new Raft group is needed and possible: no group can elect a leader, and a majority of the
// registrars has usable files. wait is how long that must stay true first. It is long while a registrar's history file
// is missing, because without it queued runs may have to wait for an operator's approval. It is short if a registrar
// was silent, or the answers may be from different moments.
func (v *view) founding() (wait time.Duration, ok bool) {
	// best is the most current member of the group that all should join. size counts all registrars, even silent ones.
	best, size := v.best(), v.size()
	able := v.count(func(h hello) bool { return h.IsAble })
	// IsReady says that this registrar is connected to the others. Before that, it cannot judge who is missing.
	if !v.IsReady || v.canHaveLeader(best.Log.Roster) || able < majority(size) {
		return 0, false
	}
	if len(v.all()) < v.founders() {
		return 0, false
	}
	// last is how many registrars kept the history before. Witnesses are files of format 1 with an intact consensus
	// state; a majority of them knows all its decisions. Without either, the cluster is new.
	last := v.lastSize()
	witnesses := v.count(func(h hello) bool { return h.Past.IsWhole() })
	isNew := last == 0 && witnesses == 0
	switch {
	// A file is missing, and too few witnesses are left to make up for it.
	case !isNew && able < max(size, last) && witnesses < majority(max(size, last)):
		return foundAfter, true
	// Even with enough witnesses, a missing file may have the only copy of a queued run. That run would need an
	// operator's approval if the file joined later.
	case able < last:
		return foundAfter, true
	// allAnswered is false if a registrar that gossip calls alive missed the poll. If a group existed (Generation > 0),
	// it may only seem dead, because its members answered at different moments. That cannot happen with a single
	// registrar.
	case !v.allAnswered() || best.Log.Generation > 0 && size > 1:
		return confirmAfter, true
	}
	return 0, true
}

// hasAllCommits reports whether this file lacks nothing of a group that has ended. Of two voters, each has all commits.
// But with a third registrar, the other one may have founded a group since.
func (v *view) hasAllCommits() bool {
	isOneOfTwo := len(v.self.Log.Members) == 2 && v.self.Log.IsVoter()
	return isOneOfTwo && (v.size() == 2 || v.Voters == 2)
}

// isOutdated reports whether a file of a later group has yet to be imported (L6). It may have run the waiting runs.
func (v *view) isOutdated() bool {
	return v.count(func(h hello) bool { return h.IsAble && h.Log.Generation > v.self.Log.Generation }) > 0
}

// A follower is what a leader knows about another member.
type follower struct {
	match     uint64 // How far its log is the leader's.
	isHeard   bool   // It answers heartbeats.
	isCurrent bool   // It also has nearly the whole log.
}

// nextChange returns the leader's next change to the members r of the Raft group, or nil. v has the answers to the
// latest poll of all registrars. A new member begins as a learner, and votes once it has caught up. A silent learner is
// removed at once, since a removed member joins again if it returns. A silent voter is removed if a learner replaces
// it, or there are too many.
func (v *view) nextChange(r store.Roster, followers map[uint64]follower) *raftpb.ConfChange {
	change := func(kind raftpb.ConfChangeType, id uint64, name string) *raftpb.ConfChange {
		return &raftpb.ConfChange{Type: &kind, NodeId: &id, Context: []byte(name)}
	}
	// Add a registrar whose history file took a member id in this group, and is not in the roster yet.
	for _, h := range v.others {
		isListed := slices.ContainsFunc(r.Members, func(m store.Member) bool { return m.ID == h.Log.Member })
		if h.Log.Group == r.Group && h.Log.Member != 0 && !isListed {
			return change(raftpb.ConfChangeAddLearnerNode, h.Log.Member, h.Name)
		}
	}
	// next is a learner that has caught up, and can be promoted.
	var next *store.Member
	for _, m := range r.Members {
		switch answers := v.hasAnswered(m.ID); {
		// The member missed the poll but answers heartbeats. Change nothing until the next poll shows whether it
		// stopped.
		case !answers && followers[m.ID].isHeard:
			return nil
		case !answers && !m.IsVoter:
			return change(raftpb.ConfChangeRemoveNode, m.ID, m.Name)
		case !m.IsVoter && followers[m.ID].isCurrent:
			next = &m
		}
	}
	silent, voters := v.silentVoters(r), len(r.Voters())
	// A silent voter with the learner's name is its predecessor, and is removed before the promotion. Otherwise the new
	// voter would report ready while the group could not survive the next stop.
	if i := slices.IndexFunc(silent, func(m store.Member) bool { return next != nil && m.Name == next.Name }); i >= 0 {
		return change(raftpb.ConfChangeRemoveNode, silent[i].ID, silent[i].Name)
	}
	// The number of voters should be odd, because one more tolerates no further failure.
	hasReplacement := next != nil && voters%2 == 1 // With an even number of voters, the learner fills a vacancy instead.
	// v.Voters is the configured number, or zero. v.Size counts the known registrars. Three voters are the fewest that
	// survive a failure.
	hasTooMany := voters > cmp.Or(v.Voters, max(v.Size, 3))
	switch {
	case len(silent) > 0 && (hasReplacement || hasTooMany):
		return change(raftpb.ConfChangeRemoveNode, silent[0].ID, silent[0].Name)
	case next != nil:
		return change(raftpb.ConfChangeAddNode, next.ID, next.Name)
	}
	return nil
}

// rosterAfter returns the roster r after the membership change c, whose context holds the registrar's name.
func rosterAfter(r store.Roster, c *raftpb.ConfChange) store.Roster {
	// IsSolo says that no other file ever had the entries, which ends with the first change.
	r.IsSolo = false
	r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(m store.Member) bool { return m.ID == c.GetNodeId() })
	if c.GetType() != raftpb.ConfChangeRemoveNode {
		r.Members = append(r.Members, store.Member{ID: c.GetNodeId(), Name: string(c.GetContext()), IsVoter: c.GetType() == raftpb.ConfChangeAddNode})
	}
	return r
}
