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
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A History keeps runs and cancels for a [Collector], beyond the life of their nodes. Its methods must not block.
type History interface {
	// AddEvent gets each event that is about a cancel, or about the end of a process.
	AddEvent(e *Event)
	// AddRun gets what an event says about a run. Nodes of earlier releases report no more than that.
	AddRun(r Run)
	// AddReport gets a report of node, and calls confirm once it has stored the report.
	AddReport(node identity.NodeID, r *Report, confirm func())
	// Vote calls send with the vote for c, unless the history cannot vote now.
	Vote(c Claim, send func(Vote))
}

// A Finder answers the questions of nodes about the history. Each answer takes two seconds at most.
type Finder interface {
	// Page returns the first runs that q selects, at most [MaxPage].
	Page(q RunQuery) RunList
	// Record returns the record of a run, or nil and why it may exist nevertheless.
	Record(id identity.UUID) (r *RunRecord, uncertainty string)
	// Holder returns a claim of key, or nil.
	Holder(key Hash) *Claim
}

// remember passes on what should last of e.
func (c *Collector) remember(e *Event) {
	h := c.cfg.History
	if h == nil {
		if e.isOfRun() {
			c.runs.put(e.run())
		}
		return
	}
	if e.isOfRun() {
		h.AddRun(e.run())
	}
	isOfCancel := e.Wave != (identity.UUID{}) && !e.isPlainClose()
	if isOfCancel || e.Kind == ProcessStep || e.Kind == ContextAbandoned {
		h.AddEvent(e)
	}
}

// receiveReport passes a report of node to the history, and sends the answer when there is one. The node repeats a
// report whose answer is lost.
func (c *Collector) receiveReport(node identity.NodeID, r *Report, reply string) {
	h := c.cfg.History
	if h == nil { // Without a history, the collector keeps only the ends of runs.
		if len(r.Ends) > 0 && reply != "" {
			for _, end := range r.Ends {
				c.runs.put(end)
			}
			_ = c.cfg.Bus.Publish(reply, "", []byte{wireVersion})
		}
		return
	}
	giver, givesReceipts := h.(ReceiptGiver)
	switch {
	case r.Receipt && givesReceipts && reply != "":
		giver.GiveReceipt(node, r, func(receipt Receipt) {
			// A receipt needs all cancels. If they do not fit, the node repeats its report until DeliverCancels has sent them.
			data := must.Get(encoder.Marshal(receipt))
			if len(data) <= oversize.Room(reply, c.cfg.Bus.MaxPayload()) {
				_ = c.cfg.Bus.Publish(reply, "", data)
			}
		})
	case r.Claim != nil:
		h.Vote(*r.Claim, func(v Vote) { _ = c.cfg.Bus.Publish(c.subjects.votes(node.UUID), "", must.Get(encoder.Marshal(v))) })
	default:
		h.AddReport(node, r, func() {
			if reply != "" {
				_ = c.cfg.Bus.Publish(reply, "", []byte{wireVersion})
			}
		})
	}
}

// receiveTails passes the latest output of a node's runs to the history, which confirms it at the subject reply.
func (c *Collector) receiveTails(b *batch, reply string) {
	if h, ok := c.cfg.History.(work.TailKeeper); ok && reply != "" {
		h.AddTails(b.Node, b.Tails, func() { _ = c.cfg.Bus.Publish(reply, "", []byte{wireVersion}) })
	}
}

// NodeRuns is what a node says about its runs.
type NodeRuns struct {
	RunList
	Keeps    bool   // The node can keep runs.
	Reports  bool   // It sends their records by itself, unlike nodes of earlier releases.
	RingAddr string // See [Report].
	// Confirms says that it takes kept cancels, and calls [Node.Confirm] for each run that moves or is part of a batch.
	Confirms bool
	Takes    bool // See [Report].
}

// RunsOf asks a node for the first runs that q selects. With ids, the answer may leave out all others.
func (c *Collector) RunsOf(ctx context.Context, node identity.UUID, q RunQuery, ids []identity.UUID) (NodeRuns, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Runs: &q, IDs: ids, Queued: true})))
	switch {
	case err != nil:
		return NodeRuns{}, fmt.Errorf("ask node %v for its runs: %w", node, err)
	case b.Runs == nil:
		return NodeRuns{Reports: b.Reports}, nil
	}
	return NodeRuns{*b.Runs, true, b.Reports, b.RingAddr, b.TakesCancels, b.Takes}, nil
}

// IsRunning asks a node whether the context with that id runs there.
func (c *Collector) IsRunning(ctx context.Context, node, id identity.UUID) (bool, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Running: true, ID: id.String()})))
	if err != nil {
		return false, fmt.Errorf("ask node %v what runs: %w", node, err)
	}
	// Nodes of the first release ignore the id, and may have left the context out.
	return b.Running > len(b.Events) || slices.ContainsFunc(b.Events, func(e Event) bool { return e.Context == id }), nil
}

type historyQuestion = work.HistoryQuestion[RunQuery, Hash]

// A historyAnswer answers a historyQuestion. Runs.Doubt also applies to a Record that is missing.
type historyAnswer struct {
	Runs   RunList    `cbor:"1,keyasint"`
	Record *RunRecord `cbor:"2,keyasint,omitempty"`
	Holder *Claim     `cbor:"3,keyasint,omitempty"`
}

// maxLookups is how many questions about the history a registrar answers at a time.
const maxLookups = 512

// ServeHistory answers the nodes' questions from f until stop is called. It takes the place of [RunIndex.Serve].
func (c *Collector) ServeHistory(f Finder) (stop func(), err error) {
	bus := c.cfg.Bus
	fit := func(answer any, page *RunList) []byte {
		for {
			if data := must.Get(encoder.Marshal(answer)); len(data) <= oversize.Page || !page.halve() {
				return data
			}
		}
	}
	stopOld, err := hedge.Serve(bus, c.subjects.runs(), maxLookups, func(data []byte) []byte {
		var q RunQuery
		if decoder.Unmarshal(data, &q) != nil {
			return nil
		}
		page := f.Page(q)
		page.hideQueued()
		return fit(&page, &page)
	})
	if err != nil {
		return nil, err
	}
	stopNew, err := hedge.Serve(bus, c.subjects.history(), maxLookups, func(data []byte) []byte {
		var q historyQuestion
		var a historyAnswer
		switch {
		case decoder.Unmarshal(data, &q) != nil:
			return nil
		case q.Runs != nil:
			a.Runs = f.Page(*q.Runs)
		case q.Record != identity.UUID{}:
			a.Record, a.Runs.Doubt = f.Record(q.Record)
		case q.Key != Hash{}:
			var failure error
			if a.Holder, failure = holderOf(f, q.Key); failure != nil {
				return nil // Another registrar may know. Nodes of earlier releases would ignore an uncertainty.
			}
		}
		return fit(&a, &a.Runs)
	})
	if err != nil {
		stopOld()
		return nil, err
	}
	return func() { stopOld(); stopNew() }, nil
}

// holderOf asks f for the holder of a key. It fails if f has a store whose reads can fail, and this one does.
func holderOf(f Finder, key Hash) (*Claim, error) {
	if r, ok := f.(interface{ ReadHolder(Hash) (*Claim, error) }); ok {
		return r.ReadHolder(key)
	}
	return f.Holder(key), nil
}

const (
	historyTimeout = 8 * time.Second // For one question; long enough to replace a connection to a frozen broker.
	reconnectWait  = 2 * time.Second // How long a question waits for a node that has no connection.
)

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
func (n *Node) askHistory(ctx context.Context, q historyQuestion) (a historyAnswer, err error) {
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
	isOld := false
	list, err := q.List(func(q RunQuery) (RunList, error) {
		a, err := n.askHistory(ctx, historyQuestion{Runs: &q})
		if errors.Is(err, ErrNoHistory) {
			isOld, err = true, n.askAndRetry(ctx, n.subjects.runs(), q, &a.Runs)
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
	if q.Calls && !list.HasCalls && list.Doubt == "" {
		list.Doubt = "the registrar is of an earlier release, which lists no failed calls"
	}
	if isOld && q.isNew() {
		list.Runs = slices.DeleteFunc(list.Runs, func(r Run) bool { return !q.Selects(&r) })
		list.Doubt = "the registrars are of an earlier release, which cannot select runs by state, label, batch or time"
	}
	return list, err
}

// FindRecord asks a registrar for the record of the run with that id. The caller decides who may read it. The error
// matches [fault.ErrNotFound] if the history has none, and [ErrNoHistory] if no registrar keeps one. If one has answered
// before, it matches [fault.ErrUnreachable] instead of that.
func (n *Node) FindRecord(ctx context.Context, id identity.UUID) (RunRecord, error) {
	a, err := n.askHistory(ctx, historyQuestion{Record: id})
	switch {
	case err == nil:
		err = a.checkRecord()
	// A broker also runs while its registrar starts, stops or is down.
	case errors.Is(err, ErrNoHistory) && n.hasMetHistory.Load():
		err = fmt.Errorf("%w: no registrar answers now", fault.ErrUnreachable)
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

// FindKey asks one registrar for a claim of key, and returns nil if that one knows none. The answer may be out of date:
// only [Node.ClaimKey] decides whether a run may start.
func (n *Node) FindKey(ctx context.Context, key Hash) (*Claim, error) {
	a, err := n.askHistory(ctx, historyQuestion{Key: key})
	if err != nil {
		return nil, fmt.Errorf("ask a registrar for a key: %w", err)
	}
	return a.Holder, nil
}

// HistoryRefusal returns the encoded refusal of a [work.HistoryQuestion]. It gives why as a doubt, so that the sender does
// not take it for "not found".
func HistoryRefusal(why string) []byte {
	return must.Get(encoder.Marshal(historyAnswer{Runs: RunList{Doubt: why, IsRefused: true}}))
}

// HistorySubject returns where nodes send a [work.HistoryQuestion].
func HistorySubject(realm string) string { return newSubjects(realm).history() }
