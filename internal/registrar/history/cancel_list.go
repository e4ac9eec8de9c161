package history

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// The summary of a cancel is stored as an event that has the id of its list in place of a trace. Both stores, also
// those of release 0.5.0, index and expire such an event, and no explanation of other ids reads it.

const (
	summaryKind  journal.Kind = "cancel_summary"
	summaryDelay              = 500 * time.Millisecond // How long the events of a cancel are collected for one write.
	maxVersions               = 1000                   // How many stored summaries a list reads.
)

// A cancelList has the summaries of cancels on their way to the store.
type cancelList struct {
	entries Store
	changed chan struct{}

	mu    sync.Mutex // Guards table.
	table cancels.Table
}

// listID returns the id of the list for the work of owner, or for all work if owner is empty.
func listID(owner string) journal.TraceID {
	sum := sha256.Sum256([]byte("cancels of " + owner))
	return journal.TraceID(sum[:])
}

// summarize calls add with the table of recent cancels, and has its changes stored. It does not block.
func (l *cancelList) summarize(add func(*cancels.Table)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add(&l.table)
	if l.table.HasChanges() {
		chans.Signal(l.changed)
	}
}

// write stores the summaries that change, until ctx is done.
func (l *cancelList) write(ctx context.Context) {
	for {
		select {
		case <-l.changed:
			_ = sleep.For(ctx, summaryDelay) // A closing history writes at once.
			l.save()
		case <-ctx.Done():
			return
		}
	}
}

// save passes the changed summaries to the store, without waiting for it.
func (l *cancelList) save() {
	l.mu.Lock()
	defer l.mu.Unlock() // A reader must find each summary either in the table or in the store.
	var changed []*store.Entry
	for _, s := range l.table.Take() {
		data, err := json.Marshal(s)
		if err != nil { // Its time is absurd, so no list could show it.
			continue
		}
		// The id of an event follows from its node, so equal summaries of several registrars are stored once.
		sum := sha256.Sum256(data)
		node := identity.NodeID{Name: "history", UUID: identity.UUID(sum[:])}
		e := &journal.Event{Kind: summaryKind, Time: s.Time, Trace: listID(s.Owner), Cause: string(data)}
		// That makes it a routine end, which a full store of any release evicts before anything of a run.
		e.Canceller, e.Reason = identity.ActorID{Name: node.Name, UUID: node.UUID, Node: node}, "it was idle"
		changed = append(changed, &store.Entry{Event: e, Node: node})
	}
	if len(changed) > 0 {
		l.entries.Put(changed, func(error) {}) // Without a callback, the backlog of a large cancel would drop routine ends.
	}
}

// Cancels returns the latest cancels of the work of owner, or of all work if owner is empty, the newest first. more says
// that there may be older ones. An [*uncertain.Error] says why others may be missing.
func (h *History) Cancels(owner string, limit int) (list []cancels.Summary, more bool, incomplete error) {
	h.cancelList.save()
	found, err := h.entries.Events(h.lifetime, listID(owner).String(), maxVersions)
	var versions []cancels.Summary
	for _, e := range found {
		var s cancels.Summary
		// A client may choose the id of a list for its trace.
		if e.Event.Kind == summaryKind && json.Unmarshal([]byte(e.Event.Cause), &s) == nil {
			versions = append(versions, s)
		}
	}
	list = cancels.Join(versions)
	return list[:min(len(list), limit)], len(list) > limit || len(found) == maxVersions, h.uncertainAfter(err)
}

// A summarizedTerm adds the waiting runs that the queue cancels to the list of cancels.
type summarizedTerm struct {
	dispatch.LeaderTerm
	list *cancelList
}

// Commit implements [dispatch.LeaderTerm].
func (t summarizedTerm) Commit(ctx context.Context, entries []*store.Entry) error {
	if err := t.LeaderTerm.Commit(ctx, entries); err != nil {
		return err
	}
	for _, e := range entries {
		if r := e.Record; r != nil && r.Run.State == journal.RunCanceled && r.Run.Node == (identity.NodeID{}) {
			t.list.summarize(func(table *cancels.Table) { table.AddWaiting(&r.Run) })
		}
	}
	return nil
}
