package scheduler

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// Rules are the settings of a [Machine]. A field may be zero only if its comment says what zero means.
type Rules struct {
	Workers     int           // The number of slots.
	Concurrency int           // How many jobs a worker runs at once.
	Queue       int           // How many jobs may wait; 0 means none.
	Policy      spread.Policy // How owners share the pool.
	PerJob      bool          // Each worker starts for one job and exits with it.
	Once        bool          // No worker is replaced: the machine closes when one stops or exits.
	Further     int           // How many further workers may run for loans; 0 means none.
	// Variables has the environment variables of each slot, in a comparable form. It is nil if slots have none.
	Variables []string

	MaxJobs   int   // How many jobs a worker gets before it is replaced; 0 means any number.
	MaxMemory int64 // How many bytes a worker may use after a job; 0 means any number.

	CancelTimeout time.Duration // How long a worker may take to answer a cancel, if it is to be kept.
	DrainTimeout  time.Duration // How long the other jobs of a worker may go on after a cancel was ignored, or has broken it.
	IdleTimeout   time.Duration // How long a worker may be idle before it is stopped; 0 means forever.

	PingInterval time.Duration // How long a worker may be silent before it gets a ping; 0 means forever.
	PingTimeout  time.Duration // How long it may take to answer.
	PingBusy     bool          // Workers also get pings while they run jobs.
}

// An Event is the kind of an [Input].
type Event int

// The events.
const (
	Tick       Event = iota // Time has passed.
	Submitted               // There is a new job.
	Joined                  // A caller joins the queue. The machine treats it as a job.
	Confirmed               // A caller that was invited confirms that it sends its job.
	Updated                 // A backlog in the queue has sent a demand.
	Revoked                 // The caller wants the job back, unless it has a worker.
	Canceled                // The job was canceled, or the caller has left the queue.
	Killed                  // Like Canceled, but the job's processes get no time to end. It may follow Canceled.
	Ready                   // The worker can take jobs.
	Unstarted               // The program for a job could not be started, and is gone.
	Answered                // The worker has reported the end of the job.
	Retired                 // The worker must get no more jobs. If there is a job, its cancel has broken the worker.
	Ponged                  // The worker has answered a ping.
	Broken                  // The worker has violated the protocol, or has closed its pipe.
	Exited                  // The worker has ended, with all processes that it has started.
	Configured              // There are new rules. A Commit or a Rollback follows, now or later.
	Aborted                 // The new rules are no longer wanted.
	Closed                  // The pool closes.
	Unstored                // The files of the worker's job could not be stored, and the worker is gone.
	Stored                  // Files were stored, so the disk has room.
	Borrowed                // A caller asks for the seat of a job. The machine treats that like a caller in the queue.
	Cordoned                // The pool takes no new work.
	Uncordoned              // It does so again.
)

// An Outcome is what the end of a job says about the health of its worker.
type Outcome int

// The outcomes.
const (
	Neutral Outcome = iota // The job says nothing, for example because the caller was at fault.
	Success
	Failure
)

// An Input is an event with its details.
type Input struct {
	Event       Event
	Worker, Job uint64

	Caller spread.Caller  // For Submitted, Joined and Borrowed.
	Node   identity.UUID  // For Submitted: that of the caller.
	Demand *spread.Demand // For Updated, and for Joined if the caller is a backlog.
	Rules  *Rules         // For Configured.
	Loan   *Loan          // For Borrowed.

	Keepable bool // For Ready: the worker may stay after a cancel.
	Pingable bool // For Ready: the worker answers pings.

	Outcome Outcome // For Answered, and for Exited with Rules.PerJob.
	Memory  int64   // For Answered: how many bytes the worker uses.
	Dirty   bool    // For Answered: the canceled job may have left threads or processes running.

	Endpoint    string // For Answered.
	ErrorType   string // With the outcome Failure: the type of the error, if the worker names one.
	Settling    bool   // With Dirty: the handler has ended, and the worker will report when the job has become clean.
	Interrupted bool   // For Answered: the cancel may have reached the job where its code did not expect one.
	TimedOut    bool   // For Answered: the job was canceled because its deadline had passed.

	IsFull bool // For Unstored: the disk is full or broken.

	// Survivors, for Exited, means that the kernel has not ended all killed processes yet. The worker's jobs end,
	// but its slot stays occupied until another Exited.
	Survivors bool
}

// An Action is the kind of an [Order].
type Action int

// The actions.
const (
	Start     Action = iota // Start a worker; if there is a job, only for that job.
	Run                     // Give the worker the job.
	Ask                     // Send the worker the cancel of the job, and let it answer.
	Stop                    // End the worker. If there is a job, its cancel is the cause.
	Kill                    // Skip the remaining steps of the ladder when the worker is stopped.
	Ping                    // Send the worker a ping.
	End                     // Return from the job's call. For a waiting caller, Done means that its job has come.
	Invite                  // Invite the waiting caller to send its job.
	Commit                  // The new rules now apply.
	Rollback                // The new rules are dropped.
	Probation               // The slot keeps failing, and gets only trial jobs from now on.
	Tell                    // Send the backlog its status. A Reason says why some of its jobs were refused.
)

// A Reason is how a job ended.
type Reason int

// The reasons.
const (
	Died        Reason = iota // Its worker has failed.
	Done                      // Its worker has reported the end.
	JobCanceled               // It was canceled.
	Refused                   // Too many jobs wait.
	OverShare                 // Too many jobs of its owner wait.
	NoWorker                  // No worker can start.
	PoolClosed                // The pool is closed.
	Collateral                // Its worker was stopped to end another job, or because a cancel has broken it.
	Returned                  // Its caller has revoked it.
)

// A Cause is why a worker is stopped.
type Cause int

// The causes.
const (
	_            Cause = iota
	Cancel             // A canceled job cannot be ended in another way.
	Fault              // The worker is broken.
	Unresponsive       // It has not answered a ping.
	Failing            // Its jobs keep failing, while those of other workers succeed.
	Recycled           // It has reached a limit of the rules, or has retired.
	Idle               // It has had no job for Rules.IdleTimeout.
	Outdated           // It has other rules than the pool.
	Closing            // The pool closes.
	Damaged            // A cancel has probably broken it.
)

// An Order is an action with its details.
type Order struct {
	Action      Action
	Worker, Job uint64
	Slot        int    // For Start and Probation.
	Trial       bool   // For Start: the worker gets the new rules, which are not committed yet.
	Reason      Reason // For End and Tell.
	Cause       Cause  // For Stop.
}

// Stats describe the current state of a [Machine].
type Stats struct {
	Starting, Idle, Busy, Stopping int // Workers.
	Further                        int // Those of them that were started for loans.

	Running   int  // Jobs that have a worker which is not stopping.
	Capacity  int  // How many jobs the rules allow to run at once.
	Suspect   int  // Slots that get only trial jobs.
	Asleep    int  // Slots whose worker was stopped because it was idle.
	Down      bool // No worker is ready, and in every slot the latest start has failed or survivors remain.
	NoStorage bool // The files of jobs keep failing to be stored.

	Queued int // See [spread.Queue.Waiting].
}
