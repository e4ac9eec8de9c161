package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Limits and intervals of declaring runs lost.
const (
	// maxSilence is how long the runs of a silent node stay unknown. No queued run waits longer than that.
	// Limit (failures): Time for which the runs of a silent node stay `unknown`: {}. They become `lost`.
	maxSilence = 7 * 24 * time.Hour
	// evictedAfter is when a silent node counts as evicted. The registry evicts none while very many are silent.
	evictedAfter = 15 * time.Second
	// awaitAll is how long after a death all registrars must reach the store. From then on, a majority suffices.
	awaitAll = time.Minute
	// watchPause is the shortest time between two looks at new nodes, of which thousands may start at once.
	watchPause   = 100 * time.Millisecond
	maxForgotten = 4096 // How many runs that their nodes lack are looked into.
)

// A Witness finds out whether the processes of nodes have ended.
type Witness interface {
	// Watch is called often with all nodes that may be asked about later, and the addresses in the ring that
	// they have named, or "".
	Watch(nodes map[identity.UUID]string)
	// HasEnded reports whether there is proof that the process of a silent node has ended.
	HasEnded(ctx context.Context, node identity.UUID) bool
}

// A death says why a node counts as dead.
type death struct {
	how      string    // It follows the name of the node in a sentence.
	awaitAll time.Time // Until then, all registrars must reach the store.
}

// A deathTable has the nodes that do not answer, while they have open runs or kept cancels.
type deathTable struct {
	wake  chan struct{}      // Signals that a node has named its address.
	noted chan identity.UUID // Runs whose nodes no longer have them. If it is full, the next list notes them again.
	// watched is what the witness was last told. Only watchDeaths uses it.
	watched map[identity.UUID]string

	mu          sync.Mutex // Guards what follows. It is held for a whole round.
	silentSince map[identity.UUID]time.Time
	dead        map[identity.UUID]death
	forgotten   map[identity.UUID]time.Time // When the runs from noted were first noted.
}

// watchDeaths declares the runs of dead nodes lost, until the history closes.
func (h *History) watchDeaths() {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-h.deaths.wake:
			_, _ = h.watch(h.census())        // The next round finds a failure, too.
			_ = sleep.For(h.done, watchPause) // The next round ends if the history closes.
		case <-ticker.C:
			h.checkDeaths()
		case <-h.done.Done():
			return
		}
	}
}

// checkDeaths is one round of watchDeaths.
func (h *History) checkDeaths() {
	h.deaths.mu.Lock()
	defer h.deaths.mu.Unlock()
	c := h.census()
	busy, err := h.watch(c)
	if err != nil { // The next round tries again. This registrar may be the one that is cut off.
		clear(h.deaths.silentSince)
		h.outage.prolong(backWait)
		return
	}
	h.findDeaths(c, busy)
	if h.outage.lasts() {
		return
	}
	for node, d := range h.deaths.dead {
		_, _ = h.loseRunsOf(node, d) // After an error, the next round tries again.
	}
	h.settleForgotten(c)
}

// watch tells the witness which nodes matter. It returns those that have open runs or kept cancels.
func (h *History) watch(c census) (busy map[identity.UUID]bool, err error) {
	watched := make(map[identity.UUID]string)
	if busy, err = h.readBusy(); err != nil {
		// The witness must not forget a dead node while the store cannot be read, also not one from before a restart.
		if h.deaths.watched == nil {
			return nil, err
		}
		maps.Copy(watched, h.deaths.watched)
	}
	for id := range busy {
		watched[id] = ""
	}
	for id, n := range c.nodes {
		if n.keeps {
			watched[id.UUID] = n.ringAddr
		}
	}
	h.deaths.watched = watched
	if h.cfg.Witness != nil {
		h.cfg.Witness.Watch(maps.Clone(watched))
	}
	return busy, err
}

// readBusy reads the result of watch from the store.
func (h *History) readBusy() (map[identity.UUID]bool, error) {
	busy, err := h.entries.BusyNodes(h.done)
	if err != nil {
		return nil, err
	}
	hasCancels, err := h.entries.NodesWithCancels(h.done)
	maps.Copy(busy, hasCancels)
	return busy, err
}

// findDeaths brings h.deaths up to date, and leaves only the silent nodes in busy. The lock of h.deaths is held.
func (h *History) findDeaths(c census, busy map[identity.UUID]bool) {
	t, listed := &h.deaths, make(map[identity.UUID]bool)
	for id, n := range c.nodes {
		listed[id.UUID] = true
		if !n.isSilent {
			delete(busy, id.UUID)
		}
	}
	maps.DeleteFunc(t.dead, func(id identity.UUID, _ death) bool { return !busy[id] })
	// A registrar that has just started, or is cut off itself, does not know who is silent.
	if c.doubt != "" {
		clear(busy)
	}
	maps.DeleteFunc(t.silentSince, func(id identity.UUID, _ time.Time) bool { return !busy[id] })
	var suspects []identity.UUID
	for id := range busy {
		if t.silentSince[id].IsZero() {
			t.silentSince[id] = time.Now()
		}
		switch silence := time.Since(t.silentSince[id]); {
		case t.dead[id] != death{}:
		case silence >= maxSilence:
			t.dead[id] = death{how: "has been silent for 7 days"}
		case h.cfg.Witness != nil && (!listed[id] || silence >= evictedAfter):
			suspects = append(suspects, id)
		}
	}
	var mu sync.Mutex // Guards t.dead meanwhile.
	each(suspects, func(id identity.UUID) {
		if h.cfg.Witness.HasEnded(h.done, id) {
			mu.Lock()
			defer mu.Unlock()
			t.dead[id] = death{"has died", time.Now().Add(awaitAll)}
		}
	})
}

// loseRunsOf declares the open runs of a dead node lost, and returns their number.
func (h *History) loseRunsOf(node identity.UUID, d death) (lost int, err error) {
	for {
		open, err := h.entries.OpenOn(h.done, node, journal.MaxPage)
		if err != nil {
			return lost, err
		}
		n, err := h.declareLost(open, d.awaitAll, func(r *journal.Run) {
			r.Reason = fmt.Sprintf("its node %v %s", r.Node, d.how)
			switch {
			case r.State != journal.RunQueued:
			case r.To == identity.NodeID{}:
				r.Reason = "never begun: " + r.Reason
				r.NeverBegun = true
			default:
				r.Reason += "; the run may have begun"
			}
		})
		lost += n
		if err != nil {
			return lost, err
		}
		if n == 0 {
			h.releaseCancels(node, func([]journal.KeptCancel) bool { return true })
			return lost, nil
		}
	}
}

// settleForgotten declares runs lost whose nodes have lacked them for a minute. The reports of their ends were dropped,
// or are missing from a backup. The lock of h.deaths is held.
func (h *History) settleForgotten(c census) {
	t := &h.deaths
	for len(t.noted) > 0 {
		if id := <-t.noted; t.forgotten[id].IsZero() && len(t.forgotten) < maxForgotten {
			t.forgotten[id] = time.Now()
		}
	}
	var due []*store.Entry
	for id, since := range t.forgotten {
		if time.Since(since) < awaitAll || len(due) == journal.MaxPage {
			continue
		}
		delete(t.forgotten, id)
		e, err := h.get(id, false) // After an error, the next list notes it again.
		if err == nil && e != nil && e.IsOpen() && !e.IsUnbegun() {
			due = append(due, e)
		}
	}
	s := h.newSearch(journal.RunQuery{}, c)
	s.Entries = due
	s.refresh()
	due = slices.DeleteFunc(due, func(e *store.Entry) bool { return !s.isDenied(e) })
	_, _ = h.declareLost(due, time.Time{}, func(r *journal.Run) { // After an error, the next list notes them again.
		r.Reason, r.Ended = fmt.Sprintf("its node %v no longer has it, and has not said how it ended", r.Node), time.Time{}
	})
}

// declareLost declares runs lost, except those of which the store has a later report, and returns their number. Before
// awaitAll, all registrars must reach the store.
//
// explain gives each run its reason. It removes the time of the end if the run may well have succeeded: commands then do
// not run its job again by themselves.
func (h *History) declareLost(runs []*store.Entry, awaitAll time.Time, explain func(*journal.Run)) (int, error) {
	if len(runs) == 0 {
		return 0, nil
	}
	if err := h.uncompared(); err != nil {
		return 0, err
	}
	err := h.entries.Unsettled()
	if err != nil && (time.Now().Before(awaitAll) || !errors.Is(err, replica.ErrMemberAway)) {
		return 0, err
	}
	stored, err := h.heads(runs)
	if err != nil {
		return 0, err
	}
	var lost []*store.Entry
	compared := make(map[identity.UUID]uint32)
	for i, e := range runs {
		if now := stored[i]; now != nil && now.Version() == e.Version() {
			r := e.Record.Run
			r.Ended = time.Now().UTC().Truncate(time.Millisecond)
			explain(&r)
			r.State, r.To = journal.RunLost, identity.NodeID{}
			if e.Restored {
				r.Reason, r.Ended = fmt.Sprintf("its node %v no longer has it%s", r.Node, afterBackup), time.Time{}
				r.NeverBegun = false
			}
			lost, compared[e.ID()] = append(lost, partial(r, store.Declared)), e.Version()
		}
	}
	lost, err = h.entries.Declare(h.done, lost, compared)
	for _, e := range lost { // If its node answers again, copyRuns cancels the run.
		h.nodes.change(e.Record.Run.Node, func(n *node) { n.isCopied = false })
	}
	return len(lost), err
}
