// Package remote runs jobs on a cluster for the commands, and follows runs.
//
// A command uses only the API of a gateway. One that has joined its cluster as a node serves that gateway to itself, so
// output, exit codes and Ctrl-C are the same on both ways. Errors have the exit codes and hints of package cli.
package remote

import (
	"context"
	"io"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/transfer"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// A Cluster is a command's connection to a cluster. It is safe for concurrent use. Only viaGateway and tests implement it.
type Cluster interface {
	// List, Find and Attach are those of [runs.Client].
	List(ctx context.Context, q journal.RunQuery) (journal.RunList, error)
	Find(ctx context.Context, id string) (journal.Run, error)
	Attach(ctx context.Context, run journal.Run, v runs.View, r runs.Reader) (runs.End, error)
	// ListWithRetries is like List, and also maps the ids of retried runs to those of the new runs.
	ListWithRetries(ctx context.Context, q journal.RunQuery) (journal.RunList, map[identity.UUID]identity.UUID, error)
	// Jobs lists the jobs and runs that run or wait now.
	Jobs(ctx context.Context, q listing.Query) (listing.List, error)
	// Names returns the names of the actors that are up.
	Names(ctx context.Context) ([]string, error)
	// Queues counts the queued runs of each name.
	Queues(ctx context.Context) (queue.Status, error)
	// Explain says who has stopped what has that id.
	Explain(ctx context.Context, id string) (*api.Explained, error)
	// CancelActor cancels the newest actor of that name, or all of them.
	CancelActor(ctx context.Context, name string, all bool, why api.Why) (Canceled, error)
	// CancelID cancels whatever has that id, and waits for its end.
	CancelID(ctx context.Context, id string, why api.Why) (runs.Stopped, error)
	// CancelOwner cancels all work of owner, and waits for its end.
	CancelOwner(ctx context.Context, owner string, why api.Why) (Canceled, error)
	// CancelBatch cancels the runs of a batch as one cancel, and returns their number when they have ended.
	CancelBatch(ctx context.Context, batch identity.UUID, reason string, kill bool) (int, error)
	// Batches returns the client for batches.
	Batches() Batches
	// Schedules returns the client for schedules.
	Schedules() Schedules
	// WorkForParent is called once, before any work. If this process is a part of a job, its work then belongs to that
	// job's trace and tree. Unless it is a run, it also ends with that job's cancel as its cause.
	WorkForParent()
	// Group returns a ctx for many jobs. When ctx is done, they end by one cancel, which has that id. The caller must
	// call release when they have ended. isBatch says that the jobs are detached runs, and id is that of their batch.
	Group(ctx context.Context, id identity.UUID, isBatch bool) (_ context.Context, release func())

	// execute gives the job of e to an actor, and waits for its end. If the job is a run, execute only starts it.
	execute(ctx context.Context, e *execution) error
	// feedRun sends all input of from to a run that was started with spec, and then ends that input.
	feedRun(ctx context.Context, run journal.Run, spec job.Spec, from source) error
	// arguments returns those of a run, or nil if they cannot be read.
	arguments(ctx context.Context, run journal.Run) []byte
	// tree counts the runs of the tree of root.
	tree(ctx context.Context, root journal.Run) (runs.Tree, error)
	// cancelRun cancels a run, and waits for its end.
	cancelRun(ctx context.Context, run journal.Run, why api.Why) error
}

// A Job is work for an actor.
type Job struct {
	Actor    string
	Endpoint string // If empty, "run", or else the endpoint with the actor's name.

	Program bool       // The user has given arguments or input for a program.
	Args    []string   // The arguments of a program.
	JSON    value.JSON // The argument of an endpoint, or nil.
	Merge   bool       // See [job.ExecArgs].

	// Only programs take these, see [job.ExecArgs].
	Env      map[string]string
	Dir      string
	Send     []string // Local files and directories.
	Exclude  []string // Patterns for what Send leaves out.
	Fetch    []string
	Into     string    // The local directory for Fetch; if empty, the current one.
	Progress io.Writer // A terminal that shows how far a long transfer is; may be nil.
	// FetchLog knows what the other jobs of a batch have fetched, and this job by Key. It may be nil.
	FetchLog *transfer.FetchLog
	Key      transfer.JobID
	Filled   []string // See [transfer.Paths].

	Stdin          io.Reader // If nil, the work finds its input ended.
	StdinIsJSON    bool      // Each line for an endpoint is a JSON value, not text.
	Stdout, Stderr io.Writer
	Logs           bool // Stderr also gets what a function prints.

	runopt.Options // All but Timeout are for runs.

	InBatch    bool          // One of many jobs. Its wait for a worker does not count for the timeout.
	Kill       bool          // A cancel or the timeout leaves no time to clean up.
	Unattended time.Duration // If not zero, the job is a run.
	Detach     bool          // Print the id of the run in place of its output.
	Queue      bool          // The run gets its id at once, and waits for a worker in the cluster.
	Batch      identity.UUID
	Repeats    identity.UUID // The earlier run of Batch whose job this run does again. [Wait] then ignores its failure.
	AtOnce     int           // The limit of Batch, see [job.Spec].
	IsTied     bool          // The user has not asked for a run, so it is canceled however this command ends.

	// ChosenID, unless it is zero, is the id that the user wants for the queued run.
	ChosenID identity.UUID
	// RunID, unless it is zero, repeats the start of that queued run, which may exist.
	RunID identity.UUID
	// OnQueue is called before a queued run is sent, and may be nil. id is zero if the gateway will choose it, so that the
	// start cannot be repeated. After an error, nothing is sent.
	OnQueue func(id identity.UUID) error

	// Note gets a line for the user if the job waits long for a worker. It must not block, and may be nil.
	Note func(line string)
	// OnOutage gets the lines about a run that cannot be reached. It must not block. If it is nil, Stderr gets them.
	OnOutage func(line string)
	// OnWait is called if the job has to wait for a worker, and OnBegin when it gets one. They run on the goroutine
	// of [Exec], may be called more than once, and may be nil.
	OnWait  func(work.Waiting)
	OnBegin func()
	// OnRun is called in the same way when the job has become a run, which may be queued.
	OnRun func()
	// OnRetry is called in the same way when all output so far is that of failed attempts.
	OnRetry func()
	// Links returns the dashboard, for the link to a run that has started. It may be nil.
	Links func() weblink.Base
}

// A Result says what is known of a job that has ended, even if it has failed.
type Result struct {
	ID      identity.UUID // Zero unless an actor has accepted the job, or its run may exist.
	Exit    job.Exit      // How the program has ended, if the job ran one.
	Stack   string        // The stack trace of a failure or of a cancel, if the work has reported one.
	Node    string        // The node that has run the job, if that is known.
	Took    time.Duration // How long a run that was followed has worked.
	Refusal Refusal
	Inputs  transfer.Inputs // What a job with a FetchLog has sent.
}
