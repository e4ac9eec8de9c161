package history

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A cancel that cannot reach its node is kept in the store. The node gets it with its next receipt, which it needs
// before a queued run may begin, or as soon as it answers again.

// maxReceipts is how many reports wait for their receipts. Their nodes repeat further ones.
const maxReceipts = 256

// GiveReceipt implements [journal.History].
func (h *History) GiveReceipt(from identity.NodeID, r *journal.Report, send func(journal.Receipt)) {
	chans.TrySend(h.receipts, func() { h.giveReceipt(from, r, send) })
}

// giveReceipt stores the report r and acknowledges it. A node sends a report with Quick set before it starts a queued
// run. Its receipt carries all cancels that wait for the node, so that no canceled run starts. Other reports are simply
// acknowledged once they are committed. If anything fails or the cancels do not fit, nothing is sent, and the node
// repeats the report.
func (h *History) giveReceipt(from identity.NodeID, r *journal.Report, send func(journal.Receipt)) {
	// Stay silent until all registrars are known to use one database, because two would mean two queues.
	if h.checkSameStore() != nil {
		return
	}
	var receipt journal.Receipt
	entries := entriesOf(r)
	// The dispatcher must also track runs that started without the queue. This marks their node, so that a later check
	// passes them on. It is deferred so that the store gets them first.
	defer h.flagForDispatcher(from, r)
	if !r.Quick {
		h.entries.Put(entries, func(err error) {
			if err == nil {
				send(receipt)
			}
		})
		return
	}
	// Reading the entries back flushes them, and shows whether the store took them. Unlike a write, that also succeeds
	// for a lone registrar whose disk fails.
	h.entries.Put(entries, nil)
	stored, err := h.readBack(entries)
	if err != nil {
		return
	}
	for i, e := range entries {
		// A missing or older entry means that the store had no room. The exception is a run that was declared lost (a
		// verdict), which no report reopens. Its node gets a cancel instead.
		if stored[i] == nil || stored[i].Version() < e.Version() && !stored[i].IsVerdict() {
			return
		}
		h.cancelIfLost(from, stored[i])
	}
	var more bool
	receipt.Cancels, more, err = h.entries.CancelsFor(h.lifetime, from.UUID, journal.MaxCancels)
	if err == nil && !more {
		send(receipt)
	}
}

// cancelIfLost stores a cancel for a run that node still works on, if the registrars declared it lost: either the whole
// run (a verdict), or the attempt on that node. e is the stored run, or nil. It does not wait for the write.
func (h *History) cancelIfLost(node identity.NodeID, e *store.Entry) {
	if e != nil && (e.IsVerdict() || isLostOn(node, e)) {
		c := &journal.KeptCancel{ID: identity.New(), Node: node, Run: e.ID(), Reason: store.VerdictCancel}
		h.entries.Put([]*store.Entry{{Cancel: c}}, nil)
	}
}

// isLostOn reports whether an earlier attempt of the run e was lost on node, and a later one has gone to another node.
func isLostOn(node identity.NodeID, e *store.Entry) bool {
	// A retry that still waits has not gone to any node yet.
	if e.Record == nil || e.Record.Run.Node == node || e.IsWaiting() {
		return false
	}
	return slices.ContainsFunc(e.Record.Run.Earlier(), func(a journal.Attempt) bool { return a.Node == node && a.State == journal.RunLost })
}

// deliverCancels sends a node the cancels that were stored while it was unreachable. They are deleted once the node
// answers. After an error, they stay for the next try.
func (h *History) deliverCancels(node identity.NodeID) {
	h.releaseCancels(node.UUID, func(cancels []journal.KeptCancel) bool {
		ctx, stop := context.WithTimeout(h.lifetime, watchEvery)
		defer stop()
		return h.collector.DeliverCancels(ctx, node.UUID, cancels) == nil
	})
}

// keptCancels returns the cancels that wait for a node, so that its lost runs can name them.
func (h *History) keptCancels(ctx context.Context, node identity.UUID) ([]journal.KeptCancel, error) {
	const limit = 4096
	cancels, _, err := h.entries.CancelsFor(ctx, node, limit)
	return cancels, err
}

// dropCancels stops keeping the cancels for a node that has ended.
func (h *History) dropCancels(node identity.UUID) {
	h.releaseCancels(node, func([]journal.KeptCancel) bool { return true })
}

// releaseCancels passes the pending cancels of a node to isDone, a page at a time, and marks a page as no longer needed
// if isDone returns true. It stops at the first failure, which leaves the rest pending.
func (h *History) releaseCancels(node identity.UUID, isDone func([]journal.KeptCancel) bool) {
	for {
		cancels, more, err := h.entries.CancelsFor(h.lifetime, node, journal.MaxCancels)
		if err != nil || len(cancels) == 0 || !isDone(cancels) {
			return
		}
		var entries []*store.Entry
		for _, c := range cancels {
			entries = append(entries, &store.Entry{Cancel: &c, Released: true})
		}
		if h.entries.Write(h.lifetime, entries) != nil || !more {
			return
		}
	}
}
