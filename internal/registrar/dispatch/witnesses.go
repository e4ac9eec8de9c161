package dispatch

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

const (
	// Limit (failures): Pause of the queue after all registrars have restarted with open runs: {}, and up to
	// {answerWithin} more for a node that does not answer. A node that is back later shows a rollback only then.
	reconnectWithin = 3 * time.Second
	answerWithin    = 2 * time.Second
	// askFor is how long a node is asked for its position.
	askFor = 10 * time.Second
)

// A witnessTable asks each node which position of the store it has seen. After a start of the registrars, it keeps
// runs from being assigned until the nodes have answered, because the first to ask for work may have seen nothing.
// The answer to a node has its session, by which it says again which runs it has (W9).
type witnessTable struct {
	cfg   *Config
	round *round

	nodes    map[identity.NodeID]witness
	polledAt time.Time
	visits   int64     // The last [queue.Session].Visit. It begins with the time, so that terms differ.
	rollback int64     // That of each [queue.Session].
	deadline time.Time // The latest end of the wait for answers. It is zero if runs may be assigned.
}

// A witness is a node that has runs, or may have.
type witness struct {
	askedAt time.Time // The first time.
	visit   int64     // Zero until it has answered.
}

func newWitnessTable(cfg *Config, rd *round) *witnessTable {
	return &witnessTable{cfg: cfg, round: rd, visits: rd.now.UnixNano(), nodes: make(map[identity.NodeID]witness)}
}

// await begins the wait for answers. It reads the clock, because the round's time is from before the queue was loaded.
func (wt *witnessTable) await() {
	wt.deadline = time.Now().Add(wt.timeToReconnect() + answerWithin)
}

// timeToReconnect returns how much longer nodes may need to find this registrar after its start.
func (wt *witnessTable) timeToReconnect() time.Duration {
	return max(0, reconnectWithin-time.Since(wt.cfg.started))
}

// isWaiting reports whether no run may be assigned yet.
func (wt *witnessTable) isWaiting() bool { return !wt.deadline.IsZero() }

// sessionOf notes that node has shown a position which the store has, and returns its session.
func (wt *witnessTable) sessionOf(node identity.NodeID) queue.Session {
	if wt.nodes[node].visit == 0 {
		wt.visits++
		wt.nodes[node] = witness{visit: wt.visits}
	}
	return queue.Session{Visit: wt.nodes[node].visit, Rollback: wt.rollback}
}

// forget ends the session of node.
func (wt *witnessTable) forget(node identity.NodeID) { delete(wt.nodes, node) }

// poll asks the nodes that have not answered, and ends the wait if none is left. A node that was away is asked anew.
func (wt *witnessTable) poll() {
	now := wt.round.now
	if !wt.isWaiting() && now.Sub(wt.polledAt) < maintainEvery {
		return
	}
	wt.polledAt = now
	present := wt.presentNodes()
	maps.DeleteFunc(wt.nodes, func(node identity.NodeID, _ witness) bool {
		_, isPresent := present[node]
		return !isPresent
	})
	expectsMore := wt.timeToReconnect() > 0
	for node, takesRuns := range present {
		w, isKnown := wt.nodes[node]
		if w.visit != 0 {
			continue
		}
		if !isKnown {
			w.askedAt = now
			wt.nodes[node] = w
		}
		if now.Sub(w.askedAt) < askFor {
			wt.round.noticeFor(node).AsksPosition = true
			expectsMore = expectsMore || takesRuns
		}
	}
	if !expectsMore || wt.round.hasCome(wt.deadline) {
		wt.deadline = time.Time{}
	}
}

// presentNodes returns whether each live node takes runs. During the wait, a node counts if that is not known yet.
func (wt *witnessTable) presentNodes() map[identity.NodeID]bool {
	if !wt.isWaiting() {
		return wt.cfg.Takers()
	}
	isAlive, _ := wt.cfg.Nodes() // Missing nodes get reconnectWithin.
	present := make(map[identity.NodeID]bool)
	maps.Copy(present, isAlive)
	maps.Copy(present, wt.cfg.Takers())
	return present
}
