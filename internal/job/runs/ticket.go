package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// Each handover of queued runs has a ticket. If its answer is lost, the sender asks what has become of the ticket, and
// the receiver refuses from then on a ticket that it has not seen. So exactly one of them has the runs.

const (
	settleTimeout = 30 * time.Second // How long a sender asks.
	keepTickets   = 2 * time.Minute  // How long a receiver remembers a ticket at least.
)

var (
	errSettled = fmt.Errorf("%w: the sender has taken this handover back", cluster.ErrBusy)
	errInDoubt = errors.New("it may have begun")
)

// A fate is what has become of a ticket.
type fate uint8

const (
	unseen  fate = iota
	pending      // The start waits for its actor.
	taken        // The receiver has the runs, or has had them.
	refused      // Nothing has begun, or ever will.
	failed       // The start has failed in a way that does not prove that nothing has begun.
)

// tickets remembers the fates of recent tickets. It ignores the zero ticket.
type tickets struct {
	recent, older map[identity.UUID]fate
	since         time.Time // Of recent.
}

func (t *tickets) get(ticket identity.UUID) fate {
	if f, ok := t.recent[ticket]; ok {
		return f
	}
	return t.older[ticket]
}

func (t *tickets) set(ticket identity.UUID, f fate, now time.Time) {
	if ticket == (identity.UUID{}) {
		return
	}
	if t.recent == nil || now.Sub(t.since) >= keepTickets {
		t.older = t.recent
		t.recent = make(map[identity.UUID]fate)
		t.since = now
	}
	t.recent[ticket] = f
}

// settle answers an inquiry. It waits while the start is pending.
func (m *Manager) settle(ctx context.Context, q inquiry) (fate, error) {
	m.mu.Lock()
	r := m.all[q.Run]
	m.mu.Unlock()
	if r != nil && r.ticket == q.Ticket {
		if q.Cancel != nil {
			r.stop(q.Cancel.cause(ctx))
		}
		select {
		case <-r.begun:
		case <-r.done:
		case <-ctx.Done():
			return pending, context.Cause(ctx)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tickets.get(q.Ticket) == unseen {
		m.tickets.set(q.Ticket, refused, time.Now())
	}
	return m.tickets.get(q.Ticket), nil
}

// inquire asks the manager on node what has become of a ticket that was sent at that time. r is the run of a start, or
// nil for a transfer.
func (m *Manager) inquire(node identity.NodeID, ticket identity.UUID, sent time.Time, r *run) handover {
	ctx, stop := context.WithTimeout(m.stopped, settleTimeout)
	defer stop()
	for {
		q := inquiry{Ticket: ticket}
		if r != nil {
			q.Run, q.Cancel = r.id, r.cancellation()
		}
		// Each call is short, so that the next one carries a cancel that has come meanwhile.
		limited, stop := context.WithTimeout(ctx, 8*retryPause)
		f, err := settleRuns.Call(limited, m.node.Service(node, service), q)
		stop()
		switch {
		case err != nil:
		case f == taken, f == refused && time.Since(sent) >= keepTickets: // By then, it may have forgotten a ticket that it took.
			return handover{node: node}
		case f == refused:
			return handover{}
		case f == failed && q.Cancel != nil:
			return handover{err: context.Cause(r.ctx)}
		case f != pending:
			return handover{err: fmt.Errorf("its start on node %v has failed, and %w there", node, errInDoubt)}
		}
		if sleep.For(ctx, retryPause) != nil {
			return handover{node: node} // It may have the runs. The registrars know of the offer, and will find out.
		}
	}
}
