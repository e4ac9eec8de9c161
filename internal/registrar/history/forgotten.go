package history

import (
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A node may answer, and yet lack a run that is open in the store. The report of its end was dropped, or is missing
// from a backup.

const (
	forgottenAfter = time.Minute // How long such a run stays unknown.
	maxForgotten   = 4096        // How many are looked into. Further ones are noted again later.
	// auditEvery is how often nodes that have open runs and report nothing are asked about them. That also shows which
	// are silent: the registry evicts none while very many are.
	auditEvery    = 15 * time.Second
	auditAllEvery = time.Minute // The same for nodes that report other runs.
	auditWait     = 10 * time.Second
)

// A forgottenTable has the runs that their nodes lack.
type forgottenTable struct {
	mu  sync.Mutex // Guards due.
	due map[identity.UUID]time.Time
}

// note records that a node lacks a run that the store has as open, and returns when the run will be declared lost. A
// repeat keeps the first deadline. The result is zero if the table is full.
func (t *forgottenTable) note(run identity.UUID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.due[run].IsZero() && len(t.due) < maxForgotten {
		t.due[run] = time.Now().Add(forgottenAfter)
	}
	return t.due[run]
}

// takeDue removes and returns up to a page of the runs that have been missing at their nodes for long enough to be
// declared lost.
func (t *forgottenTable) takeDue() (runs []identity.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, due := range t.due {
		if !time.Now().Before(due) && len(runs) < journal.MaxPage {
			runs = append(runs, id)
			delete(t.due, id)
		}
	}
	return runs
}

// watchForgotten handles runs that are open in the store but missing at their nodes, until the history closes. Only the
// leader searches for them. It asks nodes that sent no recent report every auditEvery, and all nodes with open runs
// every auditAllEvery.
func (h *History) watchForgotten() {
	audited, auditedAll := time.Now(), time.Now()
	for sleep.For(h.lifetime, watchEvery) == nil {
		// Queries also find missing runs, so every registrar marks those as lost whose grace period is over.
		h.settleForgotten()
		if time.Since(audited) < auditEvery || !h.isLeader() {
			continue
		}
		audited = time.Now()
		asksAll := time.Since(auditedAll) >= auditAllEvery
		if asksAll {
			auditedAll = audited
		}
		busy, _ := h.entries.BusyNodes(h.lifetime) // After an error, the next audit tries again.
		// Skip the nodes that left the last question unanswered. Only an answer can prove that a run is missing.
		due := h.snapshotOf(everyNode).where(func(n node) bool { return !n.isSilent && (asksAll || time.Since(n.reported) >= auditEvery) })
		forEachParallel(slices.DeleteFunc(due, func(id identity.NodeID) bool { return !busy[id.UUID] }), h.audit)
	}
}

// audit asks a node about the runs that the store has as open there, and schedules the missing ones to be marked as
// lost. Only a complete answer proves that a run is missing.
func (h *History) audit(id identity.NodeID) {
	open, err := h.entries.OpenOn(h.lifetime, id.UUID, journal.MaxPage)
	if err != nil || len(open) == 0 {
		return
	}
	ids := idsOf(open)
	page, ok := h.ask(h.lifetime, id, journal.RunQuery{Limit: journal.MaxPage}, ids, auditWait)
	for _, run := range ids {
		if ok && !page.More && !slices.ContainsFunc(page.Runs, func(r journal.Run) bool { return r.ID == run }) {
			h.forgotten.note(run)
		}
	}
}

// settleForgotten asks nodes once more about the runs that they lacked forgottenAfter ago, and marks those as lost that
// are still missing. Runs that ended meanwhile are skipped, and so are queued ones, which may be on their way to or
// from the node. After an error, the periodic comparison of the store with the nodes finds the runs again.
func (h *History) settleForgotten() {
	ids := h.forgotten.takeDue()
	if len(ids) == 0 {
		return
	}
	due, err := h.entries.Get(h.lifetime, ids, false /* no bodies */)
	if err != nil {
		return
	}
	// A search without a query serves to ask the nodes. A run is denied if its node answers that it lacks the run.
	s := h.newSearch(journal.RunQuery{}, h.snapshotOf(everyNode))
	s.Entries = slices.DeleteFunc(due, func(e *store.Entry) bool { return e == nil || !e.IsOpen() || e.IsUnbegun() })
	s.refreshFromNodes()
	denied := slices.DeleteFunc(s.Entries, func(e *store.Entry) bool { return !s.isDenied(e) })
	// The zero end time tells clients that the run may have succeeded, so that they do not repeat it automatically.
	_, _ = h.lose(denied, time.Time{}, "no longer has it, and has not said how it ended")
}
