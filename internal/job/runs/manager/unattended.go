package manager

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/unattended"
)

// accessEvery is how often a run without a reader checks whether its client could attach.
const accessEvery = time.Second

// A clientState is what a manager knows about the client of a run.
type clientState struct {
	gateway  string             // The node through which the client has last come; empty if it is a node itself.
	isCut    bool               // The link to that gateway was lost.
	promised time.Duration      // The time that the dispatcher has given a client which has not attached here yet.
	stop     context.CancelFunc // Ends the countdown. It may be nil.
}

// gatewayOf returns the name of the gateway through which reader came, or "" if there is none. A gateway reads under a
// separate identity for each client. A command that joined the cluster reads under that of its own node.
func gatewayOf(reader identity.ActorID) string {
	if reader.UUID == reader.Node.UUID {
		return ""
	}
	return reader.Node.Name
}

// resetUnattended ends the countdown that cancels an unattended run, and starts it anew if r has no reader. m.mu is
// held.
func (m *Manager) resetUnattended(r *run) {
	if r.client.stop != nil {
		r.client.stop()
	}
	if r.state.isFinal() || r.Run.Attached > 0 || r.unattended == runs.Forever {
		return
	}
	ctx, stop := context.WithCancel(r.ctx)
	r.client.stop = stop
	client := r.client
	m.working.Go(func() { m.countDown(ctx, r, client) })
}

// countDown cancels r, and forbids its retry, when it was without a reader for too long, unless ctx is done first. It
// checks regularly whether the client could attach at all, so that time without a dispatcher or the client's gateway
// does not count against the run. ctx is checked again under the lock, because a reader may just have arrived.
func (m *Manager) countDown(ctx context.Context, r *run, client clientState) {
	// If the run comes from the queue, the client may have been promised more time to attach to this node. It also gets
	// more if this node lost the link to the gateway through which the client connects (isCut).
	clock := unattended.Start(max(r.unattended, client.promised), client.isCut)
	for clock.Left() > 0 {
		begun := time.Now()
		if sleep.For(ctx, min(clock.Left(), accessEvery)) != nil {
			return
		}
		// The clock stands still while there is no dispatcher, and for a limited time while the gateway is away.
		access := m.access.ask(client.gateway)
		clock.Pass(time.Since(begun), access)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() == nil {
		why := m.canceledByNode(fmt.Errorf("nobody was attached for %v", r.unattended))
		m.reportCancel(r, why)
		m.cancelForGood(r, why)
	}
}
