package dispatch

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file keeps in touch with the nodes that have runs (W8, W10).

const (
	// AskEvery is how often a node is asked whether it still has a run that has begun.
	//
	// Limit (failures): Time for which a run stays `unknown` that its node no longer has: {}. It becomes `lost`.
	AskEvery = time.Minute
	// A node that has not been heard for quietAfter is asked each second. It is silent after maxUnanswered questions, also if
	// the registry has it: that evicts no node while very many are silent.
	quietAfter    = 5 * time.Second
	maxUnanswered = 15
	// registerWithin is how long after its message a node may be missing from the registry.
	registerWithin = 2 * time.Second
)

// A contact says when a node was last heard.
type contact struct {
	heardAt    time.Time
	unanswered int // Questions are counted, not seconds, because the dispatcher may have stood still.
}

// A contactTable has the nodes with runs, and those that have been heard since the last maintenance.
type contactTable map[identity.NodeID]contact

func (ct contactTable) hear(node identity.NodeID, now time.Time) { ct[node] = contact{heardAt: now} }

// checkAssigned does the periodic work for each run that a node has. It repeats cancels, and asks nodes about their runs.
func (s *queueState) checkAssigned() {
	inCanceledTrees := make(map[*cancelMarker][]identity.UUID)
	for id, a := range s.assigned.all() {
		if a.isLost() {
			if s.round.hasCome(a.freeGroupAt) {
				s.freePlace(a)
			}
			continue
		}
		if a.run.Stored && !a.isUnbegun() { // A run that keeps working shows that its node is healthy.
			s.health.Works(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, a.since)
		}
		s.assigned.ask(a)
		if a.cancel != nil {
			s.assigned.sendCancel(a)
		} else if m := s.markers.ofTreeWith(&a.run); m != nil {
			inCanceledTrees[m] = append(inCanceledTrees[m], id)
		}
	}
	for m, ids := range inCanceledTrees {
		s.stopLater(ids, &m.Cancel)
	}
}

// checkNodes tells the failure detector which nodes with runs are silent, and asks the quiet ones for a sign of life.
func (s *queueState) checkNodes() {
	busy := s.assigned.nodes()
	maps.DeleteFunc(s.contacts, func(node identity.NodeID, _ contact) bool { return !busy[node] })
	if len(busy) == 0 {
		s.detector.SetSilent(nil)
		return
	}
	isAlive, incomplete := s.cfg.Nodes()
	if incomplete != nil { // A registrar that has just started, or is cut off itself, only knows who is back.
		s.clearHeard()
		return
	}
	var silent []identity.UUID
	for node := range busy {
		if s.isSilent(node, isAlive) {
			silent = append(silent, node.UUID)
		}
	}
	s.detector.SetSilent(silent)
	for _, node := range silent {
		s.loseIfGone(node)
	}
}

// clearHeard ends the silence of the nodes that have just been heard.
func (s *queueState) clearHeard() {
	for node, c := range s.contacts {
		if s.round.now.Sub(c.heardAt) < registerWithin {
			s.detector.Hear(node.UUID)
		}
	}
}

// isSilent reports whether node is silent, and asks it if it is quiet. isAlive is what the registry says.
func (s *queueState) isSilent(node identity.NodeID, isAlive map[identity.NodeID]bool) bool {
	c := s.contacts[node]
	quietFor := s.round.now.Sub(c.heardAt)
	if quietFor >= quietAfter {
		s.round.noticeFor(node).AsksPosition = true
		c.unanswered++
		s.contacts[node] = c
	}
	alive, isRegistered := isAlive[node]
	isAbsent := !alive && (isRegistered || quietFor >= registerWithin)
	return isAbsent || c.unanswered > maxUnanswered
}

// loseIfGone ends the attempts that a late message has given to a node which is known to have ended.
func (s *queueState) loseIfGone(node identity.UUID) {
	if s.cfg.HowGone == nil {
		return
	}
	if how := s.cfg.HowGone(node); how != "" {
		s.loseNode(&queue.Loss{Node: node, How: how})
	}
}

// loseNode begins to end the attempts of a dead node as lost, which may queue retries.
func (s *queueState) loseNode(l *queue.Loss) {
	if change := s.bulk.find(*l); change != nil {
		change.ids = s.assigned.on(l.Node)
		return
	}
	s.bulk.start(&bulkChange{ids: s.assigned.on(l.Node), key: *l, isInOrder: true, apply: func(e *store.Entry) bool {
		if !e.IsOpen() || e.Record.Run.Node.UUID != l.Node {
			return false
		}
		s.loseAttempt(e.Lose(s.round.now, l.How))
		return true
	}})
}

// loseAttempt stores a verdict. If the node is alive after all, it must say again which runs it has, and so gets a cancel (W7).
func (s *queueState) loseAttempt(verdict *store.Entry) {
	s.witnesses.forget(verdict.Record.Run.Node)
	s.endAttempt(verdict)
}
