package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// Service is the name under which a node offers its manager.
const Service = job.Service

// Window is how many messages may be on their way from the work to its manager, or from there to a reader.
const Window = 8

// The endpoints of a manager. Manager.serve in package manager binds each to its method.
const (
	StartRun  = cluster.Func[StartRequest, journal.Run]("start")
	AttachRun = cluster.Task[Attachment, journal.Run, cluster.None, Update, cluster.None]("attach")
	SendToRun = cluster.Func[InputRequest, bool]("send")
	CancelRun = cluster.Func[Cancellation, journal.Run](work.CancelRunEndpoint)
	QueueRun  = cluster.Func[StartRequest, journal.Run]("queue")
	HasLog    = cluster.Func[identity.UUID, bool]("has-log")
	HasRun    = cluster.Func[identity.UUID, bool]("has-run") // Also one that its actor may still refuse.
	// CancelBatch reaches only the runs that the node has.
	CancelBatch = cluster.Func[BatchCancellation, BatchCanceled](work.CancelBatchEndpoint)
)

// Forever is the [job.Spec.Unattended] of a run that needs no reader.
const Forever = time.Duration(math.MaxInt64)

// DefaultTimeout is how long a run may take unless its [job.Spec] says otherwise.
//
// Limit (runs): Duration of a run: {}. The run is canceled. Setting: `--timeout`, `X-Request-Timeout`.
const DefaultTimeout = 24 * time.Hour

// ParseUnattended parses how long a run may go on without a reader: a duration like 30s, a number of seconds, or
// "forever".
func ParseUnattended(text string) (time.Duration, error) {
	if strings.EqualFold(text, "forever") {
		return Forever, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	d, err := duration.Parse(text)
	if err != nil || d < 0 {
		return 0, errors.New("want a duration like 30s, or forever")
	}
	return d, nil
}

// CheckSpec returns an error that matches [cluster.ErrMisuse] if s is not valid for a run.
func CheckSpec(s *job.Spec) error {
	if err := s.CheckRun(); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrMisuse, err)
	}
	return nil
}

// A StartRequest asks for a run in the name of the caller.
type StartRequest struct {
	ID    identity.UUID
	Actor identity.ActorID // A queued run is checked against it, and may go to any actor with its name.
	Spec  job.Spec
}

// A View says which output a reader wants.
type View struct {
	After    uint64  `cbor:",omitempty"` // The frames after this number.
	Tail     *uint64 `cbor:",omitempty"` // If not nil, limits how many existing values or lines are sent.
	NoFollow bool    `cbor:",omitempty"` // Only the frames that exist already.
	OnlyEnd  bool    `cbor:",omitempty"` // No frames. Such a reader does not keep the run going.
	// Attempt asks only for the output and the end of that attempt. Zero follows the run, from the last attempt that
	// has begun, or from that of After. Managers do not get it.
	Attempt int `cbor:"-"`
	// Logs adds what a function has printed, as frames of the kinds Stdout and Stderr. Its messages then have other
	// numbers.
	Logs bool `cbor:",omitempty"`
}

// An Attachment asks for the output of a run.
type Attachment struct {
	ID   identity.UUID
	View View
	// IsRun says that ID names a run, although it looks like the id of a log; see [queue.MayBeLogID].
	IsRun bool `cbor:",omitempty"`
	// IsOver says that the reader has seen the stored end, which the node may not know to be final yet.
	IsOver bool `cbor:",omitempty"`
}

// An Update is a message to a reader. It has frames, progress, an announcement, or the End as the last message.
type Update struct {
	Frames  Block  `cbor:",omitzero"`
	Dropped uint64 `cbor:",omitempty"` // How many frames before these are no longer kept.
	Skipped uint64 `cbor:",omitempty"` // See [Reader.Skipped].
	End     *End   `cbor:",omitempty"`
	Moved   bool   `cbor:",omitempty"` // The queued run has begun or waits again. End.Run says where to attach next.
	Offer   int    `cbor:",omitempty"` // Announces the size of the next message, which waits for the reader's answer.
	InLog   bool   `cbor:",omitempty"` // See [Frame].InLog.

	Progress *journal.Progress `cbor:",omitempty"`
}

// Size returns how many bytes of output and result u has. The last message, which has End, carries no frames.
func (u *Update) Size() int {
	if u.End != nil {
		return len(u.End.Result)
	}
	return len(u.Frames.Data)
}

// An End is the last message to a reader. With [View.NoFollow], the run may still be running.
type End struct {
	Run       journal.Run
	Result    []byte    `cbor:",omitempty"` // JSON.
	NoResult  bool      `cbor:",omitempty"` // The run had a result, which is no longer kept.
	Exit      *job.Exit `cbor:",omitempty"` // Of a [job.Spec.Program] that has ended by itself.
	Source    string    `cbor:",omitempty"` // Of a failure, as in [cluster.RemoteError].
	ErrorType string    `cbor:",omitempty"` // The Type of that RemoteError.
	Stack     string    `cbor:",omitempty"` // The stack trace of a failure or of a cancel.
	// IsRejected says that the argument does not fit the actor, or that a Go actor has returned worker.BadRequest.
	IsRejected bool `cbor:",omitempty"`
}

// An InputRequest is an Input for one run. The result says whether the run still takes input.
type InputRequest struct {
	ID    identity.UUID
	Input job.Input
}

// A Cancellation cancels a run in the name of the caller.
type Cancellation struct {
	ID     identity.UUID
	Reason string `cbor:",omitempty"`
	Kill   bool   `cbor:",omitempty"`
	// A manager that passes a cancel on names its canceller and its wave.
	By   identity.ActorID `cbor:",omitzero"`
	Wave identity.UUID    `cbor:",omitzero"`
	// Span is the latest span of the cancel. It travels as the trace of the call, so that the spans of the receiver
	// follow it.
	Span  telemetry.Carrier `cbor:"-" json:"-"`
	Proof queue.Proof       `cbor:",omitzero"`
}

// Cause returns the cause with which to cancel the work. ctx is that of the endpoint that has received c. Unless c is
// passed on for somebody else, the canceller is the endpoint's caller, and the cancel gets a new id (Wave).
func (c *Cancellation) Cause(ctx context.Context) *cluster.Canceled {
	call, _ := cluster.Current(ctx)
	why := &cluster.Canceled{Canceller: cmp.Or(c.By, call.Peer), Wave: cmp.Or(c.Wave, identity.New()), Span: telemetry.Inject(ctx), Kill: c.Kill}
	if c.Reason != "" {
		why.Cause = errors.New(c.Reason)
	}
	return why
}

// A BatchCancellation cancels the runs of a batch in the name of the caller.
type BatchCancellation struct {
	Batch  identity.UUID
	Owner  string `cbor:",omitempty"` // If not empty, only the runs of this owner.
	Reason string `cbor:",omitempty"`
	Kill   bool   `cbor:",omitempty"`
	// Wave is the id of the cancel.
	Wave  identity.UUID `cbor:",omitzero"`
	Proof queue.Proof   `cbor:",omitzero"`
}

// forRegistrars returns b in the form that registrars take.
func (b *BatchCancellation) forRegistrars() queue.Cancel {
	return queue.Cancel{Batch: b.Batch, Owner: b.Owner, Reason: b.Reason, Kill: b.Kill}
}

// A BatchCanceled is the answer to a BatchCancellation. It comes when the canceled runs have ended.
type BatchCanceled struct {
	Runs    int             // How many runs were canceled.
	Queued  []identity.UUID `cbor:",omitempty"` // Those of them that came from the queue.
	Overdue *OverdueError   `cbor:",omitempty"` // One of the runs that have not ended all the same.
}
