package dispatch

import (
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/unattended"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// An attendance is what the dispatcher knows about the client of a waiting run that needs a reader.
type attendance struct {
	clock       unattended.Clock
	counted     time.Time // The clock has got the time up to here.
	gateway     string
	hasVanished bool
}

// expectReader starts the clock of the waiting run e, if that needs a reader.
func (s *queueState) expectReader(e *store.Entry) {
	if w := e.Waiting; w.Unattended > 0 {
		s.readers.due[e.ID()] = &attendance{clock: unattended.Start(w.Unattended, false), counted: s.round.now, gateway: w.Gateway}
	}
}

// excuseReaders gives readers time to come back at the start of a term. Their gateways may have failed with the last
// dispatcher.
func (s *queueState) excuseReaders() {
	for _, a := range s.readers.due {
		a.clock = unattended.Start(a.clock.Left(), a.gateway != "")
		a.clock.Pass(0, unattended.NoServer)
	}
}

// attend starts the clock of e anew, for the reader that has sent w and is answered at until.
func (s *queueState) attend(e *store.Entry, w *queue.Await, until time.Time) {
	isCut := w.Gateway != "" && w.Left == 0 // That holds if this is the last request.
	s.readers.due[e.ID()] = &attendance{
		clock: unattended.Start(e.Waiting.Unattended, isCut), counted: until.Add(choresEvery),
		gateway: w.Gateway, hasVanished: w.Left == queue.Vanished,
	}
}

// withReaderTime returns e.Waiting for the node that gets e. Its Unattended includes what an outage has added, because
// the run may begin before its client is back.
func (s *queueState) withReaderTime(e *store.Entry) queue.Waiting {
	w := *e.Waiting
	if a := s.readers.due[e.ID()]; a != nil {
		w.Unattended = max(w.Unattended, a.clock.Left())
	}
	return w
}

// liveNames has the names of nodes, each with whether a node of that name is alive.
type liveNames struct {
	isAlive map[string]bool
	alive   int
}

func (s *queueState) liveNames() liveNames {
	names := liveNames{isAlive: make(map[string]bool)}
	nodes, _ := s.cfg.Nodes() // A gateway that is not known yet counts as away.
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

// access returns whether the client could attach. If all other nodes have vanished with it, its gateway is cut off.
func (a *attendance) access(names func() liveNames) unattended.Access {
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

// cancelUnattended cancels the runs that have been without a reader for too long.
func (s *queueState) cancelUnattended() {
	var ids []identity.UUID
	names := sync.OnceValue(s.liveNames)
	for id, a := range s.readers.due {
		if !s.round.now.After(a.counted) {
			continue
		}
		a.clock.Pass(s.round.now.Sub(a.counted), a.access(names))
		a.counted = s.round.now
		if a.clock.Left() == 0 {
			ids = append(ids, id)
			delete(s.readers.due, id)
		}
	}
	if len(ids) == 0 {
		return
	}
	by := identity.ActorID{Name: s.cfg.Name, UUID: identity.New()}
	s.sweeps = append(s.sweeps, &sweep{ids: ids, apply: func(e *store.Entry) bool {
		if _, hasReader := s.readers.due[e.ID()]; isQueued(e) && !hasReader {
			s.end(e, ending{state: journal.RunCanceled, canceller: by, reason: fmt.Sprintf("nobody was attached for %v", e.Waiting.Unattended)})
		}
		return true
	}})
}
