package journal

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

const (
	// endWait is how long one attempt to store the end of a run may take.
	//
	// Limit (failures): Wait for the store before the end of a run is told: {} at its node, and twice that at the
	// gateway or command. The end is told, and both repeat its report. Later ends do not wait until the store is back.
	endWait = 500 * time.Millisecond
	// maxEndRecord is the size of the largest record that is stored together with its end. Larger ones follow.
	maxEndRecord = 64 << 10
)

// StoreEnds is called by the keeper of these runs before it tells anybody that they are over. It reports whether the
// registrars have stored that. It gives up after half a second, and does not wait at all while they confirm no reports.
func (n *Node) StoreEnds(ends ...Run) (isStored bool) {
	letters := n.addEnds(ends)
	if len(letters) == 0 || !n.unheard.Load() && n.sendEnds(letters) {
		return true
	}
	n.unheard.Store(true)
	return false
}

// PassEnds stores the ends of runs whose keepers could not, before the caller passes them on. It gives up after a second,
// apart from the time that this node needs to find a registrar, which ctx can shorten. The node then repeats the report,
// and later calls do not wait until that has succeeded.
func (n *Node) PassEnds(ctx context.Context, ends ...Run) {
	overdue := n.overdue.Load()
	isDown := overdue != nil && !n.IsReported(overdue.ID)
	letters := n.addEnds(ends)
	if isDown || n.sendEnds(letters) {
		return
	}
	// The store may be well, and this node about to replace its connection to a frozen broker.
	if _, err := n.askHistory(ctx, HistoryQuestion{}); err == nil && n.sendEnds(letters) {
		return
	}
	if ctx.Err() == nil {
		n.overdue.Store(letters[0])
	}
}

// addEnds puts ends into the outbox, so that the node repeats them until they are stored. It returns their letters,
// each after the waiting record of its run, if that is at most maxEndRecord.
func (n *Node) addEnds(ends []Run) (letters []*letter) {
	for _, end := range ends {
		if l := n.outbox.Get(end.ID); l != nil && l.Size <= maxEndRecord {
			letters = append(letters, l)
		}
		end.Reason = clip(end.Reason)
		l := &letter{ID: end.ID, Version: -1, Size: (&RunRecord{Run: end}).Size(), Value: &end} // It replaces no record.
		n.outbox.Add(l)
		letters = append(letters, l)
	}
	return letters
}

// sendEnds sends letters ahead of the outbox, and reports whether they are stored.
func (n *Node) sendEnds(letters []*letter) bool {
	ctx, stop := lag.WithTimeout(context.Background(), endWait)
	defer stop()
	for some := range slices.Chunk(letters, maxBatch) {
		for len(some) > 0 {
			sent, err := n.sendReport(ctx, some, Report{Receipt: true}) // Registrars write such a report at once.
			if err != nil {
				return false
			}
			n.outbox.Confirm(sent)
			some = some[len(sent):]
		}
	}
	return true
}
