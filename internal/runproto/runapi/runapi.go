// Package runapi connects the typed runs and schedules of package cluster with the code that carries them out.
//
// That code needs a gateway, which programs that import only cluster must not link. So cluster sends an untyped
// [Request] to a [Backend]: one in its process, one behind HTTPS, or that of another node. Requests and answers are
// messages between nodes, so the names of their fields must stay, and a new field of a request is omitted while it is zero.
package runapi

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// DefaultOwner owns the work of nodes that name no owner. Every machine may use its schedules, unless a login has that name.
const DefaultOwner = "go"

// CancelGrace is how long a [Call] waits for the end of its work after a cancel.
//
// Limit (go): Wait for the end of a canceled call of a client or a program: {}. `Call` returns `*TooSlow`.
const CancelGrace = 10 * time.Second

// A Backend makes one try to carry out a request; [Do] repeats it. It is safe for concurrent use.
type Backend interface {
	Try(ctx context.Context, r Request) Answer
}

// A Watcher is a [Backend] that can wait for a run at almost no cost, however long that takes.
type Watcher interface {
	// Watch answers the [Wait] r when its run has ended. It reports false if ctx is done or quit is closed first, or if r needs
	// a try.
	Watch(ctx context.Context, r *Request, quit <-chan struct{}) (_ Answer, ok bool)
}

// An Op is what a request does.
type Op string

// The operations on calls and runs.
const (
	Call     Op = "call"
	Queue    Op = "queue"
	Find     Op = "find"
	List     Op = "list"
	Wait     Op = "wait"
	WaitTree Op = "wait-tree"
	Tree     Op = "tree"
	Cancel   Op = "cancel"
	// QueueAll queues the first of NewRuns, in their order, and may be none. It does not say why it has ended early; a Queue
	// for the next run does.
	QueueAll Op = "queue-all"
	// ReadAfter answers with some lines of [attempt.AfterPath] as its Result.
	ReadAfter Op = "read-after"
)

// The operations on schedules.
const (
	PutSchedule    Op = "put-schedule"
	ListSchedules  Op = "list-schedules"
	PauseSchedule  Op = "pause-schedule"
	ResumeSchedule Op = "resume-schedule"
	RunSchedule    Op = "run-schedule"
	RemoveSchedule Op = "remove-schedule"
)

// IsAboutSchedules reports whether op reads or changes schedules.
func (op Op) IsAboutSchedules() bool {
	switch op {
	case PutSchedule, ListSchedules, PauseSchedule, ResumeSchedule, RunSchedule, RemoveSchedule:
		return true
	default:
		return false
	}
}

// isChange reports whether op changes runs or schedules.
func (op Op) isChange() bool {
	changesSchedule := op.IsAboutSchedules() && op != ListSchedules
	return op == Queue || op == Cancel || changesSchedule
}

// A Request is one operation on an endpoint of the actors with a name.
type Request struct {
	Op Op
	Sender
	Actor     string
	Endpoint  string // Empty for the default endpoint of a program.
	IsProgram bool

	Arg     []byte   // JSON.
	IsBytes bool     // Arg is raw bytes instead, which only a Call can have.
	Command *Command // In place of Arg, for a program.
	Options runopt.Plain

	Run      identity.UUID // For Queue, the id that the new run gets.
	Poll     time.Duration // How long one try of Wait or WaitTree may wait.
	Reason   string        // Of a cancel.
	Kill     bool
	Schedule string // Its name.
	Cursor   string // From the previous page of List or ListSchedules.
	Timing   Timing

	IsChain bool   `cbor:",omitempty"` // A cancel covers the chain of Run.
	States  string `cbor:",omitempty"` // List selects by these, which commas separate, and by Options.Label.

	NewRuns []NewRun `cbor:",omitempty"` // For QueueAll, in place of Run, Arg, Command and Options.

	// These are for ReadAfter.
	Awaited *attempt.Awaited `cbor:",omitempty"`
	Part    string           `cbor:",omitempty"`
	From    int              `cbor:",omitempty"`
}

// isChildRun reports whether the handler of a run queues another with r.
func (r *Request) isChildRun() bool { return r.Op == Queue && r.Parent != identity.UUID{} }

// A Sender says in whose name a request acts. Over HTTPS only User counts, because the token names the owner.
type Sender struct {
	Owner, User string
	Parent      identity.UUID // The run whose handler sends the request, or zero.
	Origin      string        // Names the token that has started Parent; see package work.
	IsOwn       bool          // Owner is that of the node, whose work does not end with the token in Origin.
	Asker       identity.UUID `cbor:"-"` // The node that has sent the request to the backend of another, or zero.
}

// A Command says how to run a program. It has bytes, because its texts need not be UTF-8.
type Command struct {
	Args [][]byte
	Env  map[string][]byte
	Dir  []byte
}

// A Timing says when a schedule queues runs.
type Timing struct{ Cron, Timezone, Overlap string }

// An Answer is the outcome of one try. It may have both an Output and a Failure.
type Answer struct {
	Failure    *Failure
	IsOpen     bool // What the request waits for has not ended yet.
	IsDraining bool // The node that has answered is about to leave.

	Run       identity.UUID // The run that was queued, or the earlier one that stands for it.
	Runs      []Run
	Result    []byte // JSON.
	Output    Output
	Schedules []Schedule
	Cursor    string // It is empty unless Runs or Schedules has a further page.

	// These answer QueueAll.
	Queued   []identity.UUID `cbor:",omitempty"` // As Run, for the first of NewRuns.
	IsUnsure bool            `cbor:",omitempty"` // The others may exist, too.
}

// An Output is what a program has written, and its exit status.
type Output struct {
	Stdout, Stderr []byte
	ExitCode       int
}

// A Run has the fields of cluster.RunInfo.
type Run struct {
	ID, Parent                            identity.UUID
	Actor, Endpoint, Label, State, Reason string
	Canceller                             identity.ActorID
	Attempt                               int
	Progress                              Progress
	Queued, Begun, Ended                  time.Time
}

// Progress is what a run has last reported.
type Progress struct {
	Done, Total int64
	Text        string
}

// A Schedule has the fields of cluster.ScheduleInfo.
type Schedule struct {
	Name    string
	Timing  Timing
	Options runopt.Plain
	Paused  bool
	Next    time.Time
	LastRun identity.UUID
}
