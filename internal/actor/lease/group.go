package lease

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

const (
	// leaveTime is how long it may take to learn whether an absent registrar has announced its shutdown.
	leaveTime = 2 * time.Second
	// settleTime is the longest that gossip takes to notice all registrars that one fault has cut off.
	settleTime = 30 * time.Second
	// maxPause is the longest time between two looks in which a voter assumes that it has missed nothing.
	maxPause = 2 * time.Second
)

// Others names the other registrars, as gossip shows them.
type Others struct {
	Alive []string
	Lost  []string // They have vanished without announcing it, so they may still run.
	// List replaces the configured number, unless its size is zero (rule 15).
	List serverlist.List
}

// A group is the set of registrars of which a voter demands a majority (rules 11 to 13). It cannot come from gossip
// alone, because a registrar that starts while it is cut off would count one of one.
type group struct {
	self      string
	voters    int  // The configured number, or zero.
	hasOthers bool // The registrar should join another one, or has seen one.
	hasTwin   bool // Another live registrar has the same name.

	list   serverlist.List
	listed time.Duration // When the size of the list, or who is gone, last changed.

	members map[string]*member
	names   []string // The keys of members, sorted. Answers share the slice, so it never changes.
	alive   int

	looked  time.Duration // The time of the last look.
	changed time.Duration // When a member was last added or removed.
	steady  time.Duration // Since when the same members have been alive.
}

// A member is one name in a group.
type member struct {
	isAlive bool
	isLost  bool
	seen    time.Duration // When it was last alive.
}

func newGroup(self string, voters int, joins bool) group {
	return group{self: self, voters: voters, hasOthers: joins, members: map[string]*member{self: {isAlive: true}}, names: []string{self}, alive: 1}
}

// look follows gossip. wait is the longest time for which a node relies on an answer.
func (g *group) look(now, wait time.Duration, o Others) (hasAdded, hasRemoved bool) {
	if o.List.Size != g.list.Size || !slices.Equal(o.List.Gone, g.list.Gone) {
		g.listed = now
	}
	g.list, g.voters = o.List, max(g.voters, o.List.Size)
	if now-g.looked > maxPause {
		g.steady = now
	}
	g.looked = now
	g.hasTwin = slices.Contains(o.Alive, g.self)
	g.hasOthers = g.hasOthers || len(o.Alive) > 0
	for _, name := range o.Alive {
		if g.members[name] == nil && len(g.members) < maxMembers {
			g.members[name], hasAdded = new(member), true
		}
	}
	g.alive = 0
	for name, m := range g.members {
		isAlive := name == g.self || slices.Contains(o.Alive, name)
		if isAlive != m.isAlive {
			m.isAlive, g.steady = isAlive, now
		}
		if isAlive {
			m.seen = now
			m.isLost = false
			g.alive++
		} else if now-m.seen >= leaveTime && slices.Contains(o.Lost, name) {
			m.isLost = true
		}
	}
	if !hasAdded && now-g.changed >= wait {
		hasRemoved = now-g.listed >= wait && g.shrinkToList() || g.removeOne(now)
	}
	if hasAdded || hasRemoved {
		g.names, g.changed = slices.Sorted(maps.Keys(g.members)), now
	}
	return hasAdded, hasRemoved
}

// isGone reports whether a member is neither alive nor on the list any more.
func (g *group) isGone(name string) bool {
	return !g.members[name].isAlive && slices.Contains(g.list.Gone, name)
}

// exceedsList reports whether the group still counts servers that have left the list.
func (g *group) exceedsList() bool {
	return g.list.Size > 0 && (g.voters > g.list.Size || slices.ContainsFunc(g.names, g.isGone))
}

// shrinkToList stops counting the servers that have left the list, and reports whether there were any (rule 15).
func (g *group) shrinkToList() bool {
	if !g.exceedsList() {
		return false
	}
	g.voters = g.list.Size
	maps.DeleteFunc(g.members, func(name string, _ *member) bool { return g.isGone(name) })
	return true
}

// removeOne removes a member that another has replaced, and reports whether there was one. Of two sides of a split,
// only one can remove the other.
func (g *group) removeOne(now time.Duration) bool {
	if len(g.members) <= g.voters {
		return false
	}
	for _, name := range g.names {
		m := g.members[name]
		if m.isAlive || now-m.seen < leaveTime {
			continue
		}
		// A lost member may still run on the other side of a split.
		hasStableMajority := 2*g.alive > len(g.members) && now-g.steady >= settleTime
		if !m.isLost || hasStableMajority {
			delete(g.members, name)
			return true
		}
	}
	return false
}

// isUncounted reports whether the registrar has others, and has not been told their number.
func (g *group) isUncounted() bool { return g.voters == 0 && g.hasOthers }

// size returns how many voters the group has.
func (g *group) size() int {
	if g.isUncounted() && len(g.members) == 1 && g.changed == 0 { // It has not met those that it should join.
		return 2
	}
	return max(g.voters, len(g.members))
}

// problem returns why the voter must grant no new names, or "".
func (g *group) problem() string {
	switch {
	case g.isUncounted():
		return fmt.Sprintf("registrar %s does not know how many registrars vote; start each one with --voters and their number", g.self)
	case g.hasTwin:
		return fmt.Sprintf("two registrars are called %s; stop the old one, or give each one its own --name", g.self)
	}
	return ""
}

// introduce returns an answer that describes the group.
func (g *group) introduce() answer {
	a := answer{Voter: g.self, Problem: g.problem(), Size: g.size()}
	if !g.isUncounted() {
		a.Voters = min(max(g.voters, g.alive), MaxVoters)
	}
	if len(g.names) == a.Size {
		a.Members = g.names
	}
	return a
}
