package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Run is work that continues while its client is disconnected. One node keeps its state and output.
type Run struct {
	ID        identity.UUID    `json:"id" cbor:"1,keyasint"`
	Actor     identity.ActorID `json:"actor" cbor:"2,keyasint" doc:"The actor that does the work."`
	Endpoint  string           `json:"endpoint" cbor:"3,keyasint"`
	By        string           `json:"by" cbor:"4,keyasint" doc:"Who started it, and after a slash for whom."`
	Node      identity.NodeID  `json:"node" cbor:"5,keyasint" doc:"The node that keeps the run and its output."`
	Since     time.Time        `json:"since" cbor:"6,keyasint"`
	State     string           `json:"state" cbor:"7,keyasint" enum:"running,ok,error,canceled,deadline,lost,unknown" doc:"lost: its node is gone. unknown: its node does not answer just now."`
	Ended     time.Time        `json:"ended,omitzero" cbor:"8,keyasint,omitzero"`
	Canceller identity.ActorID `json:"canceller,omitzero" cbor:"9,keyasint,omitzero" doc:"Who asked first for its cancel."`
	Reason    string           `json:"reason,omitempty" cbor:"10,keyasint,omitempty" doc:"Why it was canceled, or what went wrong."`
	Kept      bool             `json:"kept" cbor:"11,keyasint,omitempty" doc:"Whether its node still has its output."`
	Attached  int              `json:"attached" cbor:"12,keyasint,omitempty" doc:"How many clients read its output now."`
}

// The states of a [Run].
const (
	RunRunning  = OutcomeRunning
	RunOK       = OutcomeOK
	RunFailed   = "error"
	RunCanceled = "canceled"
	RunDeadline = "deadline"
	RunLost     = "lost"    // The node that keeps the run, or the node of its actor, is gone.
	RunUnknown  = "unknown" // Its node does not answer, but may be alive.
)

// IsOver reports whether r is known to have ended.
func (r *Run) IsOver() bool { return r.State != RunRunning && r.State != RunUnknown }

// Verdict describes how r ended. If r has not ended, it returns the state.
func (r *Run) Verdict() string {
	text := r.State
	if r.State == RunCanceled {
		text += " by " + r.Canceller.String()
	}
	if r.Reason != "" {
		text += ": " + r.Reason
	}
	return text
}

// Event returns the event that says that r has started or, if it is over, has ended.
func (r *Run) Event() Event {
	e := Event{Kind: RunStarted, Time: r.Since, Actor: identity.ActorID{Name: r.By, UUID: r.ID, Node: r.Node}, Peer: r.Actor, Endpoint: r.Endpoint}
	if r.IsOver() {
		e.Kind, e.Time, e.TookMS = RunEnded, r.Ended, Milliseconds(r.Ended.Sub(r.Since))
		e.Outcome, e.Canceller, e.Reason = r.State, r.Canceller, r.Reason
	}
	return e
}

// Explain explains the end of r from its own fields. The function [Explain] also finds the path of the
// cancel.
func (r *Run) Explain() *Explanation {
	return &Explanation{
		ID: r.ID.String(), Of: "run", Actor: r.Actor, Endpoint: r.Endpoint, Opener: r.Event().Actor,
		Outcome: r.State, Time: r.Ended, Canceller: r.Canceller, Reason: r.Reason,
	}
}

// isOfRun reports whether e is the start or the end of a run.
func (e *Event) isOfRun() bool { return e.Kind == RunStarted || e.Kind == RunEnded }

// run is the reverse of [Run.Event].
func (e *Event) run() Run {
	r := Run{ID: e.Actor.UUID, Actor: e.Peer, Endpoint: e.Endpoint, By: e.Actor.Name, Node: e.Node, Since: e.Time, State: RunRunning}
	if e.Kind == RunEnded {
		r.Since, r.Ended = e.Time.Add(-time.Duration(e.TookMS*float64(time.Millisecond))), e.Time
		r.State, r.Canceller, r.Reason = e.Outcome, e.Canceller, e.Reason
	}
	return r
}

// check validates a run that node reported, and returns an error if JSON cannot represent it. It also sets
// r.Node, converts times to UTC and shortens long texts.
func (r *Run) check(node identity.NodeID) error {
	r.Node, r.Since, r.Ended = node, r.Since.UTC(), r.Ended.UTC()
	if !isJSONTime(r.Since) || !isJSONTime(r.Ended) {
		return errors.New("a run with a time that JSON cannot represent")
	}
	for _, text := range []*string{&r.Actor.Name, &r.Actor.Node.Name, &r.Endpoint, &r.By, &r.State, &r.Canceller.Name, &r.Canceller.Node.Name, &r.Reason} {
		*text = clip(*text)
	}
	return nil
}

// A RunQuery selects runs, the newest first.
type RunQuery struct {
	ID     string        `cbor:"1,keyasint,omitempty"` // Only runs whose id ends with this text.
	By     string        `cbor:"2,keyasint,omitempty"` // Only runs of this owner; see [IsOwnedBy].
	Active bool          `cbor:"3,keyasint,omitempty"` // Only runs that are not over.
	Before identity.UUID `cbor:"4,keyasint,omitzero"`  // Only runs that are older than this one.
	Limit  int           `cbor:"5,keyasint,omitempty"` // The most runs to return. Zero returns none.
}

func (q *RunQuery) selects(r *Run) bool {
	return (q.ID == "" || matches(r.ID, q.ID)) &&
		(q.By == "" || IsOwnedBy(r.By, q.By)) &&
		(!q.Active || !r.IsOver()) &&
		(q.Before == identity.UUID{} || isOlder(r.ID, q.Before))
}

// isOlder reports whether a was made before b. Ids begin with the time.
func isOlder(a, b identity.UUID) bool { return bytes.Compare(a[:], b[:]) < 0 }

// page returns the newest runs that q selects, at most q.Limit and maxBatch. It modifies the slice all.
func (q *RunQuery) page(all []Run) (page RunList) {
	all = slices.DeleteFunc(all, func(r Run) bool { return !q.selects(&r) })
	slices.SortFunc(all, func(a, b Run) int { return bytes.Compare(b.ID[:], a.ID[:]) })
	n := max(0, min(len(all), q.Limit, maxBatch))
	return RunList{Runs: all[:n], More: n < len(all)}
}

// list calls next for one page after another and joins the pages, until it has q.Limit runs or there are no
// more.
func (q *RunQuery) list(next func(RunQuery) (RunList, error)) (RunList, error) {
	all, err := next(*q)
	for rest, page := *q, all; err == nil && page.More && len(page.Runs) > 0 && len(all.Runs) < q.Limit; {
		rest.Before, rest.Limit = page.Runs[len(page.Runs)-1].ID, q.Limit-len(all.Runs)
		page, err = next(rest)
		all.Runs, all.More = append(all.Runs, page.Runs...), page.More
	}
	if all.Runs == nil {
		all.Runs = []Run{} // JSON must show [] instead of null.
	}
	return all, err
}

// A RunList is the answer to a [RunQuery].
type RunList struct {
	Runs    []Run             `json:"runs" cbor:"1,keyasint,omitempty" doc:"The newest first."`
	More    bool              `json:"more,omitempty" cbor:"2,keyasint,omitempty" doc:"Whether the limit has left out older runs."`
	Doubt   string            `json:"doubt,omitempty" cbor:"3,keyasint,omitempty" doc:"Why runs may be missing."`
	Keepers []identity.NodeID `json:"-" cbor:"4,keyasint,omitempty"` // Some of the nodes that can keep runs.
}

// halve drops the older half of l. It reports false if l is nil or too short to halve.
func (l *RunList) halve() bool {
	if l == nil || len(l.Runs) < 2 {
		return false
	}
	l.Runs, l.More = l.Runs[:len(l.Runs)/2], true
	return true
}

// A RunKeeper holds the runs of a node. Its methods must not block.
type RunKeeper interface {
	// Runs returns a copy of all runs.
	Runs() []Run
	// Output returns the last size bytes of the output of a run, for people.
	Output(id identity.UUID, size int) []byte
}

// KeepRuns makes the node report the runs of k to registrars.
func (n *Node) KeepRuns(k RunKeeper) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.runs = k
}

// maxOutput is how many bytes of a run's output a registrar gets.
const maxOutput = 32 << 10

// answerRuns fills b with the runs, or the output of one run, that q asks for.
func (n *Node) answerRuns(q *question, b *batch) {
	n.mu.Lock()
	k := n.runs
	n.mu.Unlock()
	switch {
	case k == nil:
	case q.Runs == nil:
		b.Output = k.Output(q.Output, min(maxOutput, n.bus.MaxPayload()/2))
	default:
		b.Runs = new(q.Runs.page(k.Runs()))
		for i := range b.Runs.Runs {
			b.Runs.Runs[i].Reason = clip(b.Runs.Runs[i].Reason)
		}
	}
}

// FindRuns asks a registrar for runs of all nodes. Registrars of earlier releases do not answer.
func (n *Node) FindRuns(ctx context.Context, q RunQuery) (RunList, error) {
	return q.list(func(q RunQuery) (page RunList, err error) {
		ctx, stop := context.WithTimeout(ctx, locateAll+answerTimeout)
		defer stop()
		answer, err := n.bus.Request(ctx, n.subjects.runs(), must(encoder.Marshal(q)))
		if err == nil {
			err = decoder.Unmarshal(answer, &page)
		}
		for i := 0; i < len(page.Runs) && err == nil; i++ {
			err = page.Runs[i].check(page.Runs[i].Node)
		}
		if err != nil {
			return RunList{}, fmt.Errorf("ask a registrar for runs: %w", err)
		}
		return page, nil
	})
}
