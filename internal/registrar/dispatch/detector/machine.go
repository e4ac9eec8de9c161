// Package detector is the failure detector of the queue: it decides when a run is lost whose node says nothing. It is
// pure: it has no goroutine, clock, lock or I/O.
//
// A [Machine] belongs to one term of a dispatcher. It only measures durations, and compares no clocks. Its driver calls
// [Machine.Advance] after it has learned a fact, and before it passes that on. It confirms a renewal and declares a
// loss only by a commit of that term.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	V1  A run with a lease is lost when that and a margin have passed without a
//	    renewal. A new term counts anew, except by V7.
//	V2  A run with an enforced timeout is lost when that and a margin have passed
//	    since its latest possible begin, and its node has been silent for Margin.
//	V3  So the work is dead before such a loss, if the speeds of all clocks
//	    differ by at most 0.1 %.
//	V4  Any other run is lost when its node has been silent for MaxSilence.
//	V5  Time in which the dispatcher has stood still does not count.
//	V6  A new term goes on with the timeouts and silences of an earlier one. The time
//	    of one attempt never counts for another.
//	V7  A new term may go on with the overdue leases that an earlier one has stored. The
//	    commit that renews such a lease, or ends its attempt, takes it out of the store.
//	V8  No time counts for the runs of a node that the servers refuse. It may have their ends.
package detector

import (
	"iter"
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// Margin is the time that a node has to kill its work, and to report the end.
	// Limit (failures): Wait after the lease or timeout of a run on a silent node: {} and a thousandth of that time.
	// The run becomes `lost`.
	Margin = 10 * time.Second
	// MaxSilence is the last bound. No queued run waits longer than that.
	// Limit (failures): Time for which other runs of a silent node stay `unknown`: {}. They become `lost`.
	MaxSilence = 7 * 24 * time.Hour

	maxStep  = 5 * time.Second   // The most that one call of Advance counts.
	maxLimit = 5000 * MaxSilence // Longer limits count as this one, so that no sum overflows.
)

// A Run is what the store says about a run that a node has.
type Run struct {
	ID, Node    identity.UUID
	Retry       int           // How many attempts it had before this one.
	LostAfter   time.Duration // Zero means no lease.
	KilledAfter time.Duration // From its begin. Zero means never.
	// BeginsWithin is how long after a renewal, or after it was stored, the run may begin. It is zero if it has begun.
	BeginsWithin time.Duration
}

// A Cause says why a run is lost.
type Cause uint8

// The causes.
const (
	Silence Cause = iota + 1
	Lease
	Timeout
)

// A Machine holds the runs that nodes have. Use [New] to make one.
type Machine struct {
	read    time.Time     // The last reading of the clock.
	now     time.Duration // The time that has counted so far. All moments are on this scale.
	runs    map[identity.UUID]*watched
	silent  map[identity.UUID]time.Duration // Since when each node is.
	earlier map[identity.UUID]time.Duration // How long nodes were silent before this term. Nil after SetSilent.

	stored  map[identity.UUID]time.Duration // The overdue leases, as the store has them.
	isStale bool                            // One of these may have begun anew.
}

// A watched is a run with the latest moments from which its node may count.
type watched struct {
	Run
	renewed, begun time.Duration
}

// New returns a machine without runs.
func New(now time.Time) *Machine {
	return &Machine{read: now, runs: make(map[identity.UUID]*watched)}
}

// Advance moves the detector's time forward to now, a reading of a monotonic clock. It must be called about once a
// second. A longer gap counts as at most maxStep, because a stalled dispatcher could not receive renewals.
func (m *Machine) Advance(now time.Time) {
	m.now += min(now.Sub(m.read), maxStep)
	m.read = now
}

// Watch starts the lease and the timeout of r. Repeating it with the same facts changes nothing, while any difference,
// such as a new attempt, restarts both.
func (m *Machine) Watch(r Run) {
	if w := m.runs[r.ID]; w == nil || w.Run != r {
		m.runs[r.ID] = &watched{Run: r, renewed: m.now, begun: m.now + r.BeginsWithin}
		m.touch(r.ID)
	}
}

// Forget removes a run that has ended or waits again.
func (m *Machine) Forget(run identity.UUID) {
	delete(m.runs, run)
	m.touch(run)
}

// Renew restarts the lease of run, if node has it. The lease is how long a run may go without word from its node before
// it is lost. An unknown run needs no renewal, because its lease starts when it is first watched. A renewal also
// extends the time in which an unstarted run may start, and as a sign of life restarts the time for which the node
// counts as silent.
func (m *Machine) Renew(node, run identity.UUID) {
	m.touch(run)
	w := m.runs[run]
	if w == nil || w.Node != node {
		return
	}
	w.renewed = m.now
	// BeginsWithin is zero once the run has started. Until then, begun is its latest possible start.
	if w.BeginsWithin > 0 {
		w.begun = m.now + w.BeginsWithin
	}
	if _, isSilent := m.silent[node]; isSilent {
		m.silent[node] = m.now
	}
}

// Excuse restarts the leases and the silence of nodes, which are alive but cannot report (V8).
func (m *Machine) Excuse(nodes map[identity.UUID]bool) {
	if len(nodes) == 0 {
		return
	}
	for id, w := range m.runs {
		if nodes[w.Node] {
			m.Renew(w.Node, id)
		}
	}
}

// SetSilent replaces the set of nodes that do not answer. A node that stays silent keeps its start time. The first call
// also credits the times from the previous leader's checkpoint, and then discards those.
func (m *Machine) SetSilent(nodes []identity.UUID) {
	next := make(map[identity.UUID]time.Duration, len(nodes))
	for _, node := range nodes {
		since, wasSilent := m.silent[node]
		if !wasSilent {
			since = m.now - m.earlier[node]
		}
		next[node] = since
	}
	m.silent, m.earlier = next, nil
}

// Hear ends the silence of one node.
func (m *Machine) Hear(node identity.UUID) { delete(m.silent, node) }

// SilentFor returns how long a node has been silent, and whether it is.
func (m *Machine) SilentFor(node identity.UUID) (_ time.Duration, isSilent bool) {
	since, isSilent := m.silent[node]
	if !isSilent {
		return 0, false
	}
	return m.now - since, true
}

// Left returns the time until run is lost if its node is silent from now on, and the cause, which is zero for an
// unknown run. The earliest of three deadlines applies: MaxSilence, the lease, and the enforced timeout. The timeout
// counts only once the node was silent for Margin, because a node that answers reports the end itself.
func (m *Machine) Left(run identity.UUID) (time.Duration, Cause) {
	w := m.runs[run]
	if w == nil {
		return 0, 0
	}
	silentFor, _ := m.SilentFor(w.Node)
	since := m.now - silentFor
	due, cause := since+MaxSilence, Silence
	// LostAfter is the lease: how long the run may work after its node last renewed it. KilledAfter is the timeout.
	// Zero means none. withMargin adds Margin, and a little more in case the node's clock is slow.
	if at := w.renewed + withMargin(w.LostAfter); w.LostAfter > 0 && at < due {
		due, cause = at, Lease
	}
	if at := max(w.begun+withMargin(w.KilledAfter), since+Margin); w.KilledAfter > 0 && at < due {
		due, cause = at, Timeout
	}
	// Times count from the start of this leader's term. No run is lost within its first Margin, so that nodes can find
	// the new leader.
	return max(due, Margin, m.now) - m.now, cause
}

// withMargin returns limit with Margin, and with a thousandth more for a clock that is slow (V3).
func withMargin(limit time.Duration) time.Duration {
	limit = min(limit, maxLimit)
	return limit + limit/1000 + Margin
}

// Due yields the runs that are lost now.
func (m *Machine) Due() iter.Seq2[identity.UUID, Cause] {
	return func(yield func(identity.UUID, Cause) bool) {
		for id := range m.runs {
			if left, cause := m.Left(id); left == 0 && !yield(id, cause) {
				return
			}
		}
	}
}

// A Checkpoint is the time that has surely passed. It has no leases; see [Machine.StoreOverdue].
type Checkpoint struct {
	Worked map[identity.UUID]time.Duration `cbor:"1,keyasint,omitempty"` // Since the begin of each run with a timeout.
	Silent map[identity.UUID]time.Duration `cbor:"2,keyasint,omitempty"` // For each node.
	// Retries says to which attempt a time of Worked belongs. It leaves out first attempts.
	Retries map[identity.UUID]int `cbor:"3,keyasint,omitempty"`
}

// Checkpoint returns the elapsed times that the next leader should continue from: how long started runs with a timeout
// have run, and how long nodes have been silent. To keep the checkpoint small, it omits times below least, and names at
// most limit runs and as many nodes. The next leader counts the omitted times from zero. Runs on silent nodes come
// first, because a node that answers reports a timeout itself. Times inherited from the previous leader and not yet
// applied (m.earlier) are passed on.
func (m *Machine) Checkpoint(least time.Duration, limit int) Checkpoint {
	p := Checkpoint{make(map[identity.UUID]time.Duration), make(map[identity.UUID]time.Duration), make(map[identity.UUID]int)}
	for _, wantsSilent := range [...]bool{true, false} {
		for id, w := range m.runs {
			_, isSilent := m.silent[w.Node]
			isSilent = isSilent || m.earlier[w.Node] > 0
			if isSilent != wantsSilent {
				continue
			}
			// KilledAfter is the timeout, if any. BeginsWithin is zero once the run has started.
			isTimeoutRunning := w.KilledAfter > 0 && w.BeginsWithin == 0
			if isTimeoutRunning && m.now-w.begun >= least && len(p.Worked) < limit {
				p.Worked[id] = m.now - w.begun
				p.Retries[id] = w.Retry
			}
		}
	}
	// Retries says which attempt a time belongs to. A missing entry reads as zero, so zeros need not be stored.
	maps.DeleteFunc(p.Retries, func(_ identity.UUID, retry int) bool { return retry == 0 })
	maps.Copy(p.Silent, m.earlier)
	for node, since := range m.silent {
		if m.now-since >= least && len(p.Silent) < limit {
			p.Silent[node] = m.now - since
		}
	}
	return p
}

// Resume continues from the checkpoint of an earlier leader. The checkpoint says how long runs have worked, and how
// long nodes have not answered. Call Resume after Watch for the stored runs, because it skips unknown ones, and before
// SetSilent, which applies the times of nodes. An elapsed time applies only to a started run that is still in the same
// attempt.
func (m *Machine) Resume(p Checkpoint) {
	for id, worked := range p.Worked {
		// BeginsWithin is zero once the run has started.
		if w := m.runs[id]; w != nil && w.BeginsWithin == 0 && w.Retry == p.Retries[id] {
			w.begun = m.now - worked
		}
	}
	// The next SetSilent credits these times to the nodes that are still silent.
	m.earlier = p.Silent
}
