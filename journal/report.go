package journal

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/sleep"
)

// Limits and intervals of reports.
const (
	maxOutbox     = 64 << 20               // Bytes of records that wait for a registrar. The oldest are dropped.
	maxReport     = 1 << 20                // Bytes of one report.
	reportPause   = 10 * time.Millisecond  // Between reports, so that they have several records.
	reportTimeout = 2 * time.Second        // For a registrar to confirm a report.
	announceWait  = 250 * time.Millisecond // The longest wait of Announce.
)

// A letter is a record, or a released claim, that no registrar has confirmed yet.
type letter struct {
	id      identity.UUID // Of the run, or of the attempt.
	record  *RunRecord
	release *Claim
	size    int
}

// isAhead reports whether l has a later state of its run than other.
func (l *letter) isAhead(other *letter) bool {
	if l.record == nil || other.record == nil {
		return false
	}
	a, b := &l.record.Run, &other.record.Run
	return a.Moves > b.Moves || a.Moves == b.Moves && a.IsOver() && !b.IsOver()
}

// An outbox holds the letters of a node. A newer letter replaces one with the same id.
type outbox struct {
	wake chan struct{} // Signals that there is something to send.

	mu       sync.Mutex // Guards what follows.
	letters  *list.List // Of *letter, the oldest first.
	byID     map[identity.UUID]*list.Element
	size     int
	greeting bool          // Registrars have not been told yet that the node keeps runs.
	unheard  bool          // The last report was not confirmed in time.
	emptied  chan struct{} // Closed when the last letter is gone. Nil while nobody waits for that.
}

func newOutbox() outbox {
	return outbox{wake: make(chan struct{}, 1), letters: list.New(), byID: make(map[identity.UUID]*list.Element)}
}

func (o *outbox) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *outbox) greet() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.greeting = true
	o.signal()
}

func (o *outbox) add(l *letter) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if old := o.byID[l.id]; old != nil {
		if old.Value.(*letter).isAhead(l) { // An Announce has crossed a later Report.
			return
		}
		o.remove(old)
	}
	o.byID[l.id], o.size = o.letters.PushBack(l), o.size+l.size
	for o.size > maxOutbox {
		o.remove(o.letters.Front())
	}
	o.signal()
}

// remove drops a letter. o.mu is held.
func (o *outbox) remove(e *list.Element) {
	l := o.letters.Remove(e).(*letter)
	delete(o.byID, l.id)
	o.size -= l.size
}

// next returns the oldest letters, of about size bytes together, and whether the node has yet to greet.
func (o *outbox) next(size int) (letters []*letter, greeting bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for e := o.letters.Front(); e != nil && len(letters) < maxBatch; e = e.Next() {
		l := e.Value.(*letter)
		if size -= l.size; size < 0 && len(letters) > 0 {
			break
		}
		letters = append(letters, l)
	}
	greeting, o.greeting = o.greeting, false
	return letters, greeting
}

// settle records whether a registrar has confirmed a report. If so, it drops the letters that have not been replaced.
func (o *outbox) settle(letters []*letter, confirmed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.unheard = !confirmed; o.unheard {
		return
	}
	for _, l := range letters {
		if e := o.byID[l.id]; e != nil && e.Value == l {
			o.remove(e)
		}
	}
	if len(o.byID) == 0 && o.emptied != nil {
		close(o.emptied)
		o.emptied = nil
	}
}

// Report gives the registrars the record of a run. The keeper of the run calls it whenever the state changes, each time
// with all that it knows. Report does not wait. The node repeats the record until a registrar has stored it, so the
// caller must not modify its arguments, result or details afterwards.
func (n *Node) Report(r RunRecord) { n.report(&r) }

func (n *Node) report(r *RunRecord) {
	r.trim()
	n.outbox.add(&letter{id: r.Run.ID, record: r, size: r.Size()})
}

// Announce is [Node.Report] for a new run. It also waits until a registrar lists the run, which takes one round trip. A
// client that has learned the id after that finds the run, even if this node dies. Announce gives up after a quarter of
// a second, and does not wait at all while registrars do not answer.
func (n *Node) Announce(ctx context.Context, r RunRecord) {
	n.report(&r)
	n.outbox.mu.Lock()
	unheard := n.outbox.unheard
	n.outbox.mu.Unlock()
	if unheard {
		return
	}
	limited, stop := context.WithTimeout(ctx, announceWait)
	defer stop()
	data, _ := n.encodeReport([]*letter{{record: &r}}, true)
	if _, err := n.bus.Request(limited, n.subjects.batches(n.id.UUID.String()), data); err != nil && ctx.Err() == nil {
		n.outbox.settle(nil, false)
	}
}

// IsReported reports whether no record of the run waits for a registrar.
func (n *Node) IsReported(id identity.UUID) bool {
	n.outbox.mu.Lock()
	defer n.outbox.mu.Unlock()
	return n.outbox.byID[id] == nil
}

// AwaitReports waits until a registrar has stored all records. A node calls it before it exits. Registrars of earlier
// releases store none, so ctx needs a deadline.
func (n *Node) AwaitReports(ctx context.Context) error {
	o := &n.outbox
	o.mu.Lock()
	if len(o.byID) == 0 {
		o.mu.Unlock()
		return nil
	}
	if o.emptied == nil {
		o.emptied = make(chan struct{})
	}
	emptied := o.emptied
	o.mu.Unlock()
	select {
	case <-emptied:
		return nil
	case <-ctx.Done():
		o.mu.Lock()
		defer o.mu.Unlock()
		return fmt.Errorf("no registrar has stored the records of %d runs: %w", len(o.byID), context.Cause(ctx))
	}
}

// deliver sends the letters of the outbox until ctx is done, and then one last report.
func (n *Node) deliver(ctx context.Context) {
	subject := n.subjects.batches(n.id.UUID.String())
	for {
		letters, greeting := n.outbox.next(min(maxReport, n.bus.MaxPayload()))
		data, letters := n.encodeReport(letters, false)
		if len(letters) > 0 && ctx.Err() != nil || len(letters) == 0 && greeting {
			_ = n.bus.Publish(subject, "", data) // A registrar that misses a greeting asks the node.
		}
		if ctx.Err() != nil {
			return
		}
		if len(letters) == 0 {
			select {
			case <-n.outbox.wake:
			case <-ctx.Done():
			}
			continue
		}
		limited, stop := context.WithTimeout(ctx, reportTimeout)
		_, err := n.bus.Request(limited, subject, data)
		stop()
		n.outbox.settle(letters, err == nil)
		pause := reportPause
		if err != nil {
			pause = retryInterval
		}
		_ = sleep.For(ctx, pause) // The next round ends if ctx is done.
	}
}

// encodeReport encodes as many of the first letters as fit into a message, and returns these, too.
func (n *Node) encodeReport(letters []*letter, quick bool) ([]byte, []*letter) {
	for ; ; letters = letters[:len(letters)/2] {
		report := &Report{Quick: quick}
		for _, l := range letters {
			if l.release != nil {
				report.Released = append(report.Released, *l.release)
				continue
			}
			record := *l.record
			record.Fit(n.bus.MaxPayload())
			report.Records = append(report.Records, record)
		}
		if data := n.encode(&batch{Report: report}); len(data) <= n.bus.MaxPayload() || len(letters) <= 1 {
			return data, letters
		}
	}
}
