package order

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

type groupKey struct{ owner, name string }

// A group has runs of which one works at a time. Its members are parked in their lanes, except for the first one while
// none works.
type group struct {
	key      groupKey
	members  []member // Those that wait, in the order of their arrival.
	working  []identity.UUID
	blockers int // Replacements whose waiting runs have not ended yet, and pauses.
	pauses   int // How many of the blockers are pauses.

	turn time.Time // When the turn of its first member came.
}

// A member is a waiting run of a group.
type member struct {
	id      identity.UUID
	lane    *lane
	order   int64
	replace bool
	reach   actorname.Set
}

func compareMembers(a, b member) int {
	return cmp.Or(cmp.Compare(a.order, b.order), compare(a.id, b.id))
}

// groupOf returns the group of r, which it adds if necessary.
func (m *Machine) groupOf(r *Run) *group {
	key := groupKey{r.Owner(), r.Group}
	if m.groups[key] == nil {
		m.groups[key] = &group{key: key}
	}
	return m.groups[key]
}

func (g *group) indexOf(id identity.UUID) int {
	return slices.IndexFunc(g.members, func(x member) bool { return x.id == id })
}

// IsGroupHeld reports whether the run id waits in a group whose first waiting run is on hold.
func (m *Machine) IsGroupHeld(id identity.UUID) bool {
	g := m.grouped[id]
	return g != nil && len(g.members) > 0 && g.members[0].lane.IsOnHold
}

// GroupOf returns the group of a waiting run, or "".
func (m *Machine) GroupOf(id identity.UUID) string {
	if g := m.grouped[id]; g != nil {
		return g.key.name
	}
	return ""
}

// Following calls yield for each run that waits behind the run id in its group, if it has one.
func (m *Machine) Following(id identity.UUID, yield func(run, batch identity.UUID)) {
	if g := cmp.Or(m.grouped[id], m.working[id].group); g != nil {
		// members has only waiting runs. For a running run, indexOf returns -1, so all of them follow.
		for _, x := range g.members[g.indexOf(id)+1:] {
			yield(x.id, x.lane.Batch)
		}
	}
}

// NextOrder returns the sort key that puts the new run r last in its group. That is the timestamp now, unless the
// group's last waiting run already has that key or a higher one.
func (m *Machine) NextOrder(r *Run, now int64) int64 {
	if g := m.groups[groupKey{r.Owner(), r.Group}]; g != nil && len(g.members) > 0 {
		return max(now, g.members[len(g.members)-1].order+1)
	}
	return now
}

// joinGroup inserts r into its group, whose runs start one at a time by order of arrival. l, the list of waiting runs
// like r, must have r as not startable. While the stored runs are being loaded, joinGroup only appends, and sorting
// follows later. A new first member takes the turn from the previous one.
//
// With Replace, r supersedes the older runs of its group, unless it is on hold.
func (m *Machine) joinGroup(r *Run, l *lane) {
	g, next := m.groupOf(r), member{r.ID, l, r.Order, r.Replace && !r.IsOnHold, r.Reach}
	m.grouped[r.ID] = g
	m.memoryBytes += memberCost + len(r.Group)
	i := len(g.members)
	if !m.isLoading {
		i, _ = slices.BinarySearchFunc(g.members, next, compareMembers)
	}
	// The group must be checked for superseded runs if r replaces older ones, or if r is not last: a node returned r,
	// and a newer run may replace it.
	if next.replace || i < len(g.members) {
		m.replacing[g] = true
	}
	if i == 0 {
		m.blockFirstInGroup(g)
	}
	g.members = slices.Insert(g.members, i, next)
	m.unblockFirstInGroup(g)
}

// leaveGroup removes the waiting run id from its group g, which may make the next run startable. The caller must first
// remove the run from its lane, the list of similar waiting runs from which runs are picked to start.
func (m *Machine) leaveGroup(g *group, id identity.UUID) {
	delete(m.grouped, id)
	m.memoryBytes -= memberCost + len(g.key.name)
	g.members = without(g.members, g.indexOf(id))
	m.unblockFirstInGroup(g)
}

// unblockFirstInGroup lets the first waiting run of g start, or forgets g if it is empty. The runs of a group start one
// at a time, so it does nothing while one is running. Nor does it act while the stored runs are being loaded, or while
// g has blockers: a pause, or superseded runs whose end is not confirmed yet.
func (m *Machine) unblockFirstInGroup(g *group) {
	if m.isLoading || len(g.working)+g.blockers > 0 {
		return
	}
	switch {
	case len(g.members) == 0:
		delete(m.groups, g.key)
		// An empty group need not be checked for superseded runs.
		delete(m.replacing, g)
	// A lane holds similar waiting runs, as either parked or ready to start. remove reports false if the run is ready
	// already.
	case g.members[0].lane.parked.remove(m.keyOf(g.members[0].id)):
		g.members[0].lane.ready.add(m.keyOf(g.members[0].id), false /* isSortedLater */)
		g.turn = m.now
		// Let nodes be offered the run.
		m.reindexLane(g.members[0].lane)
	}
}

// blockFirstInGroup keeps the first waiting run of g from starting, because it is no longer that run's turn. The run's
// lane, which holds similar waiting runs, lists them as either ready to start or parked. While the machine loads the
// stored runs, all members of groups are parked anyway.
func (m *Machine) blockFirstInGroup(g *group) {
	if !m.isLoading && len(g.members) > 0 && g.members[0].lane.ready.remove(m.keyOf(g.members[0].id)) {
		g.members[0].lane.parked.add(m.keyOf(g.members[0].id), false /* isSortedLater */)
		// The lane may now have another first run, or none that can start.
		m.reindexLane(g.members[0].lane)
	}
}

// A Replacement says that a run replaces others.
type Replacement struct {
	Run     identity.UUID
	By      string
	Waiting []identity.UUID // The machine no longer has these. If there are any, Run waits for [Machine.Replaced].
	Working []identity.UUID // These must be canceled. Run waits for their End.

	group *group
}

// Replaced says that the waiting runs of r have ended. If the newer run began before that, they could outlast it.
func (m *Machine) Replaced(r Replacement) {
	r.group.blockers--
	m.unblockFirstInGroup(r.group)
}

// Replacements returns the runs that newer runs of their groups supersede since the last call. The runs of a group
// start one at a time, the oldest first. Call it between Add and Take, so that no superseded run starts.
//
// In each group, the newest run with Replace supersedes all before it that are within its Reach.
// Superseded waiting runs are removed, and block the group until the caller confirms their end with [Machine.Replaced].
func (m *Machine) Replacements() (all []Replacement) {
	for g := range m.replacing {
		for _, x := range slices.Backward(g.replacers()) {
			if r := m.replaceBefore(g, x); len(r.Waiting)+len(r.Working) > 0 {
				all = append(all, r)
			}
		}
	}
	clear(m.replacing)
	return all
}

// replacers returns the members with Replace, the newest first. It leaves out those whose work a newer one does.
func (g *group) replacers() (found []member) {
	for _, x := range slices.Backward(g.members) {
		if x.replace && !slices.ContainsFunc(found, func(newer member) bool { return newer.reach == "" || newer.reach == x.reach }) {
			found = append(found, x)
		}
	}
	return found
}

// replaceBefore returns the runs that the member x supersedes, and removes those that wait.
func (m *Machine) replaceBefore(g *group, x member) Replacement {
	r := Replacement{Run: x.id, By: x.lane.By, group: g}
	r.Working = slices.DeleteFunc(slices.Clone(g.working), func(id identity.UUID) bool { return !x.reach.Has(m.working[id].kind.Actor) })
	older := slices.DeleteFunc(slices.Clone(g.members[:g.indexOf(x.id)]), func(y member) bool { return !x.reach.Has(y.lane.Actor) })
	// Block the group before the removals, each of which would otherwise let the next run start.
	if len(older) > 0 {
		m.blockFirstInGroup(g)
		g.blockers++
	}
	for _, y := range older {
		r.Waiting = append(r.Waiting, y.id)
		m.remove(y.lane, y.id)
	}
	return r
}

// Ahead returns the only run that works or waits before r in its group, or zero if there is none. Waiting runs that r
// replaces do not count. ok is false if there are several, or if the group is paused.
func (m *Machine) Ahead(r *Run) (id identity.UUID, ok bool) {
	g := m.groups[groupKey{r.Owner(), r.Group}]
	if g == nil {
		return id, true
	}
	ahead := slices.DeleteFunc(slices.Clone(g.working), func(other identity.UUID) bool { return other == r.ID })
	if replacesAll := r.Replace && r.Reach == "" && !r.IsOnHold; !replacesAll {
		n, _ := slices.BinarySearchFunc(g.members, member{id: r.ID, order: r.Order}, compareMembers)
		if n > 1 || g.blockers > 0 {
			return id, false
		}
		if n == 1 {
			ahead = append(ahead, g.members[0].id)
		}
	}
	if len(ahead) == 1 {
		id = ahead[0]
	}
	return id, len(ahead) <= 1 && g.pauses == 0
}

// PauseGroups blocks the groups that have no running run, until resume is called. It spares those whose first run
// isSafe accepts. Further calls of resume do nothing.
func (m *Machine) PauseGroups(isSafe func(first identity.UUID, k *Kind) bool) (resume func()) {
	return m.pause(slices.DeleteFunc(slices.Collect(maps.Values(m.groups)), func(g *group) bool {
		return len(g.working) > 0 || len(g.members) > 0 && isSafe(g.members[0].id, &g.members[0].lane.Kind)
	})...)
}

// PauseGroup blocks the group of r until resume is called, even if it becomes empty.
func (m *Machine) PauseGroup(r *Run) (resume func()) { return m.pause(m.groupOf(r)) }

func (m *Machine) pause(groups ...*group) (resume func()) {
	for _, g := range groups {
		m.blockFirstInGroup(g)
		g.blockers++
		g.pauses++
	}
	return func() {
		for _, g := range groups {
			g.blockers--
			g.pauses--
			m.unblockFirstInGroup(g)
		}
		groups = nil
	}
}
