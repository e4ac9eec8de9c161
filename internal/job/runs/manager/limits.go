package manager

import (
	"cmp"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Limits bound the runs of a node. Zero fields have the value of [Defaults].
type Limits struct {
	Runs   int // How many may run at once. The same number of ended runs is kept.
	Queued int // How many may wait for a worker.
	Output int // Bytes of output that are kept for each run.
	// Memory is the bytes for the output and results of all runs. The arguments of running ones may take as much again.
	Memory int

	OwnerRuns int // How many runs one owner may have running. Zero means no limit.
	OwnerArgs int // Bytes for their arguments, and as many for the owner's queued runs. Zero means no limit.
}

// Defaults are the limits unless others are set. In a process with a memory limit, Memory is at
// most an eighth of that, so that output does not get the node killed.
//
// Limit (runs): Runs on a node: {Runs}. Another node gets the run, or the start gets 429. Setting: `limits.max_runs`,
// `limits.owner_runs`.
//
// Limit (runs): Output of a run in memory: {Output bytes}. The oldest output is dropped, and readers are told. Setting:
// `limits.run_output`.
//
// Limit (runs): Output and results of all runs on a node: {Memory bytes}, or an eighth of the node's memory limit if
// that is less. Ended runs lose their output and results first, then the largest run its oldest output. Setting:
// `limits.run_memory`.
var Defaults = Limits{Runs: 1024, Queued: 200_000, Output: 4 << 20, Memory: 256 << 20}

// withDefaults fills in the zero fields of l. memoryLimit is that of the process, or zero. By default, output may take
// at most an eighth of that limit, so that it does not get the node killed.
func (l Limits) withDefaults(memoryLimit int64) Limits {
	memory := int64(Defaults.Memory)
	if memoryLimit > 0 {
		memory = min(memory, memoryLimit/8)
	}
	l.Runs = cmp.Or(l.Runs, Defaults.Runs)
	l.Output = cmp.Or(l.Output, Defaults.Output)
	l.Memory = cmp.Or(l.Memory, int(memory))
	l.Queued = cmp.Or(l.Queued, Defaults.Queued)
	return l
}

// copies returns the bytes for copies of large messages on their way to readers. A larger message goes alone.
func (l Limits) copies() int64 { return int64(l.Memory+1) / 2 }

// checkRoom returns an error if the node's limits allow no further run with an argument of that size. m.mu is held.
func (m *Manager) checkRoom(size int) error {
	switch open := len(m.all) - len(m.ended); {
	case open >= m.limits.Runs:
		return fmt.Errorf("%w: this node has %d runs, which is its limit (limits.max_runs)", cluster.ErrBusy, open)
	case !m.hasRoomForEnds():
		return fmt.Errorf("%w: this node keeps too many ends that no registrar has stored yet (limits.run_memory)", cluster.ErrBusy)
	case m.argBytes+size > m.limits.Memory:
		return fmt.Errorf("%w: the arguments of this node's runs would have more than %d bytes (limits.run_memory)", cluster.ErrBusy, m.limits.Memory)
	}
	return nil
}

// hasRoomForEnds reports whether the ends and the large contents that wait for the store leave room for another run. m.mu
// is held.
func (m *Manager) hasRoomForEnds() bool { return m.outbox.hasRoom() && m.heldBytes <= m.limits.Memory }

// checkOwner returns an error if the caller by may not start another run with an argument of that size. m.mu is held. A
// limit of zero means no limit. All callers that belong to one owner share the limits.
func (m *Manager) checkOwner(by string, size int) error {
	if m.limits.OwnerRuns == 0 && m.limits.OwnerArgs == 0 {
		return nil
	}
	owner := job.Owner(by)
	open, bytes := m.usageOf(owner)
	switch size += bytes; {
	case m.limits.OwnerRuns > 0 && open >= m.limits.OwnerRuns:
		return fmt.Errorf("%w: %s has %d runs on this node, which is the limit for one owner (limits.owner_runs)", cluster.ErrBusy, owner, open)
	case m.limits.OwnerArgs > 0 && size > m.limits.OwnerArgs:
		return fmt.Errorf("%w: the arguments of the runs of %s on this node would have more than %d bytes (limits.owner_memory)", cluster.ErrBusy, owner, m.limits.OwnerArgs)
	}
	return nil
}

// roomFor returns how many more runs of owner the limits of this node allow. m.mu is held.
func (m *Manager) roomFor(owner string) int {
	// The node holds too many results of runs that no registrar has stored yet.
	if !m.hasRoomForEnds() {
		return 0
	}
	// m.all includes the ended runs, which do not count.
	room := m.limits.Runs - len(m.all) + len(m.ended)
	// Zero means that owners have no limit.
	if m.limits.OwnerRuns > 0 {
		open, _ := m.usageOf(owner)
		room = min(room, m.limits.OwnerRuns-open)
	}
	return room
}

// usageOf returns how many runs of owner have not ended, and the size of their arguments. m.mu is held.
func (m *Manager) usageOf(owner string) (open, bytes int) {
	for _, r := range m.all {
		if r.state != over && journal.IsOwnedBy(r.Run.By, owner) {
			open, bytes = open+1, bytes+r.argSize
		}
	}
	return open, bytes
}
