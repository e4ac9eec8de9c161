package manager

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/unattended"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// accessProbes finds out whether clients can reach the cluster, so that a run is not canceled as unattended during an
// outage. All runs of a node share the probes. It is safe for concurrent use.
type accessProbes struct {
	node       *cluster.Node
	dispatcher *queue.Client
	stopped    context.Context // Ends all probes.

	mu        sync.Mutex // Guards byGateway.
	byGateway map[string]accessProbe
}

type accessProbe struct {
	sent   time.Time
	answer func() unattended.Access
}

// ask returns whether a client could now connect to its run through that gateway, and if not, what is down. Calls at
// about the same time share one request.
func (p *accessProbes) ask(gateway string) unattended.Access {
	p.mu.Lock()
	if p.byGateway == nil {
		p.byGateway = make(map[string]accessProbe)
	}
	// Runs ask once in accessEvery. A probe expires after half of that, so no run gets the same answer twice.
	maps.DeleteFunc(p.byGateway, func(_ string, old accessProbe) bool { return time.Since(old.sent) > accessEvery/2 })
	latest, ok := p.byGateway[gateway]
	if !ok {
		latest = accessProbe{time.Now(), sync.OnceValue(func() unattended.Access { return p.send(gateway) })}
		p.byGateway[gateway] = latest
	}
	p.mu.Unlock()
	// The first caller sends the request, outside the lock, and the others wait for its answer.
	return latest.answer()
}

// send asks the dispatcher whether a client could now connect to its run through that gateway; Open means yes. It asks
// to wait for a run that does not exist. A ping would not do, because it succeeds even if the store is down, whereas
// refusing this request takes the store. The refusal also says whether the gateway is up.
func (p *accessProbes) send(gateway string) unattended.Access {
	ctx, stop := lag.WithTimeout(p.stopped, queue.AnswerTimeout)
	defer stop()
	q := p.dispatcher
	request := &queue.Await{Gateway: gateway}
	data, err := q.Bus.Request(ctx, queue.Subject(q.Realm, q.Node), queue.EncodeRequest(request, time.Now()))
	var a queue.Answer
	switch {
	// A registrar answers, but no dispatcher listens. The cluster has no queue, as with a registrar embedded in a Go
	// program, so this is no outage.
	case errors.Is(err, cluster.ErrUnreachable) && hasRegistrar(ctx, p.node):
		return unattended.Open
	case err != nil, queue.Unmarshal(data, &a) != nil:
		return unattended.NoServer
	case a.IsGatewayAway:
		return unattended.NoGateway
	}
	return unattended.Open
}

// hasRegistrar reports whether a registrar answers. The question does not matter, but no cache may answer it.
func hasRegistrar(ctx context.Context, n *cluster.Node) bool {
	_, err := n.Internal(door.Key{}).Expects(ctx, runs.Service)
	return err == nil
}
