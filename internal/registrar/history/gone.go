package history

import (
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file checks the notice that a node has ended, and passes it on to the dispatcher.

const (
	maxDeathNotices = 256 // How many such notices wait. Their nodes repeat further ones.
	// maxGone is how many notices are remembered. They also apply to the runs that a late message gives to such a node.
	maxGone = 4096
)

// A goneTable has the nodes that have lately been reported as gone.
type goneTable struct {
	mu    sync.Mutex               // Guards what follows.
	all   map[identity.UUID]string // How each has ended. It follows the name of the node in a sentence.
	order []identity.UUID          // The oldest first, which a new one displaces.
}

// add records how a node ended. A full table drops its oldest node.
func (t *goneTable) add(node identity.UUID, how string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.order) == maxGone {
		delete(t.all, t.order[0])
		t.order = t.order[1:]
	}
	t.all[node] = how
	t.order = append(t.order, node)
}

// remove takes back the notice about a node that has answered since.
func (t *goneTable) remove(node identity.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, node)
}

// how returns how a node has ended, or "".
func (t *goneTable) how(node identity.UUID) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[node]
}

// takeGone handles the notice that a node ended, in the background: it marks the node's open runs as lost, and answers
// with their number. A node is believed about itself. The sender, g.By, may also be a successor that found the node's
// files in its state directory. Its notice is refused while the node still answers, because the two may wrongly share
// that directory. Without an answer, the sender repeats the notice.
func (h *History) takeGone(g queue.Gone, answer func(queue.Answer)) {
	// A worker runs the function. If the backlog is full, the notice is dropped.
	chans.TrySend(h.deathNotices, func() {
		how := "has died"
		// A notice that was accepted before, but answered too late, needs no second check.
		isRepeat := h.gone.how(g.Node.UUID) != ""
		switch {
		case g.Node.UUID == identity.UUID{} || g.By.UUID == identity.UUID{}:
			answer(queue.Answer{Refusal: queue.Invalid, Why: "the word that a node has ended needs that node and its sender"})
			return
		case g.By == g.Node:
			how = "has stopped"
		// This registrar does not know all nodes yet, so the node may be alive and merely not connected.
		case !isRepeat && h.snapshotOf(everyNode).incomplete != nil:
			return
		case !isRepeat && h.answers(g.Node):
			answer(queue.Answer{Refusal: queue.StillAnswers, Why: fmt.Sprintf("node %v still answers, so %v cannot speak for it; give each node its own state directory", g.Node, g.By)})
			return
		}
		// The notice is remembered for runs that reach the store later.
		h.gone.add(g.Node.UUID, how)
		if lost, err := h.loseRunsOf(g.Node.UUID, how); err == nil { // Otherwise the sender repeats it.
			answer(queue.Answer{Count: lost})
		}
	})
}

// answers pings a node, and reports whether it replies in time.
func (h *History) answers(node identity.NodeID) bool {
	ctx, stop := h.withAnswerTimeout(h.lifetime, node, longWait)
	defer stop()
	_, err := h.collector.RunsOf(ctx, node.UUID, journal.RunQuery{}, noRuns)
	return err == nil
}

// loseRunsOf has the dispatcher end the attempts of a dead node as lost, and returns their number. how follows the
// node's name in the reason of each run, such as "has died".
func (h *History) loseRunsOf(node identity.UUID, how string) (lost int, err error) {
	return (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).ReportLoss(h.lifetime, queue.Loss{Node: node, How: how})
}

// handleDeathNotices handles one notice after the other, until the history closes.
func (h *History) handleDeathNotices() {
	for {
		select {
		case handle := <-h.deathNotices:
			handle()
		case <-h.lifetime.Done():
			return
		}
	}
}
