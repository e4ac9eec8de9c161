// Package goworker is the protocol by which the endpoints of Go actors do runs.
//
// The work of a run is an ordinary call or task, which its manager opens under the id of the run. All else passes
// through endpoints that each node answers for its actors:
//
//   - [DescribeEndpoint] says what an actor declares, and [NamesEndpoint] which endpoints it has.
//   - [SlotEndpoint] holds one slot, which is the right to do one run. The actor's node grants it, because several
//     managers may feed one actor. The manager then names the attempt, and makes the call. The node reports how far the
//     handler is, until the manager closes its stream.
//   - [HandlerEndpoint] tells a manager that has lost that stream whether the handler still runs.
//
// A manager on the actor's own node needs no such conversation. A [Counter] counts the free places for it, and each [Slot]
// is plain state, without a goroutine or a timer.
//
// A node sends its schedules to the dispatcher itself, as a [Declaration],
// because no manager may ever have heard of the actor.
package goworker

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	// DescribeEndpoint takes the UUID of an actor, and returns a [Description].
	DescribeEndpoint = "actor:describe"
	// NamesEndpoint takes the UUID of any actor, also of a pool, and returns the names of its endpoints.
	NamesEndpoint = "actor:endpoints"
	// SlotEndpoint is a task that takes an [Ask]. It reads each [Order], and sends a [Report] after a change.
	SlotEndpoint = "actor:slot"
	// HandlerEndpoint takes the 16 bytes of a run's id. Its result is empty unless a handler of that run has yet to return.
	HandlerEndpoint = "actor:handler"
)

// A Description has the endpoints of an actor, by name. It is empty for a pool, and for an actor that has ended.
type Description map[string]*Endpoint

// InLane returns the sorted names of the endpoints of a lane.
func (d Description) InLane(lane string) (names []string) {
	for name, e := range d {
		if e != nil && e.Lane == lane {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// An Endpoint says how an endpoint does runs.
type Endpoint struct {
	Defaults runopt.Plain
	// Lane names the slots for which its runs wait. Endpoints with a [SharedLimit] share a lane. So do the functions of one
	// mailbox that have no other limit. It is empty if the runs have no limit.
	Lane       string
	IsDeclared bool // Its program has declared a limit, defaults or a schedule.
	IsTask     bool
	HasMailbox bool
	Grace      time.Duration // How long it may take to end after a cancel.

	ArgumentHash uint64 // It identifies the type of its argument. Zero is unknown.
	Prefetch     *bool  `cbor:",omitempty"`
}

// An Ask asks for a slot in the lane of an endpoint.
type Ask struct {
	Actor    identity.UUID
	Endpoint string
}

// An Order is all that a manager wants of a slot so far.
type Order struct {
	Attempt *Attempt // Nil while the slot is only reserved.
	// Lease is for how long from now the handler may go on. Zero is forever.
	Lease time.Duration
	// Revoke refuses the run, unless it has begun.
	Revoke bool
	// IsOverdue says that the call has given up on the handler, so that the stream only waits for its return.
	IsOverdue bool `cbor:",omitempty"`
}

// An Attempt names the call that uses a slot.
type Attempt struct {
	Run             identity.UUID
	Number, Retries int
	Tick            time.Time `cbor:",omitzero"`
	After           *attempt.After
	Awaited         *attempt.Awaited `cbor:",omitempty"`
	// MayMove and IsStrict are those of [attempt.Attempt].
	MayMove, IsStrict bool
	// No handler begins while another on its node has the same Run, or the same Owner and the same Unique or Group.
	Owner, Unique, Group string
	// IsFromAfar says that the manager is on another node than the actor, and IsLast that a drain ends the run for good.
	IsFromAfar, IsLast bool
	// Timeout counts from the begin of the handler. If it is zero, the call brings a deadline.
	Timeout time.Duration
	// Due is since when the run has waited. It is not sent.
	Due time.Time `cbor:"-" json:"-"`
}

// A Report is the state of a slot.
type Report struct {
	IsGranted bool
	IsBound   bool // The node has the Attempt.
	IsRevoked bool // The handler will not begin.
	HasBegun  bool
	IsExpired bool // The node has canceled the handler at the end of its lease.
	Progress  *attempt.Progress

	// HasEnded says that the handler has returned, and that the fields below are set. All but Took are those of
	// [attempt.Facts].
	HasEnded bool
	IsLate   bool
	NoRetry  bool
	RetryIn  time.Duration
	Took     time.Duration // From the begin of the handler to its return.

	IsMismatch bool

	// An overdue handler has Stop and IsClosing before its end.
	Stop      *[]byte `cbor:",omitempty"` // As [fault.Marshal] encodes it. The pointer keeps reports comparable.
	IsClosing bool    `cbor:",omitempty"`
	IsDone    bool    `cbor:",omitempty"`
	HasFailed bool    `cbor:",omitempty"`

	IsInterrupted bool `cbor:",omitempty"`
}

// SetFacts puts f into r. stop is the encoded f.Stop, or nil.
func (r *Report) SetFacts(f attempt.Facts, stop *[]byte) {
	r.Stop, r.IsClosing = stop, f.IsClosing
	r.IsLate, r.IsMismatch = f.IsLate, f.IsMismatch
	r.IsDone, r.HasFailed = f.IsDone, f.HasFailed
	r.IsInterrupted = f.IsInterrupted
	r.NoRetry, r.RetryIn = f.NoRetry, f.RetryIn
}

// Facts returns what r says about the end of the handler.
func (r *Report) Facts() attempt.Facts {
	f := attempt.Facts{
		IsClosing: r.IsClosing, IsLate: r.IsLate, IsDone: r.IsDone, HasFailed: r.HasFailed,
		NoRetry: r.NoRetry, RetryIn: max(0, r.RetryIn), IsInterrupted: r.IsInterrupted,
		// A middleware may have turned the refusal into a final error.
		IsMismatch: r.IsMismatch && !r.NoRetry,
	}
	if r.Stop != nil {
		f.Stop, _ = fault.Unmarshal(*r.Stop) // If it is damaged, the answer of the call still ends the run.
	}
	return f
}
