package journal

import (
	"errors"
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
	State     string           `json:"state" cbor:"7,keyasint" enum:"queued,running,ok,error,canceled,deadline,lost,unknown" doc:"queued: it waits for a worker. unknown: its node does not answer, so the run may go on. lost: it is over, because its node has died."`
	Ended     time.Time        `json:"ended,omitzero" cbor:"8,keyasint,omitzero"`
	Canceller identity.ActorID `json:"canceller,omitzero" cbor:"9,keyasint,omitzero" doc:"Who asked first for its cancel."`
	Reason    string           `json:"reason,omitempty" cbor:"10,keyasint,omitempty" doc:"Why it was canceled, or what went wrong. Only its owner and admins get an error. The reason of a cancel is also for who asked."`
	Kept      bool             `json:"kept" cbor:"11,keyasint,omitempty" doc:"Whether its node still has its output."`
	Attached  int              `json:"attached" cbor:"12,keyasint,omitempty" doc:"How many clients read its output now."`

	Label string        `json:"label,omitempty" cbor:"13,keyasint,omitempty" doc:"The text that its client gave it."`
	Batch identity.UUID `json:"batch,omitzero" cbor:"14,keyasint,omitzero" doc:"The batch to which it belongs."`
	Begun time.Time     `json:"begun,omitzero" cbor:"15,keyasint,omitzero" doc:"When a worker took it."`
	Exit  *int          `json:"exit_status,omitempty" cbor:"16,keyasint,omitempty" doc:"The exit status of a program that has ended by itself."`
	// Summary is private. Only a [RunRecord] has it, and the answer to a [RunQuery] with Private.
	Summary string `json:"summary,omitempty" cbor:"17,keyasint,omitempty" doc:"The start of its arguments, on one line. Only for its owner and admins."`
	// Moves rises whenever the queued run is offered to a node, taken by it, or taken back. Of two reports, the one with
	// more Moves is the later one.
	Moves int `json:"-" cbor:"18,keyasint,omitempty"`
	// To is the node to which Node has offered the queued run. It may have begun there.
	To identity.NodeID `json:"-" cbor:"19,keyasint,omitzero"`
	// Repeats is what the client has said. It counts only if that run has the same batch and the same owner.
	Repeats identity.UUID `json:"repeats,omitzero" cbor:"20,keyasint,omitzero" doc:"The earlier run of its batch whose job it does again."`

	Priority int    `json:"priority,omitempty" cbor:"21,keyasint,omitempty" doc:"Queued runs with a higher priority begin before others of the same owner."`
	Group    string `json:"group,omitempty" cbor:"22,keyasint,omitempty" doc:"Of the runs of one owner with this text, one works at a time."`
	// Stored says that the run has waited in the queue. Node is zero while it waits there, and if it has ended there.
	Stored bool `json:"-" cbor:"23,keyasint,omitempty"`
	// NeverBegun says that the run is lost, and that no worker can have taken it.
	NeverBegun bool `json:"-" cbor:"24,keyasint,omitempty"`
	// Replaced says that a newer run of its group has canceled it.
	Replaced bool `json:"-" cbor:"25,keyasint,omitempty"`
	// LostAfter is the lease that its node enforces: the work is killed when the registrars have not confirmed the run for
	// that long. Zero means none.
	LostAfter time.Duration `json:"-" cbor:"27,keyasint,omitempty"`
	// KilledAfter is how long after its begin the work is killed at the latest, also if its node is frozen. That is its
	// timeout and the steps that end it. Zero means that nothing promises this.
	KilledAfter time.Duration `json:"-" cbor:"28,keyasint,omitempty"`
	// SettlesAt is not stored. Registrars set it in their answers.
	SettlesAt time.Time `json:"settles_at,omitzero" cbor:"29,keyasint,omitzero" doc:"When an unknown run becomes lost, unless its node comes back. An outage of the registrars delays that."`

	Attempt int `json:"attempt,omitempty" cbor:"30,keyasint,omitempty" doc:"The number of its latest attempt, or of the one for which it has last waited. Missing means 1."`
	Retries int `json:"retries,omitempty" cbor:"31,keyasint,omitempty" doc:"How many attempts may follow the first."`
	// Attempts is a pointer, so that runs can be compared. [Run.Earlier] reads it.
	Attempts  *[]Attempt    `json:"attempts,omitempty" cbor:"32,keyasint,omitempty" doc:"Its last 20 earlier attempts, the oldest first."`
	NotBefore time.Time     `json:"not_before,omitzero" cbor:"33,keyasint,omitzero" doc:"When it is due, after a delay or the pause before a retry."`
	Expires   time.Time     `json:"expires,omitzero" cbor:"34,keyasint,omitzero" doc:"When it ends as deadline, unless it has begun."`
	Unique    string        `json:"unique,omitempty" cbor:"35,keyasint,omitempty" doc:"Until it ends, a start by its owner with this text gets this run."`
	Parent    identity.UUID `json:"parent,omitzero" cbor:"36,keyasint,omitzero" doc:"The run or job that has started it."`
	// Ancestors ends with Parent.
	Ancestors Lineage       `json:"-" cbor:"37,keyasint,omitempty"`
	After     identity.UUID `json:"after,omitzero" cbor:"38,keyasint,omitzero" doc:"The run, batch or tree whose end it waits for."`
	Schedule  string        `json:"schedule,omitempty" cbor:"39,keyasint,omitempty" doc:"The schedule that has started it."`
	Drained   bool          `json:"drained,omitempty" cbor:"40,keyasint,omitempty" doc:"Whether only the stop of its node has canceled it."`
	Progress  *Progress     `json:"progress,omitempty" cbor:"41,keyasint,omitempty" doc:"What its job has last reported."`
	Tick      time.Time     `json:"tick,omitzero" cbor:"42,keyasint,omitzero" doc:"The time of its schedule for which it was queued."`
	// CallerBatch is the batch of the job that has queued the run and follows it. The run ends with that job.
	CallerBatch identity.UUID `json:"-" cbor:"43,keyasint,omitzero"`

	Call bool `json:"call,omitempty" cbor:"44,keyasint,omitempty" doc:"It is no run, but a call that has failed. Its client has waited for it."`
	// Waits is not stored. Registrars set it in their answers to a [RunQuery] with Waits.
	Waits *Wait `json:"waits,omitempty" cbor:"45,keyasint,omitempty" doc:"Why a queued run has not begun. Missing if that is not known."`

	LostByTime bool `json:"lost_by_time,omitempty" cbor:"46,keyasint,omitempty" doc:"It is lost only because its node was silent for too long, so it may have succeeded."`
	// CanceledAfter is "run", "batch" or "tree" if the run was canceled because that, its After, has not succeeded.
	CanceledAfter string `json:"-" cbor:"47,keyasint,omitempty"`

	Format string `json:"format,omitempty" cbor:"48,keyasint,omitempty" doc:"How its caller has written the argument: plain, go, go-durations, or tandem-values for the tags of Python functions. Missing if that is not known."`

	// IsRepeatable says that the queue may start the run again after a drain or a loss, although it has no retry left.
	IsRepeatable bool `json:"-" cbor:"49,keyasint,omitempty"`
	// IsOverdue says that its Go handler has outlasted the grace period of a stop. It counts only while the run is running.
	IsOverdue bool `json:"-" cbor:"50,keyasint,omitempty"`

	ResultIsBytes bool `json:"result_is_bytes,omitempty" cbor:"51,keyasint,omitempty" doc:"Its endpoint has returned bytes, so its result is their base64."`
}

// The states of a [Run].
const (
	RunQueued   = "queued" // It waits for a worker.
	RunRunning  = OutcomeRunning
	RunOK       = OutcomeOK
	RunFailed   = "error"
	RunCanceled = "canceled"
	RunDeadline = "deadline"
	RunLost     = "lost"    // It is over, because its node has died or has lost the node of its actor.
	RunUnknown  = "unknown" // Its node does not answer, so it may go on.
)

// AfterBackup ends the reason of a lost run that was restored.
const AfterBackup = "; it is known only from a backup, and may have begun or ended since"

// IsOver reports whether r is known to have ended.
func (r *Run) IsOver() bool {
	return r.State != RunQueued && r.State != RunRunning && r.State != RunUnknown
}

// IsSilent reports whether r is not known to have ended, and its node tells the registrars nothing about it.
func (r *Run) IsSilent() bool { return r.State == RunUnknown }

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
		e.Kind = RunEnded
		e.Time = r.Ended
		e.TookMS = Milliseconds(r.Ended.Sub(r.Since))
		e.Outcome = r.State
		e.Canceller = r.Canceller
		e.Reason = r.Reason
	}
	return e
}

// Explain explains the end of r from its own fields. The function [Explain] also finds the path of the
// cancel.
func (r *Run) Explain() *Explanation {
	return &Explanation{
		ID: r.ID.String(), Of: "run", Actor: r.Actor, Endpoint: r.Endpoint, Opener: r.Event().Actor,
		Outcome: r.State, Time: r.Ended, Canceller: r.Canceller, Reason: r.Reason, Waits: r.Waits,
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
		r.State = e.Outcome
		r.Canceller = e.Canceller
		r.Reason = e.Reason
	}
	return r
}

// check validates a run that node reported, and returns an error if JSON cannot represent it. It also sets
// r.Node, converts times to UTC, shortens long texts and hides standard input.
func (r *Run) check(node identity.NodeID) error {
	r.Node = node
	r.InUTC()
	r.SettlesAt, r.Waits = time.Time{}, nil
	isJSON := true
	r.eachTime(func(t *time.Time) { isJSON = isJSON && isJSONTime(*t) })
	if !isJSON {
		return errors.New("a run with a time that JSON cannot represent")
	}
	r.HideStdin()
	for _, text := range []*string{
		&r.Actor.Name, &r.Actor.Node.Name, &r.Endpoint, &r.By, &r.State, &r.Canceller.Name, &r.Canceller.Node.Name,
		&r.Reason, &r.Label, &r.Summary, &r.To.Name, &r.Group, &r.Unique, &r.Schedule,
	} {
		*text = clip(*text)
	}
	r.Ancestors = r.Ancestors.With()
	if p := r.Progress; p != nil {
		r.Progress = &Progress{p.Done, p.Total, clip(p.Text)}
	}
	return nil
}
