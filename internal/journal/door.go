package journal

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func Internal(door.Key) packageDoor { return packageDoor{} }

// A packageDoor has what internal packages need without a node.
type packageDoor struct{}

// CancelSpan returns the address of the span in c.
func (packageDoor) CancelSpan(c *KeptCancel) *[25]byte { return &c.span }

// Trim applies the limits of the history to r.
func (packageDoor) Trim(r *RunRecord) { r.trim() }

// HistoryRefusal returns the encoded refusal of a [work.HistoryQuestion]. It gives why as a doubt, so that the sender does
// not take it for "not found".
func (packageDoor) HistoryRefusal(why string) []byte {
	return must.Get(encoder.Marshal(historyAnswer{Runs: RunList{Doubt: why, IsRefused: true}}))
}

// HistorySubject returns where nodes send a [work.HistoryQuestion].
func (packageDoor) HistorySubject(realm string) string { return newSubjects(realm).history() }

// ExplainRefusal is like HistoryRefusal for the request to explain an id.
func (packageDoor) ExplainRefusal(why string) []byte {
	return must.Get(encoder.Marshal(explainAnswer{Failure: why, IsUncertain: true}))
}

// AskCallers has c ask a node who has called an actor. The counts are nil if the node is too old to count.
func (packageDoor) AskCallers(ctx context.Context, c *Collector, node identity.UUID, actor string) (*calls.Counts, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{CallersOf: actor})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v who calls %q: %w", node, actor, err)
	}
	for i := 0; b.Callers != nil && i < len(b.Callers.Rows); i++ {
		r := &b.Callers.Rows[i]
		r.Caller, r.Endpoint = clip(r.Caller), clip(r.Endpoint)
		r.Failed = min(r.Failed, r.Calls)
	}
	return b.Callers, nil
}

// AskWork is [Collector.Pools], but also returns the work of the other names. That is nil if the node is too old to say.
func (packageDoor) AskWork(ctx context.Context, c *Collector, node identity.UUID, jobsOf string) ([]PoolLoad, *work.Actors, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true, Pools: true, Actors: true, JobsOf: jobsOf})))
	if err != nil {
		return nil, nil, fmt.Errorf("ask node %v for its work: %w", node, err)
	}
	return b.poolLoads(jobsOf), b.Actors, nil
}

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func (n *Node) Internal(door.Key) nodeDoor { return nodeDoor{n} }

// A nodeDoor has what internal packages need of a node. The methods whose names begin with Set must be called before the
// node is served.
type nodeDoor struct{ node *Node }

// SetWaiting gives the node the function that lists its waiting jobs.
func (d nodeDoor) SetWaiting(waiting func() []work.Item) { d.node.waiting = waiting }

// SetSearch gives the node the function that searches its running contexts.
func (d nodeDoor) SetSearch(search contextSearch) { d.node.search = search }

// SetEntity gives the node the function that returns its live entity with an id, or zero.
func (d nodeDoor) SetEntity(entity func(identity.UUID) identity.ActorID) { d.node.entity = entity }

// SetCallers gives the node the function that says who has called an actor.
func (d nodeDoor) SetCallers(of func(actor string) *calls.Counts) { d.node.callers = of }

// SetWork gives the node what counts the work of its actors. It must be called before a pool is added.
func (d nodeDoor) SetWork(source workSource) { d.node.work = source }

// AddPrivate gives the node a function that reports whether an actor of it keeps its jobs out of the history. Earlier
// functions still count. Calls for one node must not overlap.
func (d nodeDoor) AddPrivate(isPrivate func(identity.ActorID) bool) {
	earlier := d.node.isPrivate.Load()
	either := func(a identity.ActorID) bool { return isPrivate(a) || earlier != nil && (*earlier)(a) }
	d.node.isPrivate.Store(&either)
}

// NodeID returns the id of the node.
func (d nodeDoor) NodeID() identity.UUID { return d.node.id.UUID }

// Queue returns the client with which the node reaches the queue of the registrars. The first call makes it with create.
// The node must be served.
func (d nodeDoor) Queue(create func(bus Bus, realm string) any) any {
	n := d.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.queue == nil {
		n.queue = create(n.bus, n.realm)
	}
	return n.queue
}

// Transfers returns the meter of the records that the node sends to registrars.
func (d nodeDoor) Transfers() *lag.Meter { return &d.node.transfers }

// FindWork asks a registrar for the work of owner, or for all work if owner is empty. The error matches
// fault.ErrUnreachable if no registrar can be asked, as when all are of earlier releases.
func (d nodeDoor) FindWork(ctx context.Context, owner string) (list work.List, err error) {
	if err := d.node.askAndRetry(ctx, d.node.subjects.work(), owner, &list); err != nil {
		return work.List{}, fmt.Errorf("ask a registrar what runs and waits: %w", err)
	}
	return list, nil
}

// ReportCall gives the registrars the record of a failed call, and takes it over. It does not wait.
func (d nodeDoor) ReportCall(r *RunRecord) { d.node.reportCall(r) }

// DropCall has the registrars count a failed call that gets no record. It does not wait.
func (d nodeDoor) DropCall() { d.node.calls.Drop() }

// SaveTails sends the registrars an encoded runs.TailReport, and waits until one has stored it.
func (d nodeDoor) SaveTails(ctx context.Context, report []byte) error {
	n := d.node
	_, err := n.bus.Request(ctx, n.subjects.batches(n.id.UUID.String()), n.encode(&batch{Tails: report}))
	return err
}
