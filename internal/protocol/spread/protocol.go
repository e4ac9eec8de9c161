package spread

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// BacklogEndpoint is the endpoint at which a backlog joins the queue of a pool. It has an item there while its context
// is open. The argument and each message of the opener is a [Demand], and each value of the pool a [Status]. Jobs are
// sent by ordinary calls. Events, spans and metrics leave these contexts out.
const BacklogEndpoint = "pool:backlog"

// ProgramSuffix ends the names of the endpoints at which pools run programs. As with a pipe, it is normal that some of
// their input or output stays unread, so logs leave that out.
const ProgramSuffix = ":exec"

// DefaultEndpoint is the endpoint of a pool of programs, unless its settings name another.
const DefaultEndpoint = "run"

// Function returns the name by which users know an endpoint, which lacks the [ProgramSuffix].
func Function(endpoint string) string { return strings.TrimSuffix(endpoint, ProgramSuffix) }

// Fanout is the number of subscriptions that a backlog opens as soon as a job has to wait.
const Fanout = 16

// A WantedKey is the context key for the endpoints of which a job needs one, as a []string. If the ctx of a search has
// that value, the job does not wait for pools that lack all of them.
type WantedKey struct{}

// An AvoidKey is the context key for the actors that must not get a job, as a []string of name@node.
type AvoidKey struct{}

// A NoWaitKey is the context key that marks a job which must not wait at a pool, even if that has invited it. The
// value is true.
type NoWaitKey struct{}

// An UncachedKey is the context key that makes the search for an entity ask its hosts, instead of relying on where it
// last ran. The value is true.
type UncachedKey struct{}

// ErrAvoided is the error of a job for which only actors of its [AvoidKey] are left.
var ErrAvoided = errors.New("no other node has an actor of that name")

// OwnerOf returns the owner of a caller's jobs: the caller's name up to the first slash. A gateway calls under the name
// of the request's token, and puts the client's own claim after a slash.
func OwnerOf(caller string) string {
	owner, _, _ := strings.Cut(caller, "/")
	return owner
}

// TypeNotAllowed is the label of the error with which a pool or an entity refuses a caller.
const TypeNotAllowed = "pool_not_allowed"

// The tags below are part of the protocol, and some differ from the names of their fields.

// A Demand tells a pool the present state of a backlog.
type Demand struct {
	Jobs       int           `cbor:"jobs,omitempty"`    // How many of its jobs count toward the limits of this pool.
	Waited     time.Duration `cbor:"waited,omitempty"`  // How long its oldest job has waited.
	Replies    []Reply       `cbor:"replies,omitempty"` // To invitations.
	UsesCredit bool          `cbor:"muted,omitempty"`   // It uses credit and wants no invitations, but a new Status.
	NoWake     bool          `cbor:"modest,omitempty"`  // The pool shall start no sleeping worker for it while Jobs is 0.
	Last       bool          `cbor:"last,omitempty"`    // It leaves when the jobs that it has announced have arrived.

	// Only may be set in the first Demand. If the first Status then has an invitation, this caller sends a job without
	// a Reply, and the Demand counts as the last.
	Only *identity.UUID `cbor:"only,omitempty"`

	// Revoke may be set in the first Demand, whose opener then does not join the queue. It is the id of a job's
	// context or of its caller. If that job has no worker yet, the pool refuses it.
	Revoke *identity.UUID `cbor:"recall,omitempty"`
}

// A Reply answers an invitation.
type Reply struct {
	Invitation int `cbor:"call"` // Invitations are numbered from 1.
	// Caller is who sends a job. If it is nil, no job comes, or none any more, and the pool frees the worker.
	Caller *identity.UUID `cbor:"caller,omitempty"`
}

// A Status tells a backlog the present state of its item. A pool sends one at once, with each invitation, and when it
// has counted or refused more jobs.
type Status struct {
	Invitations int           `cbor:"calls,omitempty"` // How many the pool has sent so far. Each is for one job.
	MinWait     time.Duration `cbor:"rival,omitempty"` // The backlog shall decline unless a job has waited for that long.
	Credit      int           `cbor:"pass,omitempty"`  // How many jobs it may have at the pool without invitations.
	Prefetch    bool          `cbor:"early,omitempty"` // The invitations may have come before a worker is free.

	Jobs    int    `cbor:"jobs,omitempty"`    // How many of its jobs the pool counts, including those for open invitations.
	Full    bool   `cbor:"full,omitempty"`    // The pool counts no more than Jobs.
	Refusal []byte `cbor:"refusal,omitempty"` // The encoded error that says why, if Full is set.

	Ahead   int  `cbor:"ahead,omitempty"`   // How many jobs of others come before its newest one.
	Callers int  `cbor:"callers,omitempty"` // How many other callers would take a free worker.
	Busy    int  `cbor:"busy,omitempty"`    // How many workers are busy.
	Of      int  `cbor:"of,omitempty"`      // How many workers the pool has.
	Soon    bool `cbor:"soon,omitempty"`    // A worker is being started.

	// Endpoints has the names of the pool's endpoints, one in each line. Only a first Status without an invitation has
	// them.
	Endpoints string `cbor:"endpoints,omitempty"`
}

// Lacks reports whether the pool is known to have none of these endpoints. It is false for an empty list.
func (s *Status) Lacks(endpoints []string) bool {
	for has := range strings.SplitSeq(s.Endpoints, "\n") {
		if slices.Contains(endpoints, has) {
			return false
		}
	}
	return s.Endpoints != "" && len(endpoints) > 0
}
