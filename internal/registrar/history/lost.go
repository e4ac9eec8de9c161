package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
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
	// awaitAll is how long after a death all registrars must be consulted. From then on, a majority suffices.
	awaitAll = time.Minute
	// watchPause is the shortest time between two looks at new nodes, of which thousands may start at once.
	watchPause = 100 * time.Millisecond
	maxOffers  = 4096 // How many runs that may have moved are looked into.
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
	awaitAll time.Time // Until then, all registrars must be consulted.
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
	offers      map[identity.UUID]uint32    // The versions of the runs that the last round has found in an offer.
	forgotten   map[identity.UUID]time.Time // When the runs from noted were first noted.
}

// watchDeaths declares the runs of dead nodes lost, until the history closes.
func (h *History) watchDeaths() {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	for {
		select {
		case <-h.deaths.wake:
			_, _, _ = h.watch(h.census())     // The next round finds a failure, too.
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
	busy, offered, err := h.watch(c)
	if err != nil { // The next round tries again.
		return
	}
	h.findDeaths(c, busy)
	for node, d := range h.deaths.dead {
		_, _ = h.loseRunsOf(node, d) // After an error, the next round tries again.
	}
	h.settleOffers(c, offered)
	h.settleForgotten(c)
}

// watch tells the witness which nodes matter. It returns those that may have open runs, or have kept cancels, and
// the runs that may have moved.
func (h *History) watch(c census) (busy map[identity.UUID]bool, offered []*store.Entry, err error) {
	watched := make(map[identity.UUID]string)
	if busy, offered, err = h.readBusy(); err != nil {
		// The witness must not forget a dead node while the store cannot be read, also not one from before a restart.
		if h.deaths.watched == nil {
			return nil, nil, err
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
	return busy, offered, err
}

// readBusy reads the results of watch from the store.
func (h *History) readBusy() (busy map[identity.UUID]bool, offered []*store.Entry, err error) {
	if offered, err = h.entries.Offered(h.done, maxOffers); err != nil {
		return nil, nil, err
	}
	if busy, err = h.entries.BusyNodes(h.done); err != nil {
		return nil, nil, err
	}
	hasCancels, err := h.entries.NodesWithCancels(h.done)
	maps.Copy(busy, hasCancels)
	for _, e := range offered {
		busy[e.Record.Run.To.UUID] = true
	}
	return busy, offered, err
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
	if group := h.peers.state(); c.doubt != "" || 2*(len(group.others)+1) <= group.voters {
		clear(busy)
	}
	maps.DeleteFunc(t.silentSince, func(id identity.UUID, _ time.Time) bool { return !busy[id] })
	var suspects []identity.NodeID
	for id := range busy {
		if t.silentSince[id].IsZero() {
			t.silentSince[id] = time.Now()
		}
		switch silence := time.Since(t.silentSince[id]); {
		case t.dead[id] != death{}:
		case silence >= maxSilence:
			t.dead[id] = death{how: "has been silent for 7 days"}
		case h.cfg.Witness != nil && (!listed[id] || silence >= evictedAfter):
			suspects = append(suspects, identity.NodeID{UUID: id})
		}
	}
	var mu sync.Mutex // Guards t.dead meanwhile.
	each(suspects, func(id identity.NodeID) {
		if h.cfg.Witness.HasEnded(h.done, id.UUID) {
			mu.Lock()
			defer mu.Unlock()
			t.dead[id.UUID] = death{"has died", time.Now().Add(awaitAll)}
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

// settleOffers declares runs lost that were offered to another node, if neither of the two has them. The lock of
// h.deaths is held.
func (h *History) settleOffers(c census, offered []*store.Entry) {
	last := h.deaths.offers
	h.deaths.offers = make(map[identity.UUID]uint32)
	var stuck []*store.Entry // Nearly all offers are settled within a moment.
	for _, e := range offered {
		h.deaths.offers[e.ID()] = e.Version()
		if last[e.ID()] == e.Version() {
			stuck = append(stuck, e)
		}
	}
	// The sender comes first. Once it lacks a run, it no longer sends it.
	stuck = h.missingAt(c, stuck, func(r *journal.Run) identity.NodeID { return r.Node })
	stuck = h.missingAt(c, stuck, func(r *journal.Run) identity.NodeID { return r.To })
	var until time.Time
	for _, e := range stuck {
		if d := h.deaths.dead[e.Record.Run.To.UUID]; d.awaitAll.After(until) {
			until = d.awaitAll
		}
	}
	for some := range slices.Chunk(stuck, journal.MaxPage) {
		// After an error, the next round tries again.
		_, _ = h.declareLost(some, until, func(r *journal.Run) {
			r.Reason = fmt.Sprintf("it was handed to node %v, which does not have it", r.To)
			if d, isDead := h.deaths.dead[r.To.UUID]; isDead {
				r.Reason = fmt.Sprintf("it was handed to node %v, which %s; the run may have begun", r.To, d.how)
			}
		})
	}
}

// noteForgotten is called for an open run that its node no longer has.
func (h *History) noteForgotten(run identity.UUID) {
	select {
	case h.deaths.noted <- run:
	default:
	}
}

// settleForgotten declares runs lost whose nodes have lacked them for a minute. The reports of their ends were dropped,
// or are missing from a backup. The lock of h.deaths is held.
func (h *History) settleForgotten(c census) {
	t := &h.deaths
	for len(t.noted) > 0 {
		if id := <-t.noted; t.forgotten[id].IsZero() && len(t.forgotten) < maxOffers {
			t.forgotten[id] = time.Now()
		}
	}
	var due []*store.Entry
	for id, since := range t.forgotten {
		if time.Since(since) < awaitAll || len(due) == journal.MaxPage {
			continue
		}
		delete(t.forgotten, id)
		// A node of an earlier release may have handed the run to another one without saying so.
		e, _ := h.get(id, false) // After an error, the next list notes it again.
		if e != nil && e.IsOpen() && e.Record.Run.To == (identity.NodeID{}) && c.nodes[e.Record.Run.Node].confirms {
			due = append(due, e)
		}
	}
	due = h.missingAt(c, due, func(r *journal.Run) identity.NodeID { return r.Node })
	_, _ = h.declareLost(due, time.Time{}, func(r *journal.Run) { // After an error, the next list notes them again.
		r.Reason, r.Ended = fmt.Sprintf("its node %v no longer has it, and has not said how it ended", r.Node), time.Time{}
	})
}

// missingAt returns the runs that the node which nodeOf names does not have: it is dead, or says so. The lock of h.deaths
// is held.
func (h *History) missingAt(c census, runs []*store.Entry, nodeOf func(*journal.Run) identity.NodeID) (missing []*store.Entry) {
	byNode := make(map[identity.NodeID][]*store.Entry)
	for _, e := range runs {
		node := nodeOf(&e.Record.Run)
		if _, isDead := h.deaths.dead[node.UUID]; isDead {
			missing = append(missing, e)
		} else if n, isAlive := c.nodes[node]; isAlive && !n.isSilent && len(byNode[node]) < journal.MaxPage {
			byNode[node] = append(byNode[node], e)
		}
	}
	var mu sync.Mutex // Guards missing.
	each(slices.Collect(maps.Keys(byNode)), func(node identity.NodeID) {
		var ids []identity.UUID
		for _, e := range byNode[node] {
			ids = append(ids, e.ID())
		}
		page, ok := h.ask(node, journal.RunQuery{Limit: journal.MaxPage}, ids, watchEvery)
		mu.Lock()
		defer mu.Unlock()
		for _, e := range byNode[node] {
			if ok && !page.More && !slices.ContainsFunc(page.Runs, func(r journal.Run) bool { return r.ID == e.ID() }) {
				missing = append(missing, e)
			}
		}
	})
	return missing
}

// declareLost declares runs lost, except those of which a registrar has a later report, and returns their number. Before
// awaitAll it needs the answers of all registrars, and then those of a majority.
//
// explain gives each run its reason. It removes the time of the end if the run may well have succeeded: commands then do
// not run its job again by themselves.
func (h *History) declareLost(runs []*store.Entry, awaitAll time.Time, explain func(*journal.Run)) (int, error) {
	if len(runs) == 0 {
		return 0, nil
	}
	err := h.entries.Status().Failure // What is only in memory is not final.
	if h.database != nil {
		err = h.database.Unsettled()
	}
	if err != nil {
		return 0, err
	}
	c := h.consult(peerQuestion{Has: versionsOf(runs...)}, h.doubt() == "", (*consultation).hasAll)
	if !c.hasMajority() || !c.hasAll() && time.Now().Before(awaitAll) {
		return 0, fmt.Errorf("%w: %d of %d do", journal.ErrNoMajority, c.sound, c.voters)
	}
	hasLater := make(map[identity.UUID]bool) // The next round of copying fetches these.
	for _, answer := range c.answers {
		for _, e := range answer.Later {
			hasLater[e.ID()] = true
		}
	}
	stored, err := h.heads(runs)
	if err != nil {
		return 0, err
	}
	var lost []*store.Entry
	compared := make(map[identity.UUID]uint32)
	for i, e := range runs {
		if now := stored[i]; !hasLater[e.ID()] && now != nil && now.Version() == e.Version() {
			r := e.Record.Run
			r.Ended = time.Now().UTC().Truncate(time.Millisecond)
			explain(&r)
			r.State, r.To = journal.RunLost, identity.NodeID{}
			if e.Restored {
				r.Reason, r.Ended = fmt.Sprintf("its node %v no longer has it%s", r.Node, afterBackup), time.Time{}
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
