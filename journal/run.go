package journal

import (
	"errors"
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
	State     string           `json:"state" cbor:"7,keyasint" enum:"queued,running,ok,error,canceled,deadline,lost,unknown" doc:"queued: it waits for a worker. lost: its node is gone. unknown: its node does not answer just now."`
	Ended     time.Time        `json:"ended,omitzero" cbor:"8,keyasint,omitzero"`
	Canceller identity.ActorID `json:"canceller,omitzero" cbor:"9,keyasint,omitzero" doc:"Who asked first for its cancel."`
	Reason    string           `json:"reason,omitempty" cbor:"10,keyasint,omitempty" doc:"Why it was canceled, or what went wrong."`
	Kept      bool             `json:"kept" cbor:"11,keyasint,omitempty" doc:"Whether its node still has its output."`
	Attached  int              `json:"attached" cbor:"12,keyasint,omitempty" doc:"How many clients read its output now."`

	Label string        `json:"label,omitempty" cbor:"13,keyasint,omitempty" doc:"The text that its client gave it."`
	Batch identity.UUID `json:"batch,omitzero" cbor:"14,keyasint,omitzero" doc:"The batch to which it belongs."`
	Begun time.Time     `json:"begun,omitzero" cbor:"15,keyasint,omitzero" doc:"When a worker took it. Nodes of earlier releases do not report that."`
	Exit  *int          `json:"exit_status,omitempty" cbor:"16,keyasint,omitempty" doc:"The exit status of a program that has ended by itself."`
	// Summary is private. Only a [RunRecord] has it, and the answer to a [RunQuery] with Private.
	Summary string `json:"summary,omitempty" cbor:"17,keyasint,omitempty" doc:"The start of its arguments, on one line. Only for its owner and admins."`
	// Moves counts how often the run has gone to another node while it was queued. Of two nodes that report
	// it, the one with more Moves has it.
	Moves int `json:"-" cbor:"18,keyasint,omitempty"`
}

// The states of a [Run].
const (
	RunQueued   = "queued" // It waits for a worker.
	RunRunning  = OutcomeRunning
	RunOK       = OutcomeOK
	RunFailed   = "error"
	RunCanceled = "canceled"
	RunDeadline = "deadline"
	RunLost     = "lost"    // The node that keeps the run, or the node of its actor, is gone.
	RunUnknown  = "unknown" // Its node does not answer, but may be alive.
)

// IsOver reports whether r is known to have ended.
func (r *Run) IsOver() bool {
	return r.State != RunQueued && r.State != RunRunning && r.State != RunUnknown
}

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
	if r.State == RunQueued {
		e.Outcome = RunQueued
	}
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
	if e.Outcome == RunQueued {
		r.State = RunQueued
	}
	if e.Kind == RunEnded {
		r.Since, r.Ended = e.Time.Add(-time.Duration(e.TookMS*float64(time.Millisecond))), e.Time
		r.State, r.Canceller, r.Reason = e.Outcome, e.Canceller, e.Reason
	}
	return r
}

// check validates a run that node reported, and returns an error if JSON cannot represent it. It also sets
// r.Node, converts times to UTC and shortens long texts.
func (r *Run) check(node identity.NodeID) error {
	r.Node, r.Since, r.Begun, r.Ended = node, r.Since.UTC(), r.Begun.UTC(), r.Ended.UTC()
	if !isJSONTime(r.Since) || !isJSONTime(r.Begun) || !isJSONTime(r.Ended) {
		return errors.New("a run with a time that JSON cannot represent")
	}
	for _, text := range []*string{
		&r.Actor.Name, &r.Actor.Node.Name, &r.Endpoint, &r.By, &r.State, &r.Canceller.Name, &r.Canceller.Node.Name,
		&r.Reason, &r.Label, &r.Summary,
	} {
		*text = clip(*text)
	}
	return nil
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
	n.runs = k
	n.mu.Unlock()
	n.greeting.Store(true)
	n.outbox.Wake()
}

// maxOutput is how many bytes of a run's output a registrar gets.
const maxOutput = 32 << 10

// runsFor returns the runs of k that may answer q. A keeper with many runs can look them up by id.
func runsFor(k RunKeeper, q *question) []Run {
	ids := q.IDs
	if whole := new(identity.UUID); len(ids) == 0 && whole.UnmarshalText([]byte(q.Runs.ID)) == nil {
		ids = []identity.UUID{*whole}
	}
	if index, ok := k.(interface{ RunsWith([]identity.UUID) []Run }); ok && len(ids) > 0 {
		return index.RunsWith(ids)
	}
	return slices.DeleteFunc(k.Runs(), func(r Run) bool { return len(ids) > 0 && !slices.Contains(ids, r.ID) })
}

// answerRuns fills b with the runs, or the output of one run, that q asks for.
func (n *Node) answerRuns(q *question, b *batch) {
	n.mu.Lock()
	k := n.runs
	n.mu.Unlock()
	b.Reports = true
	switch {
	case k == nil:
	case q.Runs == nil:
		b.Output = k.Output(q.Output, min(maxOutput, n.bus.MaxPayload()/2))
	default:
		b.Runs = new(q.Runs.Page(runsFor(k, q)))
		for i := range b.Runs.Runs {
			b.Runs.Runs[i].Reason = clip(b.Runs.Runs[i].Reason)
		}
		if !q.Queued {
			b.Runs.hideQueued()
		}
	}
}
