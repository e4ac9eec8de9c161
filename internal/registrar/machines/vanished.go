package machines

import (
	"bytes"
	"slices"
	"time"
)

// A stage says how far a node has come. It only rises. It is zero for a command, and in records without one, whose
// absent machines may well have stopped in order.
type stage int

const (
	stageServing stage = iota + 1
	stageStopped       // It has announced its shutdown.
)

// stopWait is how long after the end of its connection the registry may learn that a node has stopped.
const stopWait = 30 * time.Second

// noteStops records which of the departed nodes have announced their shutdown. The registry soon forgets that. The caller
// holds t.mu.
func (t *Tracker) noteStops(now time.Time) {
	for l, s := range t.departed {
		if t.cfg.HasLeft(l.Node) {
			s.Stage = stageStopped
			t.addUnsaved(l.Machine, s)
		}
		if s.Stage == stageStopped || now.Sub(s.Seen) > stopWait {
			delete(t.departed, l)
		}
	}
}

// endsAbruptly reports whether one of the last nodes of an absent machine has neither stopped in order nor been restarted.
// No server need have seen it go, because they may have lost power together.
func (r record) endsAbruptly() bool {
	nodes := slices.DeleteFunc(slices.Clone(r.Nodes), func(s observation) bool { return s.Stage == 0 })
	return slices.ContainsFunc(record{nodes}.lastRunning(), func(s observation) bool {
		return s.Stage == stageServing && !slices.ContainsFunc(nodes, s.isFollowedBy)
	})
}

// isFollowedBy reports whether next is a later start of the same node. Ids begin with their time.
func (s observation) isFollowedBy(next observation) bool {
	return next.Node.Name == s.Node.Name && bytes.Compare(next.Node.UUID[:], s.Node.UUID[:]) > 0
}

// excuseReplaced clears Vanished for the machines that have been installed anew, and so have joined with another key.
func excuseReplaced(all []Machine) {
	lastJoined := make(map[string]time.Time)
	for _, m := range all {
		if m.Joined.After(lastJoined[m.Name]) {
			lastJoined[m.Name] = m.Joined
		}
	}
	for i, m := range all {
		if at := lastJoined[m.Name]; at.After(m.Joined) && !at.Before(m.LastSeen) {
			all[i].Vanished = false
		}
	}
}
