package journal

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal/internal/outbox"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// Limits and intervals of reports.
const (
	maxOutbox     = 64 << 20               // Bytes of records that wait for a registrar. The oldest are dropped.
	maxReport     = 1 << 20                // Bytes of one report.
	reportPause   = 10 * time.Millisecond  // Between reports, so that they have several records.
	reportTimeout = 2 * time.Second        // For a registrar to confirm a report.
	announceWait  = 250 * time.Millisecond // The longest wait of Announce.
)

// A letter has a *RunRecord, a *Run that is over, or a *Claim that was released.
type letter = outbox.Letter

// Report gives the registrars the record of a run. The keeper of the run calls it whenever the state changes, each time
// with all that it knows. Report does not wait. The node repeats the record until a registrar has stored it, so the
// caller must not modify its arguments, result or details afterwards.
func (n *Node) Report(r RunRecord) { n.report(r) }

func (n *Node) report(r RunRecord) *letter {
	r.Trim()
	l := &letter{ID: r.Run.ID, Version: 3 * r.Run.Moves, Size: r.Size(), Value: &r}
	if r.Run.IsOver() { // An Announce may cross a later Report.
		l.Version += 2
	} else if r.Run.State != RunQueued {
		l.Version++
	}
	n.outbox.Add(l)
	return l
}

// Announce gives the registrars the record of a new run; see [Node.Report]. It also waits until a registrar lists the
// run, which takes one round trip. A client that has learned the id after that finds the run, even if this node dies.
// Announce gives up after a quarter of a second, and does not wait at all while registrars do not answer.
func (n *Node) Announce(ctx context.Context, r RunRecord) {
	l := n.report(r)
	if n.unheard.Load() {
		return
	}
	limited, stop := lag.WithTimeout(ctx, announceWait)
	defer stop()
	if _, err := n.sendReport(limited, []*letter{l}, Report{Quick: true}); err != nil && ctx.Err() == nil {
		n.unheard.Store(true)
	}
}

// IsReported reports whether no record of the run waits for a registrar.
func (n *Node) IsReported(id identity.UUID) bool { return n.outbox.Get(id) == nil }

// AwaitReports waits until a registrar has stored all records. A node calls it before it exits. The registrars may be
// down, so ctx needs a deadline.
func (n *Node) AwaitReports(ctx context.Context) error {
	if left := n.outbox.Await(ctx); left > 0 {
		return fmt.Errorf("no registrar has stored the records of %d runs: %w", left, context.Cause(ctx))
	}
	return nil
}

// deliver sends the letters of the outbox until ctx is done, and then one last report.
func (n *Node) deliver(ctx context.Context) {
	subject := n.subjects.batches(n.id.UUID.String())
	for isAnswered := false; ; {
		greeting := n.greeting.Swap(false)
		letters := n.outbox.Next(maxBatch, min(maxReport, n.bus.MaxPayload()))
		isLastReport := len(letters) > 0 && ctx.Err() != nil
		isOnlyGreeting := len(letters) == 0 && greeting
		if isLastReport || isOnlyGreeting {
			data, _ := n.encodeReport(letters, Report{}, n.bus.MaxPayload())
			_ = n.bus.Publish(subject, "", data) // A registrar that misses a greeting asks the node.
		}
		if ctx.Err() != nil {
			return
		}
		if len(letters) == 0 {
			select {
			case <-n.outbox.Woken():
			case <-ctx.Done():
			}
			continue
		}
		if !isAnswered {
			letters = n.probeOf(letters)
		}
		limited, stop := lag.WithTimeout(ctx, reportTimeout)
		letters, err := n.sendReport(limited, letters, Report{})
		stop()
		isAnswered = err == nil
		n.unheard.Store(!isAnswered)
		pause := retryInterval
		if err == nil {
			n.outbox.Confirm(letters)
			pause = reportPause
		}
		_ = sleep.For(ctx, pause) // The next round ends if ctx is done.
	}
}

// probeOf returns the letters for a small report, which finds out whether one with all letters is worth sending, and
// whether that can travel in pieces. It has the first letter if that fits, because an empty report says that this node
// keeps runs.
func (n *Node) probeOf(letters []*letter) []*letter {
	for _, some := range [][]*letter{letters, letters[:1]} {
		if data, sent := n.encodeReport(some, Report{}, n.reportRoom()); len(data) <= lag.Small {
			return sent
		}
	}
	return nil
}

// reportRoom returns how many bytes a request to the collectors may have.
func (n *Node) reportRoom() int { return max(oversize.Page, n.bus.MaxPayload()) }

// sendReport sends as many of the first letters as fit, waits for a registrar's answer, and returns those letters.
func (n *Node) sendReport(ctx context.Context, letters []*letter, flags Report) ([]*letter, error) {
	data, sent := n.encodeReport(letters, flags, n.reportRoom())
	_, err := n.bus.Request(ctx, n.subjects.batches(n.id.UUID.String()), data)
	return sent, err
}

// encodeReport encodes as many of the first letters as fit into a message, and returns these, too. flags has the
// other fields of the report. A single record may have room bytes, even if that is more than a message has.
func (n *Node) encodeReport(letters []*letter, flags Report, room int) ([]byte, []*letter) {
	for ; ; letters = letters[:len(letters)/2] {
		report := new(flags)
		report.Takes = n.takes.Load()
		for _, l := range letters {
			switch v := l.Value.(type) {
			case *Claim:
				report.Released = append(report.Released, *v)
			case *Run:
				report.Ends = append(report.Ends, *v)
			case *RunRecord:
				record := *v
				record.Fit(room)
				report.Records = append(report.Records, record)
			}
		}
		if data := n.encode(&batch{Report: report}); len(data) <= n.bus.MaxPayload() || len(letters) <= 1 {
			return data, letters
		}
	}
}

// Transfers returns the meter of the records that the node sends to registrars.
func (n *Node) Transfers() *lag.Meter { return &n.transfers }

// SaveTails sends the registrars an encoded runs.TailReport, and waits until one has stored it.
func (n *Node) SaveTails(ctx context.Context, report []byte) error {
	_, err := n.bus.Request(ctx, n.subjects.batches(n.id.UUID.String()), n.encode(&batch{Tails: report}))
	return err
}
