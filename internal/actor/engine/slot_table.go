package engine

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// ServeRuns adds the endpoints of package goworker, which the node answers for all its actors. owner gets the schedules
// that these declare. It is called before Listen.
func (n *Node) ServeRuns(realm, owner string, endpoints []driver.Endpoint) {
	n.monitor.actor.endpoints = append(n.monitor.actor.endpoints, endpoints...)
	n.monitor.actor.endpoints = append(n.monitor.actor.endpoints, driver.Endpoint{Name: goworker.HandlerEndpoint, Func: n.serveHandler})
	n.declarer = &declarer{node: n, realm: realm, owner: owner, turn: make(chan struct{}, 1)}
}

// checkPolicy returns an error if a cannot have what e declares for runs.
func (a *Actor) checkPolicy(e *driver.Endpoint) error {
	p := e.Runs
	if p == nil {
		return nil
	}
	if e.LacksHandler {
		return fmt.Errorf("%w: its handler is nil: pass a function to Serve", fault.ErrMisuse)
	}
	if p.Schedule != nil && lease.IsEntity(a.ID.Name) {
		return fmt.Errorf("%w: an entity cannot declare a schedule: add one for its key with Func.Schedule", fault.ErrMisuse)
	}
	if p.Shared != nil && lease.IsEntity(a.ID.Name) {
		return fmt.Errorf("%w: no limit holds for the work of an entity: leave out ShareLimit, or queue the work at an ordinary actor", fault.ErrMisuse)
	}
	saysHowOften := p.Defaults.AtLeastOnce || p.Defaults.AtMostOnce || p.Defaults.Retries < 0
	if saysHowOften && lease.IsEntity(a.ID.Name) {
		return fmt.Errorf("%w: the runs of an entity get no defaults from its endpoints: set AtMostOnce or AtLeastOnce in their RunOptions instead", fault.ErrMisuse)
	}
	if p.Shared != nil && e.Mailbox != nil { // Its runs would fill the limit while they wait for their turns.
		return fmt.Errorf("%w: its mailbox already limits it to one run at a time: leave it out of ShareLimit", fault.ErrMisuse)
	}
	if p.Shared != nil && p.Limit > 0 {
		return fmt.Errorf("%w: it has both WithLimit and ShareLimit: give it only one of them", fault.ErrMisuse)
	}
	return p.Err
}

// sharedLimitOf returns the limit that e shares with other endpoints, or nil.
func sharedLimitOf(e *driver.Endpoint) *goworker.SharedLimit {
	if e.Runs == nil {
		return nil
	}
	return e.Runs.Shared
}

// checkSharedLimits returns an error if a live actor has one of the shared limits of a, which is about to enter. The queue
// orders the runs of each actor by themselves, so priorities would not apply across that limit. n.mu is held.
func (n *Node) checkSharedLimits(a *Actor) error {
	limits := make(map[*goworker.SharedLimit]bool)
	for i := range a.endpoints {
		if limit := sharedLimitOf(&a.endpoints[i]); limit != nil {
			limits[limit] = true
		}
	}
	if len(limits) == 0 {
		return nil
	}
	for _, other := range n.actors {
		for i := range other.endpoints {
			if limits[sharedLimitOf(&other.endpoints[i])] && !other.IsEnding() {
				return fmt.Errorf("%w: it shares a limit with the actor %q of this node, but only the endpoints of one actor can share a limit: "+
					"give all of them to one actor, or call ShareLimit for each actor to get separate limits", fault.ErrMisuse, other.ID.Name)
			}
		}
	}
	return nil
}

// Describe says how the endpoints of a do runs. a may be nil.
func (a *Actor) Describe() goworker.Description {
	if a == nil || a.endpoint(spread.BacklogEndpoint) != nil { // A pool has a queue of its own.
		return nil
	}
	all := make(goworker.Description, len(a.endpoints))
	for i := range a.endpoints {
		e := &a.endpoints[i]
		d := &goworker.Endpoint{IsTask: e.Task != nil, HasMailbox: e.Mailbox != nil, Grace: max(e.Grace, a.node.Cfg.CancelGrace)}
		d.ArgumentHash = attempt.TypeHash(e.Argument)
		d.Lane, _ = a.laneOf(e)
		if e.Runs != nil {
			d.IsDeclared, d.Defaults = true, e.Runs.Defaults
			d.Prefetch = e.Runs.Prefetch
		}
		all[e.Name] = d
	}
	return all
}

// laneOf returns the name and the number of the slots for the runs of e, or zeros if these have no limit. A lane has the
// name of its first endpoint.
func (a *Actor) laneOf(e *driver.Endpoint) (name string, size int) {
	if limit := sharedLimitOf(e); limit != nil {
		first := slices.IndexFunc(a.endpoints, func(other driver.Endpoint) bool { return sharedLimitOf(&other) == limit })
		return a.endpoints[first].Name, limit.Runs
	}
	hasLimit := func(e *driver.Endpoint) bool { return e.Runs != nil && (e.Runs.Limit > 0 || e.Runs.Shared != nil) }
	if hasLimit(e) {
		return e.Name, e.Runs.Limit
	}
	if e.Mailbox == nil || e.Task != nil { // A task leaves its mailbox when it has started.
		return "", 0
	}
	first := slices.IndexFunc(a.endpoints, func(other driver.Endpoint) bool {
		return other.Mailbox == e.Mailbox && other.Task == nil && !hasLimit(&other)
	})
	return a.endpoints[first].Name, 1
}

// A SlotTable has the slots that managers of runs hold or wait for on a node; see package goworker.
type SlotTable struct {
	ReadAfter attempt.ReadAfter // It is set before the first actor starts.

	node *Node
	// expecting is the length of expected. While it is zero, a call pays for runs with one load.
	expecting atomic.Int32

	mu       sync.Mutex // Guards what follows, and what changes in each slot. It is locked before a mailbox.
	open     int
	lanes    map[laneKey]*lane // Only those in use.
	expected map[callKey]*Slot // The slots whose calls have yet to arrive.

	claimed map[identity.UUID]*Slot // The open slots whose calls have arrived, by run.

	excluded map[exclusion]bool // Those of the handlers that run.

	stopped LossError
}

// A callKey identifies the call of a run.
type callKey struct {
	actor        *Actor
	manager, run identity.UUID
}

// Open returns a slot for an endpoint of a, which may have to wait for its grant. The caller must serve and close it. If a
// is nil or lacks the endpoint, the slot has no limit, and the call gets the usual refusal.
func (t *SlotTable) Open(a *Actor, endpoint string, manager identity.NodeID) (*Slot, error) {
	s := &Slot{table: t, key: callKey{actor: a, manager: manager.UUID}, changed: make(chan struct{}, 1), progressed: make(chan struct{}, 1)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.enter(s, endpoint); err != nil {
		return nil, err
	}
	return s, nil
}

// enter counts the new slot s, and puts it in line for the lane of an endpoint. t.mu is held.
func (t *SlotTable) enter(s *Slot, endpoint string) error {
	if err := t.count(); err != nil {
		return err
	}
	if s.lane = t.join(s.key.actor, endpoint); s.lane == nil {
		s.report.IsGranted = true
	} else {
		s.lane.lineUp(s)
	}
	return nil
}

// count counts a new slot, or refuses it. t.mu is held.
func (t *SlotTable) count() error {
	if t.open-serviceTasks >= t.node.Cfg.MaxTasks {
		return fmt.Errorf("%w: node %v has %d runs that work or wait", fault.ErrBusy, t.node.ID, t.open)
	}
	t.open++
	return nil
}

// leave takes s out of its lane, unless that has been done. t.mu is held.
func (t *SlotTable) leave(s *Slot) {
	l := s.lane
	if l == nil {
		return
	}
	s.lane = nil
	if s.report.IsGranted {
		l.free(1)
	} else {
		l.stepOut(s)
	}
	t.part(l)
}

// expect lets the call with the key of s find it. t.mu is held.
func (t *SlotTable) expect(s *Slot) {
	t.expected[s.key] = s
	t.expecting.Store(int32(len(t.expected)))
}

// forget undoes expect and claim. A run that has returned to the queue may have a newer slot already. t.mu is held.
func (t *SlotTable) forget(s *Slot) {
	if t.claimed[s.key.run] == s {
		delete(t.claimed, s.key.run)
	}
	if t.expected[s.key] == s {
		delete(t.expected, s.key)
		t.expecting.Store(int32(len(t.expected)))
	}
}

// claim returns the slot that expects call, a task of a, or nil if that is no run.
func (t *SlotTable) claim(a *Actor, call *driver.Child) *Slot {
	if t.expecting.Load() == 0 {
		return nil
	}
	caller := call.Peer()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.expected[callKey{a, caller.Node.UUID, caller.UUID}]
	if s != nil {
		t.forget(s)
		s.call, t.claimed[s.key.run] = call, s
	}
	return s
}
