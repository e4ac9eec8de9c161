package queue

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// This file has the messages by which the runs of a silent node get an end.

// BeginWithin bounds the begin of a run whose stored record has KilledAfter, but no Begun. Its node begins it only so
// long after it has sent that record, the [Exchange] that brought the run, or a renewal of it that was confirmed.
const BeginWithin = 20 * time.Second

// Limits are what the client of a queued run has asked for. The dispatcher cannot read them in the request.
type Limits struct {
	LostAfter time.Duration `cbor:"1,keyasint,omitempty"` // Zero is unset, and negative is never.
	Timeout   time.Duration `cbor:"2,keyasint,omitempty"` // Zero is none.
	// IsDefault says that the client has set no timeout, so that of the function replaces Timeout.
	IsDefault bool `cbor:"3,keyasint,omitempty"`
}

// NeedsLease reports whether the client has asked for a lease. l may be nil.
func (l *Limits) NeedsLease() bool { return l != nil && l.LostAfter > 0 }

// An Enforcement says which limits a node enforces for an actor, also while the node is frozen or dead. In each lease,
// zero is unset and negative is never.
type Enforcement struct {
	Leases   bool `cbor:"1,keyasint,omitempty"`
	Timeouts bool `cbor:"2,keyasint,omitempty"`
	// Ladder is how long after its timeout the processes of a run are killed at the latest.
	Ladder time.Duration `cbor:"3,keyasint,omitempty"`

	// A run without a lease of its own gets the first of these that is set.

	ByEndpoint map[string]time.Duration `cbor:"4,keyasint,omitempty"` // The keys are those of Want.Endpoints.
	LostAfter  time.Duration            `cbor:"5,keyasint,omitempty"` // That of the pool or the machine.
	InGroup    time.Duration            `cbor:"6,keyasint,omitempty"` // Only for a run in a group.
}

// Apply sets the lease (LostAfter) and the hard deadline (KilledAfter) of the queued run r. Each is set only if the
// node enforces it, because the dispatcher relies on the work being dead by then. Both are zero if e is nil or the
// client's limits are unknown.
//
// The lease is that of [runopt.Rules.Lease], or else, for runs that take turns in a group, the default for groups. The
// deadline is the timeout plus the time that killing the processes may take (Ladder).
func (e *Enforcement) Apply(r *journal.Run, w *Waiting, rules *runopt.Rules) {
	// A lease is how long the work may go on without a confirmation from the registrars.
	r.LostAfter, r.KilledAfter = 0, 0
	if e == nil || w.Limits == nil {
		return
	}
	lease := rules.Lease(w.Limits.LostAfter, e.ByEndpoint[w.Endpoint], e.LostAfter)
	if r.Group != "" {
		lease = cmp.Or(lease, e.InGroup)
	}
	if e.Leases {
		r.LostAfter = max(0, lease)
	}
	if e.Timeouts && w.Limits.Timeout > 0 {
		r.KilledAfter = max(0, w.Limits.Timeout+max(0, e.Ladder)) // A sum that overflows is no limit.
	}
}

// MaxRenewed is how many runs one renewal may name.
const MaxRenewed = 4096

// Renew asks once to renew the leases of runs that node has. If the error is nil, each lease counts anew from a moment
// before the call, except for the runs in over. The store has an end for these, so they must not begin or go on.
func (c *Client) Renew(ctx context.Context, node identity.NodeID, runs []identity.UUID) (over []identity.UUID, err error) {
	a, err := c.Try(ctx, &Exchange{Node: node, Renew: runs})
	return a.Over, err
}

// MayBegin renews the lease of a run whose work has not begun. It reports false if the run is over or canceled.
func (c *Client) MayBegin(ctx context.Context, node identity.NodeID, run identity.UUID) (bool, error) {
	a, err := c.Try(ctx, &Exchange{Node: node, Renew: []identity.UUID{run}, IsLate: true})
	return err == nil && len(a.Over) == 0, err
}

// Gone says that an instance of a node has ended, and that no process of its runs is left. Its open runs are lost, so
// its ends and returns must be delivered first. An [Exchange] in its name does that.
type Gone struct {
	Node identity.NodeID `cbor:"1,keyasint"`
	// By is Node itself, which stops in order, or its successor on the same machine.
	By identity.NodeID `cbor:"2,keyasint"`
}

// ReportGone returns when the store has no open run of g.Node, and says how many are lost by this call. It may be
// repeated. A successor gets the refusal [StillAnswers] while g.Node answers. Other errors are those of [Client.Ask].
func (c *Client) ReportGone(ctx context.Context, g Gone) (lost int, err error) {
	a, err := c.askUntilDone(ctx, &g)
	return a.Count, err
}

// MaxSilent is how many silent nodes a [Status] names.
const MaxSilent = 256

// A SilentNode is a node that does not answer, and has runs that are unknown.
type SilentNode struct {
	Node      identity.NodeID `json:"node" cbor:"1,keyasint"`
	Runs      int             `json:"runs" cbor:"2,keyasint,omitempty" doc:"Its unknown runs, also those that were never queued."`
	Behind    int             `json:"behind" cbor:"3,keyasint,omitempty" doc:"Queued runs that wait for these in their groups or batches."`
	Since     time.Time       `json:"since" cbor:"4,keyasint" doc:"Since when it is known to be silent."`
	SettlesAt time.Time       `json:"settles_at" cbor:"5,keyasint" doc:"When the last of its runs becomes lost, unless it comes back. An outage of the registrars delays that."`
}
