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
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	summaryDelay = 500 * time.Millisecond // How long the events of a cancel are collected for one write.
	maxVersions  = 1000                   // How many stored summaries a list reads.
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
		changed = append(changed, store.SummaryEntry(listID(s.Owner), s.Time, data))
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
		if e.IsSummary() && json.Unmarshal(e.Note.Data, &s) == nil {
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
