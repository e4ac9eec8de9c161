package runs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs/runqueue"
	"github.com/tandem-actors/tandem/telemetry"
)

const (
	// A transfer has this many runs at most, and no more once their arguments reach transferBytes.
	transferRuns  = 64
	transferBytes = 16 << 10

	transferTimeout = 10 * time.Second      // For a transfer, and for the search for a manager that takes it.
	keepUnread      = time.Minute           // How long after its end an unread run holds up a drain.
	drainPoll       = 20 * time.Millisecond // How often a drain checks whether it is done.
)

// Drain is [cluster.Node.Drain] for a node with runs. The node takes no more queued runs. Those in its memory go to
// other nodes, and it waits for such a node if there is none. Finally it gives clients a minute to read results and
// output that the history lacks. It may be called several times.
func (m *Manager) Drain(ctx context.Context) error {
	m.mu.Lock()
	if !m.queue.draining {
		m.queue.draining = true
		m.closeTaker()
		m.carryOut(m.queue.machine.Drain())
		signal(m.queue.wake)
	}
	m.mu.Unlock()
	if err := m.node.Drain(ctx); err != nil {
		return err
	}
	returning, stop := context.WithTimeout(ctx, keepUnread) // Runs that the node does not return count as lost.
	defer stop()
	m.await(returning, m.taker.isSettled)
	queued, hasWaited := 0, false
	m.await(ctx, func() bool {
		queued = m.queue.machine.Len()
		isDone := !m.queue.moving && !slices.ContainsFunc(m.ended, m.holdsUpDrain)
		hasWaited = hasWaited || !isDone
		return isDone
	})
	if queued > 0 {
		return fmt.Errorf("%d queued runs have found no other node: %w", queued, context.Cause(ctx))
	}
	if hasWaited && ctx.Err() == nil {
		return m.node.Drain(ctx) // The last reader may still be reading.
	}
	return nil
}

// holdsUpDrain reports whether r has just ended, and its result or output would be lost with the node. That is also so
// while no registrar has stored its record, which those of earlier releases never do. m.mu is held.
func (m *Manager) holdsUpDrain(r *run) bool {
	if r.isRead || time.Since(r.Run.Ended) >= keepUnread {
		return false
	}
	return !r.fitsRecord || !m.node.Journal().IsReported(r.id) || m.taker.held[r.id]
}

// await returns when isDone, which is called with m.mu held, returns true, or when ctx is done.
func (m *Manager) await(ctx context.Context, isDone func() bool) {
	for {
		m.mu.Lock()
		done := isDone()
		m.mu.Unlock()
		if done || sleep.For(ctx, drainPoll) != nil {
			return
		}
	}
}

// moveAll moves the runs in memory to the registrars as soon as these keep a queue. Otherwise it moves them to other
// nodes during a drain. It returns when none is left, or the manager stops.
func (m *Manager) moveAll() {
	for hasWarned := false; ; {
		isStoring := m.hasStore()
		m.mu.Lock()
		q := &m.queue
		lines := q.machine.Lines()
		queued := q.machine.Len()
		isDraining := q.draining
		q.moving, q.isStoring = queued > 0 && m.stopped.Err() == nil, isStoring
		if isStoring && q.moving || isDraining {
			m.carryOut(q.machine.Drain())
		} else {
			m.carryOut(q.machine.Undrain())
		}
		isDone := !q.moving
		m.mu.Unlock()
		if isDone {
			return
		}
		move, pause := m.moveLine, drainPoll
		if isStoring {
			move = m.storeLine
		} else if !isDraining {
			lines, pause = nil, oldPause
		}
		for _, line := range lines {
			if err := move(line); err != nil {
				pause = retryPause
				if !hasWarned {
					hasWarned = true
					// Log: The node has queued runs in its memory, and neither the registrars nor another node take
					// them. If it drains, update the registrars or start a node before `--drain-grace` is over.
					m.log.Warn("queued runs wait for another node", slog.Int("runs", queued), slog.String("reason", err.Error()))
				}
			}
		}
		select {
		case <-time.After(pause):
		case <-m.queue.wake:
		case <-m.stopped.Done():
		}
	}
}

// hasStore reports whether the registrars serve a queue now, and all of them could.
func (m *Manager) hasStore() bool {
	ctx, stop := context.WithTimeout(m.stopped, offerTimeout)
	defer stop()
	return Client{Node: m.node}.queueClient().IsComplete(ctx)
}

// storeLine moves the waiting runs of a line to the queue of the registrars, until that fails.
func (m *Manager) storeLine(line runqueue.Line) error {
	for {
		runs := m.beginTransfer(line)
		if len(runs) == 0 {
			return nil
		}
		errs := make([]error, len(runs))
		var storing sync.WaitGroup
		for i, next := range m.transferOf(runs).Runs {
			storing.Go(func() {
				_, errs[i] = m.storeRun(m.stopped, &next, true)
				for errors.As(errs[i], new(*DoubtError)) && m.stopped.Err() == nil { // A repeat changes nothing.
					if _, err := m.storeRun(m.stopped, &next, true); err == nil {
						errs[i] = nil
					}
					_ = sleep.For(m.stopped, retryPause) // The loop notices the stop.
				}
				m.endHandover(handover{isStored: mayExist(errs[i])}, runs[i])
			})
		}
		storing.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
}

// moveLine moves the waiting runs of a line, in order. It prefers the nodes that [Client.Queue] would choose.
func (m *Manager) moveLine(line runqueue.Line) error {
	ctx, stop := context.WithTimeout(m.stopped, transferTimeout)
	defer stop()
	err := errors.New("no other node keeps runs")
	moveToOne := func(nodes []identity.NodeID) bool {
		for _, node := range nodes {
			if node != m.node.ID().Node {
				if err = m.moveTo(node, line); err == nil {
					return true
				}
			}
		}
		return false
	}
	var nodes []identity.NodeID
	actors, _ := m.node.FindAll(ctx, line.Actor) // Without an actor, the runs wait for one elsewhere.
	for _, actor := range oldestActors(actors) {
		nodes = append(nodes, actor.Node)
	}
	if moveToOne(nodes) {
		return nil
	}
	nodes, failure := Client{Node: m.node}.keepers(ctx)
	if failure != nil {
		return failure
	}
	moveToOne(nodes)
	return err
}

// moveTo moves the waiting runs of a line to the manager on node, until that fails.
func (m *Manager) moveTo(node identity.NodeID, line runqueue.Line) error {
	manager := m.node.Service(node, service)
	send := func(t transfer) error {
		ctx, stop := context.WithTimeout(m.stopped, transferTimeout)
		defer stop()
		_, err := adoptRuns.Call(ctx, manager, t)
		return err
	}
	// Ask first, because runs that are sent to a dead node are in doubt.
	if err := send(transfer{}); err != nil {
		return err
	}
	for hasMoved := false; ; hasMoved = true {
		runs := m.beginTransfer(line)
		if len(runs) == 0 {
			_ = send(transfer{Flush: hasMoved}) // The runs have moved, whatever the answer is.
			return nil
		}
		if err := m.offer(m.stopped, node, runs...); err != nil {
			m.endHandover(handover{}, runs...)
			return err
		}
		t := m.transferOf(runs)
		sent, result := time.Now(), handover{node: node}
		err := send(t)
		if job.IsBadArgument(err) && t.dropRepeats() { // The manager is of an earlier release.
			err = send(t)
		}
		if errors.As(err, new(*cluster.RemoteError)) && !errors.As(err, new(*cluster.Canceled)) || errors.As(err, new(*cluster.TooLarge)) {
			result = handover{}
		} else if err != nil {
			result = m.inquire(node, t.Ticket, sent, nil)
		}
		m.endHandover(result, runs...)
		if err != nil {
			return err
		}
	}
}

// beginTransfer takes the first runs of a line for a move. The caller passes them to endHandover.
func (m *Manager) beginTransfer(line runqueue.Line) (runs []*run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	size := 0
	m.queue.machine.Move(line, func(id identity.UUID) bool {
		r := m.queue.runs[id]
		if size += r.waiting.spec.Size(); len(runs) == transferRuns || len(runs) > 0 && size > transferBytes || r.ctx.Err() != nil {
			return false
		}
		runs = append(runs, r)
		return true
	})
	return runs
}

// transferOf returns the transfer of runs that have been offered.
func (m *Manager) transferOf(runs []*run) transfer {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := transfer{Ticket: identity.New()}
	for _, r := range runs {
		t.Runs = append(t.Runs, movingRun{r.id, r.Run.By, r.Run.Actor.Name, r.waiting.spec, past{r.Run.Since, r.Run.Moves + 1, r.private}, traceOf(r.ctx)})
	}
	return t
}

// dropRepeats clears [job.Spec.Repeats] in the runs of t, and reports whether any had it.
func (t *transfer) dropRepeats() (hadSome bool) {
	for i := range t.Runs {
		spec := &t.Runs[i].Spec
		hadSome, spec.Repeats = hadSome || spec.Repeats != identity.UUID{}, identity.UUID{}
	}
	return hadSome
}

// adopt takes over queued runs from a node that drains. The limits for one owner do not apply, because these runs have
// been accepted.
func (m *Manager) adopt(ctx context.Context, t transfer) (none cluster.None, err error) {
	if t.Flush {
		storing, stop := context.WithTimeout(ctx, flushTimeout)
		m.await(storing, func() bool { return m.queue.machine.Len() == 0 || !m.queue.isStoring })
		stop()
		m.flush(ctx)
	}
	leaving := m.isLeaving()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tickets.get(t.Ticket) != unseen {
		return none, errSettled
	}
	if err := m.checkRoom(leaving, t.Runs...); err != nil {
		return none, err
	}
	var runs []*run
	for i := range t.Runs {
		r, err := m.newQueued(t.Runs[i].Trace.context(), &t.Runs[i])
		if err != nil {
			for _, r := range runs {
				r.waiting.release()
			}
			return none, err
		}
		runs = append(runs, r)
	}
	for _, r := range runs {
		m.enqueue(r)
	}
	m.tickets.set(t.Ticket, taken, time.Now())
	signal(m.queue.wake)
	return none, nil
}

// A traceContext is the trace and the baggage of a queued run on its way to another node.
type traceContext struct {
	Trace   [16]byte
	Span    [8]byte
	Flags   byte
	Baggage string `cbor:",omitempty"`
}

func traceOf(ctx context.Context) traceContext {
	span := trace.SpanContextFromContext(ctx)
	return traceContext{span.TraceID(), span.SpanID(), byte(span.TraceFlags()), telemetry.InjectBaggage(ctx)}
}

// context is the reverse of traceOf.
func (t *traceContext) context() context.Context {
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.Trace, SpanID: t.Span, TraceFlags: trace.TraceFlags(t.Flags), Remote: true})
	return telemetry.ExtractBaggage(trace.ContextWithSpanContext(context.Background(), span), t.Baggage)
}
