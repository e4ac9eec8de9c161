package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A History keeps cancels, failed calls and output for a [Collector], beyond the life of their nodes. No method may block.
type History interface {
	// AddEvent gets each event that is about a cancel, or about the end of a process.
	AddEvent(e *Event)
	// Greet learns that node keeps runs, and whether it takes them from the queue.
	Greet(node identity.NodeID, takesQueued bool)
	// AddTails gets the last output of the runs of node, and calls confirm once that is stored.
	AddTails(node identity.NodeID, report []byte, confirm func())
	// AddCall gets the record of a failed call, possibly twice. source is the same for the calls of one owner and
	// function. The record may have what its pool keeps out of the history; see [Collector.PublicActors].
	AddCall(source string, r *RunRecord)
	// CountDroppedCalls learns that a node has dropped n more records.
	CountDroppedCalls(n uint64)
}

// A Finder answers the questions of nodes about the history. Each answer takes two seconds at most.
type Finder interface {
	// Page returns the first runs that q selects, at most [MaxPage].
	Page(q RunQuery) RunList
	// Record returns the record of a run, or nil and why it may exist nevertheless.
	Record(id identity.UUID) (r *RunRecord, uncertainty string)
}

// remember passes on what should last of e.
func (c *Collector) remember(e *Event) {
	h := c.cfg.History
	if h == nil {
		return
	}
	isOfCancel := e.Wave != (identity.UUID{}) && !e.isPlainClose()
	if isOfCancel || e.Kind == ProcessStep || e.Kind == ContextAbandoned {
		h.AddEvent(e)
	}
}

// keep passes the tails or the failed calls in b to the history, and answers on the subject reply once that
// has them. The node repeats a batch whose answer is lost.
func (c *Collector) keep(b *batch, reply string) {
	h := c.cfg.History
	if h == nil {
		return
	}
	confirm := func() {
		if reply != "" {
			_ = c.cfg.Bus.Publish(reply, "", []byte{wireVersion})
		}
	}
	switch {
	case b.Tails != nil:
		h.AddTails(b.Node, b.Tails, confirm)
	case b.Calls != nil:
		for _, record := range b.Calls.Records {
			h.AddCall(sourceOf(&record.Run), record)
		}
		h.CountDroppedCalls(b.Calls.Dropped)
		confirm()
	}
}

// NodeRuns is what a node says about its runs.
type NodeRuns struct {
	RunList
	Keeps bool // The node can keep runs.
	Takes bool // It takes runs from the queue.
}

// RunsOf asks a node for the first runs that q selects. With ids, the answer may leave out all others.
func (c *Collector) RunsOf(ctx context.Context, node identity.UUID, q RunQuery, ids []identity.UUID) (NodeRuns, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Runs: &q, IDs: ids})))
	switch {
	case err != nil:
		return NodeRuns{}, fmt.Errorf("ask node %v for its runs: %w", node, err)
	case b.Runs == nil:
		return NodeRuns{}, nil
	}
	return NodeRuns{*b.Runs, true, b.Takes}, nil
}

// OutputOf asks the node of r for the end of its output.
func (c *Collector) OutputOf(ctx context.Context, r Run) ([]byte, error) {
	ctx, stop := lag.WithTimeout(ctx, locateAll)
	defer stop()
	b, err := c.ask(ctx, r.Node.UUID, must.Get(encoder.Marshal(question{Output: r.ID})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v for the output of run %v: %w", r.Node, r.ID, err)
	}
	return b.Output, nil
}

// IsRunning asks a node whether the context with that id runs there.
func (c *Collector) IsRunning(ctx context.Context, node, id identity.UUID) (bool, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true, ID: id.String()})))
	if err != nil {
		return false, fmt.Errorf("ask node %v what runs: %w", node, err)
	}
	return slices.ContainsFunc(b.Events, func(e Event) bool { return e.Context == id }), nil
}

// A HistoryQuestion has one of its fields set. If none is, the answer is empty.
type HistoryQuestion struct {
	Runs   *RunQuery     `cbor:"1,keyasint,omitempty"`
	Record identity.UUID `cbor:"2,keyasint,omitzero"`
}

// A historyAnswer answers a HistoryQuestion. Runs.Doubt also applies to a Record that is missing.
type historyAnswer struct {
	Runs   RunList    `cbor:"1,keyasint"`
	Record *RunRecord `cbor:"2,keyasint,omitempty"`
}

// maxLookups is how many questions about the history a registrar answers at a time.
const maxLookups = 512

// ServeHistory answers the nodes' questions from f until stop is called.
func (c *Collector) ServeHistory(f Finder) (stop func(), err error) {
	return hedge.Serve(c.cfg.Bus, c.subjects.history(), maxLookups, func(data []byte) []byte {
		var q HistoryQuestion
		var a historyAnswer
		switch {
		case decoder.Unmarshal(data, &q) != nil:
			return nil
		case q.Runs != nil:
			a.Runs = f.Page(*q.Runs)
		case q.Record != identity.UUID{}:
			a.Record, a.Runs.Doubt = f.Record(q.Record)
		}
		for {
			if data := must.Get(encoder.Marshal(&a)); len(data) <= oversize.Page || !a.Runs.halve() {
				return data
			}
		}
	})
}

const (
	historyTimeout = 8 * time.Second // For one question; long enough to replace a connection to a frozen broker.
	reconnectWait  = 2 * time.Second // How long a question waits for a node that has no connection.
)

// ErrNoHistory says that the cluster may have no history.
var ErrNoHistory = errors.New("no registrar answers that keeps a history")

// errHistoryAway says that nobody serves the history just now.
var errHistoryAway = fmt.Errorf("%w: no registrar answers now", fault.ErrUnreachable)

// isUnserved reports whether a request has failed because nobody subscribes to its subject.
func isUnserved(err error) bool { return errors.Is(err, fault.ErrUnreachable) }

// askAndRetry sends a hedged request with a deadline, and decodes the answer. It also waits a moment for a node that is
// changing its broker.
func (n *Node) askAndRetry(ctx context.Context, subject string, question, answer any) error {
	ctx, stop := lag.WithTimeout(ctx, historyTimeout)
	defer stop()
	request := must.Get(encoder.Marshal(question))
	for giveUp := (time.Time{}); ; {
		data, err := hedge.Ask(ctx, n.bus, subject, request, slowLookup)
		if err == nil {
			return decoder.Unmarshal(data, answer)
		}
		// The wait begins with the first failure, because it takes seconds to notice that a broker is frozen.
		giveUp = cmp.Or(giveUp, time.Now().Add(reconnectWait))
		if isUnserved(err) || errors.Is(err, fault.ErrClosed) || oversize.Is(err) {
			return err // Asking again cannot help.
		}
		if time.Now().After(giveUp) || sleep.For(ctx, fetchPause) != nil {
			return err
		}
	}
}

// askHistory asks a registrar that keeps a history. The error matches ErrNoHistory if there is none.
func (n *Node) askHistory(ctx context.Context, q HistoryQuestion) (a historyAnswer, err error) {
	switch err = n.askAndRetry(ctx, n.subjects.history(), q, &a); {
	case err == nil:
		n.hasMetHistory.Store(true)
	case isUnserved(err):
		err = ErrNoHistory
	}
	return a, err
}

// FindRuns asks a registrar for runs of all nodes. If that registrar is slow, it asks the others.
func (n *Node) FindRuns(ctx context.Context, q RunQuery) (RunList, error) {
	return q.List(func(q RunQuery) (RunList, error) {
		a, err := n.askHistory(ctx, HistoryQuestion{Runs: &q})
		if errors.Is(err, ErrNoHistory) {
			err = errHistoryAway
		}
		for i := 0; i < len(a.Runs.Runs) && err == nil; i++ {
			r := &a.Runs.Runs[i]
			settlesAt, waits := r.SettlesAt.UTC(), r.Waits // check drops these, because only a registrar may set them.
			err = r.check(r.Node)
			r.Waits = waits.checked()
			if isJSONTime(settlesAt) {
				r.SettlesAt = settlesAt
			}
		}
		if err != nil {
			return RunList{}, fmt.Errorf("ask a registrar for runs: %w", err)
		}
		a.Runs.Oldest = a.Runs.Oldest.UTC()
		return a.Runs, nil
	})
}

// FindRecord asks a registrar for the record of the run with that id. The caller decides who may read it. The error
// matches [fault.ErrNotFound] if the history has none, and [ErrNoHistory] if no registrar keeps one. If one has answered
// before, it matches [fault.ErrUnreachable] instead of that.
func (n *Node) FindRecord(ctx context.Context, id identity.UUID) (RunRecord, error) {
	a, err := n.askHistory(ctx, HistoryQuestion{Record: id})
	switch {
	case err == nil:
		err = a.checkRecord()
	// A broker also runs while its registrar starts, stops or is down.
	case errors.Is(err, ErrNoHistory) && n.hasMetHistory.Load():
		err = errHistoryAway
	}
	if err != nil {
		return RunRecord{}, fmt.Errorf("ask a registrar for the record of run %v: %w", id, err)
	}
	a.Record.HideStdin()
	return *a.Record, nil
}

// checkRecord returns nil if a has a valid record. A missing record counts as not found only if the registrar is sure.
func (a *historyAnswer) checkRecord() error {
	switch {
	case a.Record != nil:
		return a.Record.Run.check(a.Record.Run.Node)
	case a.Runs.Doubt != "":
		return fmt.Errorf("%w: %s", fault.ErrUnreachable, a.Runs.Doubt)
	}
	return fault.ErrNotFound
}

// HistoryRefusal returns the encoded refusal of a [HistoryQuestion]. It gives why as a doubt, so that the sender does
// not take it for "not found".
func HistoryRefusal(why string) []byte {
	return must.Get(encoder.Marshal(historyAnswer{Runs: RunList{Doubt: why, IsRefused: true}}))
}

// HistorySubject returns where nodes send a [HistoryQuestion].
func HistorySubject(realm string) string { return newSubjects(realm).history() }
