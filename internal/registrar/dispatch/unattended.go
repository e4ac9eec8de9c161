package dispatch

import (
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/unattended"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A readerTimeout is what the dispatcher knows about the client of a waiting run that needs a reader.
type readerTimeout struct {
	clock        unattended.Clock
	countedUntil time.Time // The clock has got the time up to here.
	gateway      string
	hasVanished  bool
}

// expect starts the timeout after which the waiting run e is canceled if no client attaches. It does nothing for a run
// that may wait unattended.
func (rt *readerTable) expect(e *store.Entry) {
	if w := e.Waiting; w.Unattended > 0 {
		// No client has lost a connection yet, so the clock gets no extra time for that (false).
		rt.due[e.ID()] = &readerTimeout{clock: unattended.Start(w.Unattended, false), countedUntil: rt.round.now, gateway: w.Gateway}
	}
}

// grantGrace extends the timeouts after which runs without an attached client are canceled. A new leader calls it,
// because the gateways, the nodes through which clients connect, may have failed along with the previous leader.
func (rt *readerTable) grantGrace() {
	for _, a := range rt.due {
		// A client behind a gateway also needs time to notice that its connection is cut.
		a.clock = unattended.Start(a.clock.Left(), a.gateway != "")
		// Telling the clock that the cluster was unreachable, even for no time, gives the client a minimum time to
		// reconnect.
		a.clock.Pass(0, unattended.NoServer)
	}
}

// attend restarts the timeout after which e is canceled for lack of a client, because a client polled with w. The poll
// is answered by until, and the timeout starts a moment later, which leaves time for the next poll. If the polls stop
// without the gateway, the node through which the client connects, reporting that the client left, the connection
// counts as cut, and the client gets time to reconnect.
func (rt *readerTable) attend(e *store.Entry, w *queue.Await, until time.Time) {
	// Left is zero while the client is still there, and Vanished if its machine stopped answering. The timeout runs
	// only if no further poll replaces it, so it can assume a cut. A client without a gateway is a node itself.
	isCut := w.Gateway != "" && w.Left == 0
	rt.due[e.ID()] = &readerTimeout{
		clock: unattended.Start(e.Waiting.Unattended, isCut), countedUntil: until.Add(maintainEvery),
		gateway: w.Gateway, hasVanished: w.Left == queue.Vanished,
	}
}

// withReaderTime returns a copy of e.Waiting for the node that gets the run e. Unattended, the time that the run may go
// without an attached client, includes any extra time granted because the client could not reach the cluster, because
// the run may begin before its client is back. A run that needs no client has no entry in rt.due.
func (rt *readerTable) withReaderTime(e *store.Entry) queue.Waiting {
	w := *e.Waiting
	if a := rt.due[e.ID()]; a != nil {
		w.Unattended = max(w.Unattended, a.clock.Left())
	}
	return w
}

// liveNames has the names of nodes, each with whether a node of that name is alive.
type liveNames struct {
	isAlive map[string]bool
	alive   int
}

// liveNames returns which node names are alive, and how many. A restarted node appears several times under one name,
// and one live instance is enough.
func (rt *readerTable) liveNames() liveNames {
	names := liveNames{isAlive: make(map[string]bool)}
	// The error only says that nodes may be missing. These count as down, which is safe: clients that connect through
	// them only get more time before their runs are canceled.
	nodes, _ := rt.cfg.Nodes()
	for node, isAlive := range nodes {
		if names.isAlive[node.Name] {
			continue
		}
		names.isAlive[node.Name] = isAlive
		if isAlive {
			names.alive++
		}
	}
	return names
}

// access reports whether the run's client can currently reach the cluster, so that its run is not canceled for an
// absence that is not its fault. A gateway is the node through which a client connects. A client without one is a node
// itself, and always has access. Otherwise the gateway must be alive. If the gateway said that the client's machine
// stopped answering, and only one of several nodes is left, the gateway is presumably cut off from the network.
func (a *readerTimeout) access(names func() liveNames) unattended.Access {
	if a.gateway == "" {
		return unattended.Open
	}
	n := names()
	isCutOff := a.hasVanished && n.alive == 1 && len(n.isAlive) > 1
	if isCutOff || !n.isAlive[a.gateway] {
		return unattended.NoGateway
	}
	return unattended.Open
}

// forget stops the clock of a run that no longer waits.
func (rt *readerTable) forget(run identity.UUID) { delete(rt.due, run) }

// hasTimeLeft reports whether a run that needs a reader has one, or may still get one.
func (rt *readerTable) hasTimeLeft(run identity.UUID) bool { return rt.due[run] != nil }

// memory returns roughly how many bytes the clocks take.
func (rt *readerTable) memory() int { return timerCost * len(rt.due) }

// takeUnattended advances the timeouts of the runs that need an attached client, and removes and returns the runs whose
// time is up. When a client asks about its run, countedUntil moves into the future, and the run is skipped until then.
func (rt *readerTable) takeUnattended() (ids []identity.UUID) {
	names := sync.OnceValue(rt.liveNames)
	for id, a := range rt.due {
		if !rt.round.now.After(a.countedUntil) {
			continue
		}
		// While the node through which the client connects is down, the client gets more time.
		a.clock.Pass(rt.round.now.Sub(a.countedUntil), a.access(names))
		a.countedUntil = rt.round.now
		if a.clock.Left() == 0 {
			ids = append(ids, id)
			delete(rt.due, id)
		}
	}
	return ids
}

// cancelUnattended cancels the waiting runs that had no attached client for too long. That may take several commits, so
// it spares a run that starts, or whose client comes back, in the meantime.
func (s *queueState) cancelUnattended() {
	ids := s.readers.takeUnattended()
	if len(ids) == 0 {
		return
	}
	// This registrar is named as the canceller.
	c := &queue.Cancel{By: identity.ActorID{Name: s.cfg.Name, UUID: identity.New()}}
	s.bulk.start(&bulkChange{ids: ids, apply: func(e *store.Entry) bool {
		if isQueued(e) && !s.readers.hasTimeLeft(e.ID()) {
			c.Reason = fmt.Sprintf("nobody was attached for %v", e.Waiting.Unattended)
			s.end(e, canceledBy(c))
		}
		// The result only feeds a count, which nobody reads here.
		return true
	}})
}
