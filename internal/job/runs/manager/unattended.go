package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lag"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/unattended"
)

// accessEvery is how often a run without a reader checks whether its client could attach.
const accessEvery = time.Second

// An attendance is what a manager knows about the client of a run.
type attendance struct {
	gateway  string             // The node through which the client has last come; empty if it is a node itself.
	isCut    bool               // The link to that gateway was lost.
	promised time.Duration      // The time that the dispatcher has given a client which has not attached here yet.
	stop     context.CancelFunc // Ends the countdown. It may be nil.
}

// gatewayOf returns the name of the gateway of a reader, or "". A gateway reads in the name of its client, and a joined
// command in that of its node.
func gatewayOf(reader identity.ActorID) string {
	if reader.UUID == reader.Node.UUID {
		return ""
	}
	return reader.Node.Name
}

// resetUnattended ends the countdown that cancels an unattended run, and starts it anew if r has no reader. m.mu is held.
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

// countDown cancels r when its time without a reader is up, unless ctx is done first.
func (m *Manager) countDown(ctx context.Context, r *run, client attendance) {
	clock := unattended.Start(max(r.unattended, client.promised), client.isCut)
	for clock.Left() > 0 {
		begun := time.Now()
		if sleep.For(ctx, min(clock.Left(), accessEvery)) != nil {
			return
		}
		access := m.access.ask(client.gateway, m.askAccess)
		clock.Pass(time.Since(begun), access)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() == nil {
		m.cancelForGood(r, m.canceledByNode(fmt.Errorf("nobody was attached for %v", r.unattended)))
	}
}

// accessProbes lets all runs of a node share their questions to the dispatcher. The zero value is ready for use.
type accessProbes struct {
	mu        sync.Mutex // Guards byGateway.
	byGateway map[string]accessProbe
}

type accessProbe struct {
	sent   time.Time
	answer func() unattended.Access
}

// ask returns whether a client of that gateway could attach now. It calls send unless it can share a recent question.
func (p *accessProbes) ask(gateway string, send func(gateway string) unattended.Access) unattended.Access {
	p.mu.Lock()
	if p.byGateway == nil {
		p.byGateway = make(map[string]accessProbe)
	}
	maps.DeleteFunc(p.byGateway, func(_ string, old accessProbe) bool { return time.Since(old.sent) > accessEvery/2 })
	latest, ok := p.byGateway[gateway]
	if !ok {
		latest = accessProbe{time.Now(), sync.OnceValue(func() unattended.Access { return send(gateway) })}
		p.byGateway[gateway] = latest
	}
	p.mu.Unlock()
	return latest.answer()
}

// askAccess asks the dispatcher whether a client of that gateway could attach now. For that it awaits a run that does not
// exist: unlike the answer to a ping, the refusal shows that the store works.
func (m *Manager) askAccess(gateway string) unattended.Access {
	ctx, stop := lag.WithTimeout(m.stopped, queue.AnswerTimeout)
	defer stop()
	q := m.dispatcher
	request := queue.Request{Await: &queue.Await{Gateway: gateway}, Sent: time.Now()}
	data, err := q.Bus.Request(ctx, queue.Subject(q.Realm), queue.Marshal(request))
	var a queue.Answer
	switch {
	case errors.Is(err, cluster.ErrUnreachable) && m.hasRegistrar(ctx): // It keeps no queue, as that of a Go program.
		return unattended.Open
	case err != nil, queue.Unmarshal(data, &a) != nil:
		return unattended.NoServer
	case a.IsGatewayAway:
		return unattended.NoGateway
	}
	return unattended.Open
}

// hasRegistrar reports whether a registrar answers. The question does not matter, but no cache may answer it.
func (m *Manager) hasRegistrar(ctx context.Context) bool {
	_, err := m.node.Expects(ctx, runs.Service)
	return err == nil
}
