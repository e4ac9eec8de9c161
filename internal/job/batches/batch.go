// Package batches finds, counts, changes, cancels and repeats the runs of a batch, for commands and gateways.
//
// A batch is the runs that have one [journal.Run.Batch]. The store counts them whenever one changes, and keeps the size
// that their client has announced. The queue has the limit and the pause. Each of these is kept for one owner, and
// the id of a batch means only the runs of the caller if the caller has any.
package batches

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Selection is the runs that an id or a label stands for.
type Selection struct {
	ID        identity.UUID `json:"id,omitzero" cbor:"1,keyasint,omitzero" doc:"The id of the batch. It is missing if a label stands for runs without a batch."`
	OnlyLabel string        `json:"only_label,omitempty" cbor:"2,keyasint,omitempty" doc:"Only the runs with this label are meant. That is so if they have no batch, or if their batch has other runs, too."`
	OnlyBy    string        `json:"only_by,omitempty" cbor:"3,keyasint,omitempty" doc:"Only the runs of this owner are meant."`
}

// Query returns a query for the runs of s. Without an ID, it also selects runs that [Selection.Has] rejects.
func (s Selection) Query() journal.RunQuery {
	return journal.RunQuery{Batch: s.ID, Label: s.OnlyLabel, By: s.OnlyBy}
}

// Has reports whether run, a result of [Selection.Query], belongs to s. A selection without an ID means only runs
// outside any batch, which a query cannot express.
func (s Selection) Has(run *journal.Run) bool {
	return s.ID != identity.UUID{} || run.Batch == identity.UUID{}
}

// IsBatch reports whether s has all runs that its owner has in a batch.
func (s Selection) IsBatch() bool { return s.OnlyLabel == "" }

// Name describes s for use in messages: a whole batch, a label outside any batch, or a label within a batch.
func (s Selection) Name() string {
	switch {
	case s.IsBatch():
		return "batch " + journal.Short(s.ID)
	case s.ID == identity.UUID{}:
		return fmt.Sprintf("label %q", s.OnlyLabel)
	}
	return fmt.Sprintf("label %q in batch %s", s.OnlyLabel, journal.Short(s.ID))
}

// A Batch describes the runs of a [Selection].
type Batch struct {
	Selection `cbor:"1,keyasint"`
	Label     string `json:"label,omitempty" cbor:"2,keyasint,omitempty" doc:"The label, if all runs have the same one."`
	By        string `json:"by,omitempty" cbor:"3,keyasint,omitempty" doc:"The owner, if all runs have the same one."`
	Actor     string `json:"actor,omitempty" cbor:"4,keyasint,omitempty" doc:"The name of the actor, if all runs have the same one."`

	State string        `json:"state" cbor:"5,keyasint" enum:"running,queued,unknown,canceled,lost,deadline,error,ok" doc:"The first of these states in which a run is. It is unknown in place of ok if there is a doubt, or if jobs are missing."`
	Run   identity.UUID `json:"run,omitzero" cbor:"6,keyasint,omitzero" doc:"The newest run that is in this state."`
	Over  bool          `json:"over" cbor:"7,keyasint,omitempty" doc:"Whether all runs are known to have ended, and adding is false. A client may still add others."`

	Total    int       `json:"total" cbor:"8,keyasint,omitempty" doc:"The sum of the counts."`
	Done     int       `json:"done" cbor:"9,keyasint,omitempty" doc:"How many of these runs have ended."`
	Counts   RunCounts `json:"counts" cbor:"10,keyasint"`
	Repeated int       `json:"repeated" cbor:"11,keyasint,omitempty" doc:"Failed runs that a later run repeats. No other number includes them."`

	Size    int  `json:"size,omitempty" cbor:"15,keyasint,omitempty" doc:"How many jobs its client has announced."`
	Missing int  `json:"missing,omitempty" cbor:"16,keyasint,omitempty" doc:"How many of these have no run. The total does not include them."`
	Adding  bool `json:"adding,omitempty" cbor:"17,keyasint,omitempty" doc:"Whether jobs are missing, and the client has added a run or set the size in the last 15 seconds."`

	Since time.Time `json:"since" cbor:"12,keyasint" doc:"When the first run was requested."`
	Ended time.Time `json:"ended,omitzero" cbor:"13,keyasint,omitzero" doc:"When the last run ended, if all are over."`
	Doubt string    `json:"doubt,omitempty" cbor:"14,keyasint,omitempty" doc:"Why runs may be missing, or why paused, at_once and held may be wrong."`

	Paused bool `json:"paused" cbor:"-" doc:"Whether its queued runs are kept from beginning."`
	AtOnce int  `json:"at_once,omitempty" cbor:"-" doc:"How many of its queued runs may work at once, if there is a limit."`
	Held   int  `json:"held,omitempty" cbor:"-" doc:"How many queued runs are on hold, because they may have run already."`
}

// Lack says how many jobs of b are missing.
func (b *Batch) Lack() string {
	return fmt.Sprintf("no run was queued for %d of its %d jobs", b.Missing, b.Size)
}

// RunCounts has the number of runs in each state.
type RunCounts struct {
	Queued   int `json:"queued"`
	Running  int `json:"running"`
	OK       int `json:"ok"`
	Error    int `json:"error"`
	Canceled int `json:"canceled"`
	Deadline int `json:"deadline"`
	Lost     int `json:"lost"`
	Unknown  int `json:"unknown"`
}

// Of returns the count of a state. Any other text counts as unknown.
func (c *RunCounts) Of(state string) *int {
	switch state {
	case journal.RunQueued:
		return &c.Queued
	case journal.RunRunning:
		return &c.Running
	case journal.RunOK:
		return &c.OK
	case journal.RunFailed:
		return &c.Error
	case journal.RunCanceled:
		return &c.Canceled
	case journal.RunDeadline:
		return &c.Deadline
	case journal.RunLost:
		return &c.Lost
	}
	return &c.Unknown
}

// Open returns how many runs have not ended.
func (c *RunCounts) Open() int { return c.Queued + c.Running + c.Unknown }

// Failed returns how many runs have ended without a success.
func (c *RunCounts) Failed() int { return c.Error + c.Canceled + c.Deadline + c.Lost }

// Text lists the counts that are not zero, like "2 running, 7 ok".
func (c *RunCounts) Text() string {
	var counts []string
	for _, state := range journal.RunStates {
		if n := *c.Of(state); n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return strings.Join(counts, ", ")
}

// Errors of a [Client]. Those that match [cluster.ErrUnreachable] instead say that the answer is not known.
var (
	ErrUnknown   = errors.New("no such batch")
	ErrAmbiguous = errors.New("several batches may be meant")
	ErrNotQueued = errors.New("the queue has no run of the batch")
	ErrNoDigits  = errors.New("lists cannot find a batch by its last digits; give its whole id")
	ErrInvalid   = errors.New("the request is wrong")
)

// A textError has its own text, and matches a standard error.
type textError struct {
	text string
	kind error
}

func errorf(kind error, format string, args ...any) error {
	return &textError{fmt.Sprintf(format, args...), kind}
}

func (e *textError) Error() string { return e.text }

// Unwrap returns the standard error.
func (e *textError) Unwrap() error { return e.kind }
