package history

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file settles the runs of a node on the notice that it has ended.

const (
	maxDeathNotices = 256 // How many such notices wait. Their nodes repeat further ones.
	// maxGone is how many notices are remembered. They also apply to runs that the store gets late: from a registrar that
	// was cut off, or by the repeat of a start whose key the node had claimed.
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
	// No run has the zero id, so the reply is empty and cheap.
	_, err := h.collector.RunsOf(ctx, node.UUID, journal.RunQuery{}, []identity.UUID{{}})
	return err == nil
}

// loseRunsOf marks the unfinished runs of a dead node as lost, and returns their number. At the end, it drops the
// cancels that were kept for the node's return. how follows the node's name in the reason of each run, such as "has
// died".
func (h *History) loseRunsOf(node identity.UUID, how string) (lost int, err error) {
	for {
		// Each pass ends or requeues some runs, so the next read returns the remaining ones.
		open, err := h.entries.OpenOn(h.lifetime, node, journal.MaxPage)
		if err != nil {
			return lost, err
		}
		if len(open) == 0 {
			h.dropCancels(node)
			return lost, nil
		}
		// The dispatcher comes first. What it leaves (errNoRetries) is marked here.
		n, err := h.loseAttempts(open, how)
		if errors.Is(err, errNoRetries) {
			n, err = h.lose(open, time.Now(), how)
		}
		lost += n
		if err != nil {
			return lost, err
		}
	}
}

var errNoRetries = errors.New("no run may be retried")

// loseAttempts reports the runs of the queue and of trees to the dispatcher as lost, because it retries them and knows
// their cancels. It returns how many the dispatcher ended or queued again. runs must belong to one node, and not be
// empty. The error is errNoRetries if the dispatcher took none, and none may be retried. how describes the node's end,
// such as "has died".
func (h *History) loseAttempts(runs []*store.Entry, how string) (lost int, err error) {
	node := runs[0].Record.Run.Node
	loss := queue.Loss{Node: node.UUID, How: how}
	mayRetry := false
	for _, e := range runs {
		r := &e.Record.Run
		mayRetry = mayRetry || r.MayRetry()
		if r.MayRetry() || r.Stored || r.Ancestors != "" {
			loss.Runs = append(loss.Runs, e.ID())
		}
	}
	if len(loss.Runs) == 0 {
		return 0, errNoRetries
	}
	a, err := (&queue.Client{Bus: h.cfg.Bus, Realm: h.cfg.Realm}).Ask(h.lifetime, &loss)
	// If the node is alive after all, fetching its runs again cancels the lost attempts.
	h.scheduleRefetch(node)
	if a.Count == 0 && !mayRetry {
		return 0, errNoRetries
	}
	return a.Count, err
}

// lose marks runs as lost, and returns how many really are: the node's own report of an end wins, so the runs are read
// back. An unchanged run is an error, because a caller that loops over open runs would never finish. ended is the time
// of their end, or zero if unknown. how follows the node's name in the reason, such as "has died".
func (h *History) lose(runs []*store.Entry, ended time.Time, how string) (lost int, err error) {
	// Decide nothing until all registrars are known to use the same database.
	if err := h.checkSameStore(); err != nil {
		return 0, err
	}
	verdicts := make([]*store.Entry, len(runs))
	cancels := make(map[identity.NodeID][]journal.KeptCancel)
	for i, e := range runs {
		verdicts[i] = e.Lose(ended, how)
		r := &verdicts[i].Record.Run
		if _, isRead := cancels[r.Node]; !isRead {
			if cancels[r.Node], err = h.keptCancels(h.lifetime, r.Node.UUID); err != nil {
				return 0, err
			}
		}
		queue.NameCancel(r, queue.CancelsOf(r, cancels[r.Node])...)
	}
	if err := h.entries.Write(h.lifetime, verdicts); err != nil {
		return 0, err
	}
	stored, err := h.readBack(runs)
	for i, e := range stored {
		// stored is in the order of runs, with nil for a run that the store no longer has.
		if e == nil {
			continue
		}
		switch {
		// The mark (verdict) was stored. If the node still has the run, fetching its runs again cancels it.
		case e.IsVerdict():
			lost++
			h.scheduleRefetch(e.Record.Run.Node)
		case e.Version() == runs[i].Version():
			return lost, fmt.Errorf("the store has not taken the end of run %v; try again", e.ID())
		}
	}
	return lost, err
}

// scheduleRefetch schedules a new fetch of a node's runs after one was marked as lost. If the node still has that run,
// the fetch cancels it.
func (h *History) scheduleRefetch(id identity.NodeID) {
	h.nodes.change(id, func(n *node) { n.areRunsFetched = false })
}
