package supervision

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// A Strategy says which children restart when one of them does.
type Strategy uint8

// The strategies (rule S2).
const (
	OneForOne  Strategy = iota // Only the child that ended.
	OneForAll                  // All children.
	RestForOne                 // The child that ended, and those that were added after it.
	strategies                 // The number of strategies.
)

// A When says after which ends a child starts again (rule S1).
type When uint8

// When a child starts again.
const (
	Transient When = iota // After a failure or a move.
	Permanent             // Also after it has finished.
	Temporary             // Never.
	numWhens
)

// An Ending is how a run of a child ended.
type Ending uint8

// The ways in which a child can end.
const (
	Finished  Ending = iota // It returned no error, or was canceled from outside.
	Failed                  // With an error; also a start that failed.
	Dismissed               // Because its owner wanted it to end.
	Moved                   // Because its node drains.
	numEnds
)

// restarts is the table of rule S1.
var restarts = [numWhens][numEnds]bool{
	Transient: {Failed: true, Moved: true},
	Permanent: {Failed: true, Moved: true, Finished: true},
	Temporary: {},
}

// A Policy bounds and delays restarts. All of its fields are set.
type Policy struct {
	Strategy   Strategy
	Max        int           // How many restarts are allowed in the window.
	Within     time.Duration // The window.
	Backoff    time.Duration // Before the first restart within the window.
	MaxBackoff time.Duration // The longest pause, at which the doubling stops.
}

// IsValid reports whether all fields are in range.
func (p Policy) IsValid() bool {
	hasValidRate := p.Max >= 0 && p.Within > 0
	hasValidBackoff := p.Backoff >= 0 && p.MaxBackoff >= p.Backoff
	return p.Strategy < strategies && hasValidRate && hasValidBackoff
}

// IsValid reports whether w is one of those declared here.
func (w When) IsValid() bool { return w < numWhens }

// An ID identifies a child of a machine. Children that are added later have greater IDs.
type ID int

// A phase is where a child is in its life cycle.
type phase uint8

const (
	up       phase = iota // Runs.
	starting              // Was told to start again, and is not up yet.
	stopping              // Was told to end because of another.
	down                  // Has ended and is to start again.
)

// A child is the machine's record of a child that runs or will start again.
type child struct {
	id    ID
	when  When
	phase phase
	due   time.Time // When it may start again.
	after int       // How many restarts had been counted when its last run began (rule S8).
}

// A restart is one that counts (rule S6).
type restart struct {
	at     time.Time
	number int // Its position among all counted restarts, from 1; see child.after.
	child  ID
	isLoss bool // A node has closed or was lost.
}

// A Machine is one supervisor. It is not safe for concurrent use.
type Machine struct {
	policy   Policy
	last     ID        // The ID that Add returned last.
	children []child   // Sorted by ID. A child that will not run again is removed.
	recent   []restart // Those within the window.
	counted  int       // How many restarts have counted so far.
	gaveUp   bool      // No child starts any more.
}

// New returns a machine without children. The policy must be valid.
func New(policy Policy) *Machine { return &Machine{policy: policy} }

// Add adds a running child. After the machine has given up, the child gets an ID but is not tracked.
func (m *Machine) Add(when When) ID {
	m.last++
	if !m.gaveUp {
		m.children = append(m.children, child{id: m.last, when: when, after: m.counted})
	}
	return m.last
}

// Has reports whether a child runs or will start again.
func (m *Machine) Has(id ID) bool { return m.find(id) != nil }

// Len returns how many children run or will start again.
func (m *Machine) Len() int { return len(m.children) }

// GiveUp forgets all children, so that none starts again.
func (m *Machine) GiveUp() { m.gaveUp, m.children = true, nil }

// find returns a child, or nil if it never starts again.
func (m *Machine) find(id ID) *child {
	i, ok := slices.BinarySearchFunc(m.children, id, func(c child, id ID) int { return cmp.Compare(c.id, id) })
	if !ok {
		return nil
	}
	return &m.children[i]
}

// Up records that a restarted child is up. It ignores a child in any other phase, because one that was told to stop
// may still report its start.
func (m *Machine) Up(id ID) {
	if c := m.find(id); c != nil && c.phase == starting {
		c.phase = up
	}
}

// Ended records that a run of a child has ended. It returns the children that must stop now, last one first.
// gaveUp is true if this end exceeded the restart limit; then no child starts any more.
func (m *Machine) Ended(now time.Time, id ID, how Ending) (stop []ID, gaveUp bool) {
	return m.end(now, id, how, false, 0)
}

// Lost records that a run has failed because its node closed or was lost. It returns the children that must stop, and
// whether the restart limit is exceeded. fence is how much longer the run may go on there.
func (m *Machine) Lost(now time.Time, id ID, fence time.Duration) (stop []ID, gaveUp bool) {
	return m.end(now, id, Failed, true, fence)
}

// end implements Ended and Lost. isLoss says that the child's node closed or was lost. The child does not start again
// before fence has passed, so that it never runs twice at a time (rule S4).
func (m *Machine) end(now time.Time, id ID, how Ending, isLoss bool, fence time.Duration) (stop []ID, gaveUp bool) {
	c := m.find(id)
	if c == nil || m.gaveUp {
		return nil, false
	}
	byItself := c.phase != stopping // It was not stopped because of another child.
	again := restarts[c.when][how]
	if !byItself { // Rule S3.
		again = c.when != Temporary && how != Dismissed
	}
	if !again { // A child that ends for good makes no other child stop.
		m.children = slices.DeleteFunc(m.children, func(o child) bool { return o.id == id })
		return nil, false
	}
	c.phase, c.due = down, now.Add(fence)
	if !byItself { // A stop because of another child does not count as a restart (rule S6).
		return nil, false
	}
	if how != Moved { // A move is no restart and has no pause (rule S8).
		if !m.count(now, c, isLoss) {
			m.GiveUp()
			return nil, true
		}
		c.due = now.Add(max(m.pause(id), fence))
	}
	return m.stopOthers(*c), false
}

// count records a restart of c and reports whether it is allowed (rules S7 and S8).
func (m *Machine) count(now time.Time, c *child, isLoss bool) bool {
	m.recent = slices.DeleteFunc(m.recent, func(r restart) bool { return now.Sub(r.at) >= m.policy.Within })
	// Another loss has counted since this run began, so the two are taken as one event.
	if isLoss && slices.ContainsFunc(m.recent, func(r restart) bool { return r.isLoss && r.number > c.after }) {
		return true
	}
	if len(m.recent) >= m.policy.Max {
		return false
	}
	m.counted++
	m.recent = append(m.recent, restart{now, m.counted, c.id, isLoss})
	if m.policy.Max == math.MaxInt {
		m.trim(c.id)
	}
	return true
}

// maxDoublings is after how many restarts any pause has reached its limit.
const maxDoublings = 64

// trim forgets a restart of a child that no longer affects its pause. Without a limit, they would pile up in a long window.
func (m *Machine) trim(id ID) {
	own := 0
	for i, r := range slices.Backward(m.recent) {
		if r.child == id {
			own++
		}
		if own > maxDoublings {
			m.recent = slices.Delete(m.recent, i, i+1)
			return
		}
	}
}

// pause returns how long a child waits before it starts again (rule S6).
func (m *Machine) pause(id ID) time.Duration {
	d, own := m.policy.Backoff, 0
	for _, r := range m.recent {
		if r.child == id {
			own++
		}
	}
	// own includes this restart if it has counted, so the first one waits for Backoff. d <= 0 catches an overflow.
	for range own - 1 {
		if d *= 2; d >= m.policy.MaxBackoff || d <= 0 {
			return m.policy.MaxBackoff
		}
	}
	return d
}

// stopOthers marks the children that restart together with c as stopping, and returns them (rule S2). The children
// that were added last come first. Those that are stopping or down already are left out.
func (m *Machine) stopOthers(c child) (stop []ID) {
	if m.policy.Strategy == OneForOne {
		return nil
	}
	for i := len(m.children) - 1; i >= 0; i-- {
		o := &m.children[i]
		if o.id == c.id || m.policy.Strategy == RestForOne && o.id < c.id {
			continue
		}
		if o.phase == up || o.phase == starting {
			o.phase = stopping
			stop = append(stop, o.id)
		}
	}
	return stop
}

// Start returns the children that must start now and, if wait is positive, when to call it again at the latest.
// It must also be called after every other change to the machine.
func (m *Machine) Start(now time.Time) (start []ID, wait time.Duration) {
	if m.gaveUp {
		return nil, 0
	}
	if m.policy.Strategy != OneForOne {
		return m.startNext(now)
	}
	for i := range m.children {
		c := &m.children[i]
		if c.phase != down {
			continue
		}
		if left := c.due.Sub(now); left <= 0 {
			c.phase, c.after = starting, m.counted
			start = append(start, c.id)
		} else if wait == 0 || left < wait {
			wait = left
		}
	}
	return start, wait
}

// startNext picks the next child for the strategies that start children one by one (rule S5). It returns the first
// child that is down, once the pauses of all such children are over.
func (m *Machine) startNext(now time.Time) (start []ID, wait time.Duration) {
	var next *child
	for i := range m.children {
		switch c := &m.children[i]; c.phase {
		case stopping, starting: // No timer is needed: that child's Ended or Up leads to the next call.
			return nil, 0
		case down:
			next = cmp.Or(next, c)
			wait = max(wait, c.due.Sub(now))
		case up:
		}
	}
	if next == nil || wait > 0 {
		return nil, wait
	}
	next.phase, next.after = starting, m.counted
	return []ID{next.id}, 0
}
