// Package queue is the protocol of the queue that registrars keep: its messages, and a [Client] that sends them.
//
// One registrar at a time is the dispatcher of the queue. Each [Request] goes to all registrars, and only that one
// answers. It sends a [Notice] to the nodes that could do waiting work, and these ask for runs with an [Exchange] when
// they have reserved workers. Package dispatch has the rules.
//
// Processes with the same protocol number mix. So a message may get further keys, but no key may change its meaning.
package queue

import (
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/telemetry"
)

// Limits of the protocol.
const (
	// MaxInline is the size of the largest request that a run carries itself. A larger one is stored as parts.
	MaxInline = 16 << 10
	// MaxPart is the size of the largest [Part].
	MaxPart = 256 << 10
)

// The field Moves of a run is its version: of two records, the higher one wins in every store. These steps say how far
// each later record is above that of the [Assignment]. They are fixed, so that a fact from a node names its attempt
// by that field alone.
const (
	CancelVersionStep = 1 // A cancel has been noted.
	ReportVersionStep = 2 // In the reports of the node.
	ReturnVersionStep = 3 // The node has returned it.
)

// An Answer answers a [Request]. Keys 12, 13, 15, 16 and 32 are retired.
type Answer struct {
	Refusal Refusal `cbor:"1,keyasint,omitempty"`
	Why     string  `cbor:"2,keyasint,omitempty"` // The text of the refusal.

	Run      *journal.Run    `cbor:"3,keyasint,omitempty"`  // After Add, Await, and the Cancel of one run.
	Count    int             `cbor:"4,keyasint,omitempty"`  // How many runs a Cancel or a Release has changed, or how many News a Watch has caused.
	More     bool            `cbor:"5,keyasint,omitempty"`  // That is still under way, and the request must be repeated.
	Ended    []identity.UUID `cbor:"11,keyasint,omitempty"` // Some of the runs that Count counts.
	Recalled []identity.UUID `cbor:"70,keyasint,omitempty"` // The runs that a Cancel selects and that may be prefetched. They end when they return.
	Data     []byte          `cbor:"6,keyasint,omitempty"`  // Of the part or the piece.

	Added []Added `cbor:"90,keyasint,omitempty"` // After Adds.

	IsGatewayAway bool `cbor:"30,keyasint,omitempty"` // After an Await of no run: no live node has the name of its Gateway.

	Assigned []Assignment `cbor:"7,keyasint,omitempty"`
	Left     []int        `cbor:"8,keyasint,omitempty"`  // For each Want, roughly how many more runs could begin now.
	Unbegun  []Return     `cbor:"14,keyasint,omitempty"` // The runs of an unsure node that it has not reported as begun.
	Session  Session      `cbor:"34,keyasint,omitzero"`  // After an Exchange with Seen.
	Cancels  []Cancel     `cbor:"35,keyasint,omitempty"` // For the attempts of Exchange.States that have been called lost.
	Position *Position    `cbor:"31,keyasint,omitempty"` // Of the commit that has Assigned.

	Over      []identity.UUID `cbor:"21,keyasint,omitempty"` // The runs of Exchange.Renew and Exchange.Input that the node no longer has.
	SettlesIn []time.Duration `cbor:"22,keyasint,omitempty"` // For each run of Forecast. Negative if it is not known.

	Retried []identity.UUID `cbor:"23,keyasint,omitempty"` // The runs of Exchange.Ended for which that was not the last attempt.
	Crossed []journal.Run   `cbor:"33,keyasint,omitempty"` // Those whose stored ends name a cancel that the node has not reported.
	Tree    TreeState       `cbor:"24,keyasint,omitzero"`
	Waits   []*journal.Wait `cbor:"25,keyasint,omitempty"` // For each of the Waiters. Nil if it is not known.
	Members []identity.UUID `cbor:"26,keyasint,omitempty"` // Some open runs of the list that is the Root of a Tree.

	Schedules []ScheduleState `cbor:"40,keyasint,omitempty"`

	goworker.ReceiptField // After DeclareActors.

	Batch  *Batch  `cbor:"9,keyasint,omitempty"`
	Status *Status `cbor:"10,keyasint,omitempty"`
}

// A Refusal says why the dispatcher has changed nothing.
type Refusal uint8

// The refusals.
const (
	Unknown      Refusal = iota + 1 // It does not know the run, batch, part or name.
	Full                            // The queue has no room.
	NoEndpoint                      // The pool that last had the name lacks the endpoint.
	NotAllowed                      // That pool does not allow the owner.
	AskNode                         // Only a node with such an actor can tell whether the run is acceptable.
	_                               // Retired.
	Invalid                         // The request is wrong.
	NoRoomForKey                    // Idempotency keys have used up their share of the store.
	KeyReused                       // The key belongs to another request.
	KeyClaimed                      // The key is claimed for a run that the store lacks.
	IDReused                        // The id belongs to a run of another owner, actor or request.
	StillAnswers                    // The node of a [Gone] has just answered.
	Stopped                         // The tree, the batch or the owner of the run's parent has been canceled.
	UniqueHeld                      // An open run of another function has the unique text.
	ForeignName                     // A joined machine uses the name of a login outside of its jobs.
	Starting                        // The id or the key belongs to a run that its actor may still refuse.
	Repeated                        // It belongs to an earlier start, whose run a Lookup gets.
	Unserved                        // No dispatcher has confirmed a run that bypasses the queue. Only nodes say this.
)

// isPermanent reports whether every other copy of the same start will be refused, too.
func (r Refusal) isPermanent() bool { return r == KeyReused || r == IDReused || r == Stopped }

// An Add stores a run and its key in one commit. It may be repeated: if the id or the key has a run, the answer has
// that one. The parts of a request that is not stored are removed.
type Add struct {
	Record  journal.RunRecord `cbor:"1,keyasint"`
	Waiting Waiting           `cbor:"2,keyasint"`
	// Checked says that a node has checked the run against a live actor. Pool describes that actor.
	Checked bool  `cbor:"3,keyasint,omitempty"`
	Pool    *Pool `cbor:"4,keyasint,omitempty"`
	// Keys 5 and 6 are retired.

	// GoActor, unless it is zero, is a Go actor that has the endpoint. While it lives, further runs need no check.
	GoActor identity.UUID `cbor:"80,keyasint,omitzero"`

	Way Way `cbor:"7,keyasint,omitempty"`

	// AfterList has the members of the list for which the run waits. A retry may leave them to the store.
	AfterList []identity.UUID `cbor:"26,keyasint,omitempty"`

	Proof Proof `cbor:"91,keyasint,omitzero"`
}

// A Way says what an [Add] asks for. Only a run that is queued has Waiting.
type Way uint8

// The ways.
const (
	Enqueue Way = iota
	AtNode      // The run bypasses the queue, and is stored as assigned to its Node.
	Lookup      // Nothing is stored. The answer has the run of an earlier start, if there is one.
)

// Waiting is what a store keeps of a run only until that begins or ends.
type Waiting struct {
	Request []byte          `cbor:"1,keyasint,omitempty"` // Only nodes can read it. It may have secrets.
	Parts   []identity.UUID `cbor:"2,keyasint,omitempty"` // In place of a Request that exceeds MaxInline.
	Size    int             `cbor:"3,keyasint,omitempty"` // Of the whole request.

	Endpoint   string        `cbor:"4,keyasint,omitempty"`  // The one that the actor must declare.
	Unattended time.Duration `cbor:"5,keyasint,omitempty"`  // How long the run may wait without a reader. Zero means forever.
	Replace    bool          `cbor:"6,keyasint,omitempty"`  // It cancels the older runs of its group.
	AtOnce     int           `cbor:"7,keyasint,omitempty"`  // The limit of its batch, unless that has been changed.
	Limits     *Limits       `cbor:"12,keyasint,omitempty"` // It may be nil in a stored entry.
	Gateway    string        `cbor:"30,keyasint,omitempty"` // As in an [Await], for the client that has queued the run.
	Plan       *Plan         `cbor:"13,keyasint,omitempty"`
	Kind       runopt.Kind   `cbor:"20,keyasint,omitempty"`
	// Span is that of the client, if Replace is set. The cancel of the older runs is its child.
	Span telemetry.Carrier `cbor:"40,keyasint,omitzero"`

	// MinRelease is the first release whose dispatcher may start the run, such as "0.8.0". Empty stands for all.
	MinRelease string `cbor:"70,keyasint,omitempty"`
	// LaterOptions has the options that later releases add. A server drops each field that it does not know when it copies
	// an entry, but keeps these bytes.
	LaterOptions cbor.RawMessage `cbor:"71,keyasint,omitzero"`

	// The dispatcher sets the following fields.

	Order    int64   `cbor:"8,keyasint,omitempty"`  // The position of the run in its group.
	Private  bool    `cbor:"9,keyasint,omitempty"`  // Its pool keeps arguments out of the history.
	Cancel   *Cancel `cbor:"10,keyasint,omitempty"` // Only in stored entries: that of the run, on its way to a node.
	Released bool    `cbor:"11,keyasint,omitempty"` // It has been on hold.

	IsDelayed    bool          `cbor:"14,keyasint,omitempty"` // It waits for its NotBefore.
	Pause        time.Duration `cbor:"19,keyasint,omitempty"` // How long that takes at most. Zero if the client has named a time.
	IsAfterBatch bool          `cbor:"15,keyasint,omitempty"` // Its After is a batch.
	AfterEnd     *Outcome      `cbor:"16,keyasint,omitempty"` // How its After has ended. It waits while this is nil.
	Due          time.Time     `cbor:"17,keyasint,omitzero"`  // Its age counts from here. If zero, it counts from the time in its id.
	Avoid        string        `cbor:"18,keyasint,omitempty"` // The name of a node that does not get it yet.
	Deploy       Deploy        `cbor:"60,keyasint,omitzero"`

	Requeues int           `cbor:"50,keyasint,omitempty"` // How many of its attempts have used up no retry.
	Follows  identity.UUID `cbor:"51,keyasint,omitzero"`  // The run with the same unique text that must end first.
	// Key 52 is retired.
	Losses int `cbor:"54,keyasint,omitempty"` // How many of its Requeues have followed a loss.
	// HasNoInput says that an earlier attempt has got the end of the input, and nothing before that.
	HasNoInput bool `cbor:"55,keyasint,omitempty"`

	// Ahead is the only run of its group that can work before it, or zero if none can. Nil says nothing, so a server
	// may drop it.
	Ahead *identity.UUID `cbor:"53,keyasint,omitempty"`
}

// A Part is a piece of a large request.
type Part struct {
	ID   identity.UUID `cbor:"1,keyasint"`
	Data []byte        `cbor:"2,keyasint"`
	// Earlier has the parts of the same request that were sent before. They are kept for as long as more follow.
	Earlier []identity.UUID `cbor:"3,keyasint,omitempty"`
}

// A Pool says which runs the actors with a name take. The queue remembers it, and so can check runs while there is no
// such actor.
type Pool struct {
	Name       string   `cbor:"1,keyasint"`
	Endpoints  []string `cbor:"2,keyasint,omitempty"` // Nil if they are not known yet.
	NoPrograms bool     `cbor:"3,keyasint,omitempty"` // None of its endpoints runs a program.
	Allow      []string `cbor:"4,keyasint,omitempty"` // The owners who may use it. Nil allows all.
	Private    bool     `cbor:"5,keyasint,omitempty"` // It keeps arguments out of the history.
	MaxQueued  int      `cbor:"6,keyasint,omitempty"` // How many runs may wait. Zero sets no limit.
	OwnerBytes int      `cbor:"7,keyasint,omitempty"` // The same for the bytes of the runs of one owner.
	Node       string   `cbor:"8,keyasint,omitempty"` // The name of its node. It may be empty in a stored note.

	Schedules map[string]PoolSchedule `cbor:"-"` // By endpoint. They travel in a [Declared].
	Owner     string                  `cbor:"-"` // That of Schedules. If empty, it is the [AppOwner].
}

// Allows reports whether owner may use p.
func (p *Pool) Allows(owner string) bool { return p.Allow == nil || slices.Contains(p.Allow, owner) }

// A Subqueue is the runs of one owner that wait for actors with one name, or for the entities of one kind.
type Subqueue struct {
	Actor string `cbor:"1,keyasint"`
	Owner string `cbor:"2,keyasint"`
}

// A Notice tells a node what the dispatcher wants of it. It may be lost, and is repeated while it holds.
type Notice struct {
	Offers []Offer `cbor:"1,keyasint,omitempty"`
	// Expected are runs that the store has at the node. It returns those that it lacks.
	Expected []Return `cbor:"2,keyasint,omitempty"`
	Cancels  []Cancel `cbor:"3,keyasint,omitempty"`
	// AsksPosition asks for an [Exchange] with Seen, even if the node has nothing else to send.
	AsksPosition bool `cbor:"10,keyasint,omitempty"`
	// Recalls asks the node to return the runs of these subqueues that it has prefetched. It is not repeated.
	Recalls []Subqueue `cbor:"70,keyasint,omitempty"`
}

// An Offer says that runs of a subqueue could begin now.
type Offer struct {
	Subqueue  Subqueue         `cbor:"1,keyasint"`
	Runs      int              `cbor:"2,keyasint"` // Roughly how many.
	Endpoints []string         `cbor:"3,keyasint"` // Those that they want.
	Actor     identity.ActorID `cbor:"4,keyasint"` // The node takes runs for it. It is its own, or that of a node that takes none.
	// AsksCode asks for a Want with CodeHash, even if no worker is free.
	AsksCode bool `cbor:"60,keyasint,omitempty"`
}

// An Exchange asks for runs, and says what has become of earlier ones. A node has one under way at a time. It does not
// repeat the Wants of one that has failed.
//
// Its records leave out the arguments, which the store has. With NoArgs, the store must not keep those.
type Exchange struct {
	Node     identity.NodeID     `cbor:"1,keyasint"`
	Wants    []Want              `cbor:"2,keyasint,omitempty"`
	Ended    []journal.RunRecord `cbor:"3,keyasint,omitempty"`
	Returned []Return            `cbor:"4,keyasint,omitempty"`
	// States has the attempts that have begun or changed, and the partial ends that the node remembers; see [Session].
	States []journal.RunRecord `cbor:"8,keyasint,omitempty"`
	// IsUnsure says that an earlier exchange has failed. It asks which runs the node has been given and has not begun.
	IsUnsure bool `cbor:"5,keyasint,omitempty"`
	// Renew has the runs of [Client.Renew]. An exchange with nothing else may be sent at any time.
	Renew []identity.UUID `cbor:"6,keyasint,omitempty"`
	// IsLate says that the runs of Renew have yet to begin, so a canceled one counts as over, too.
	IsLate bool `cbor:"7,keyasint,omitempty"`
	// Seen is the last position that the node or a predecessor has got, or zero. It is nil if the sender does not say.
	Seen *Position `cbor:"20,keyasint,omitempty"`
	// SeenElsewhere has the last position in each of a few other stores, because the node may have returned to one.
	SeenElsewhere []Position `cbor:"21,keyasint,omitempty"`
	// Requeues belong to those runs of Ended that are to wait again without a retry.
	Requeues []Requeue `cbor:"50,keyasint,omitempty"`
	// Input is that of [Client.NoteInput].
	Input *Input `cbor:"51,keyasint,omitempty"`
}

// A Session tells a node when the dispatcher may lack facts that it has confirmed. When Visit changes, the node sends the
// states of its open runs again. When Rollback does, it also sends the ends that it remembers.
type Session struct {
	Visit    int64 `cbor:"1,keyasint,omitempty"` // It changes with the leader term, and after an absence of the node.
	Rollback int64 `cbor:"2,keyasint,omitempty"` // Zero unless the store may have gone back before this term.
}

// A Want asks for runs of a subqueue, for which an actor has reserved workers. Keys 9 and 13 are retired.
type Want struct {
	Subqueue  Subqueue         `cbor:"1,keyasint"`
	Actor     identity.ActorID `cbor:"2,keyasint"`
	Workers   int              `cbor:"3,keyasint,omitempty"`
	Endpoints []string         `cbor:"4,keyasint,omitempty"` // Those of the Offer that the actor serves for this owner.
	Lacks     []string         `cbor:"5,keyasint,omitempty"` // The others.
	Why       string           `cbor:"6,keyasint,omitempty"` // Why it lacks them.
	// Run, unless it is zero, is the only run that is wanted, because a job waits for it.
	Run identity.UUID `cbor:"7,keyasint,omitzero"`
	// Enforces decides the limits of each assigned run, which the node must then enforce. If it is nil, the
	// actor gets no run that needs a lease.
	Enforces *Enforcement `cbor:"8,keyasint,omitempty"`
	// Defaults has the policies that the functions among Endpoints declare.
	Defaults map[string]runopt.Policy `cbor:"10,keyasint,omitempty"`
	// IsFull says that a limit of the node allows no further run of the subqueue. The node repeats it while that holds.
	IsFull bool `cbor:"11,keyasint,omitempty"`
	// IsCordoned says that the cause of IsFull is the cordon of the machine.
	IsCordoned bool `cbor:"12,keyasint,omitempty"`
	// Reloads and CodeHash are those of the actor's [Code]. IsReloading says that new workers are starting.
	Reloads     int    `cbor:"60,keyasint,omitempty"`
	IsReloading bool   `cbor:"61,keyasint,omitempty"`
	CodeHash    string `cbor:"62,keyasint,omitempty"`
	// Prefetch is how many runs the node takes beyond Workers.
	Prefetch int `cbor:"70,keyasint,omitempty"`
}

// A Waiter describes a run that is due and waits, so that the dispatcher need not read its entry.
type Waiter struct {
	Run      identity.UUID `cbor:"1,keyasint"`
	Subqueue Subqueue      `cbor:"2,keyasint"`
	Batch    identity.UUID `cbor:"3,keyasint,omitzero"`
	Wanted   string        `cbor:"4,keyasint"` // Its endpoint, and what else it needs of a node.

	DeployUntil time.Time `cbor:"60,keyasint,omitzero"` // Zero unless it waits for a deploy.
	Until       time.Time `cbor:"61,keyasint,omitzero"` // When it ends if it has not begun, or zero.
}

// A Return says that a node has not begun a run, and never will with this assignment.
type Return struct {
	Run     identity.UUID `cbor:"1,keyasint"`
	Version int           `cbor:"2,keyasint"` // Of the run in its Assignment.

	Mismatch *Mismatch `cbor:"60,keyasint,omitempty"` // Nil if the same actor may take it later.
	// IsBlameless says that the run itself has met no obstacle: its node stops, or has never got it.
	IsBlameless bool `cbor:"61,keyasint,omitempty"`
	// IsEarly says that the node still has an earlier attempt of the run.
	IsEarly bool `cbor:"63,keyasint,omitempty"`
	// IsMissing says that the node knows nothing of the run. If the store has it as begun, it is lost.
	IsMissing bool `cbor:"62,keyasint,omitempty"`
}

// AnyVersion is the Version of a [Return] for a run that bypasses the queue, if the answer to its [Add] has not arrived.
const AnyVersion = -1

// An Assignment gives a run to the node that has asked for it. No other node gets it, unless this one returns it.
type Assignment struct {
	Want    int         `cbor:"1,keyasint"` // The index in Exchange.Wants.
	Run     journal.Run `cbor:"2,keyasint"`
	Waiting Waiting     `cbor:"3,keyasint"`
	// MayMismatch lets the node return the run with a [Mismatch]. Without it, such a run fails.
	MayMismatch bool `cbor:"60,keyasint,omitempty"`
	// MayPrefetch says that the options of the run allow a prefetch, so the node may ask for more of its kind.
	MayPrefetch bool `cbor:"70,keyasint,omitempty"`
}

// A Selection selects the runs for which all of its fields hold that are not zero.
type Selection struct {
	Run   identity.UUID `cbor:"1,keyasint,omitzero"`
	Batch identity.UUID `cbor:"2,keyasint,omitzero"`
	Owner string        `cbor:"3,keyasint,omitempty"` // See [journal.IsOwnedBy].
	Actor string        `cbor:"4,keyasint,omitempty"`
}

// A BatchChange changes a batch that has open runs. With neither Limit nor Paused, it only asks for its state.
type BatchChange struct {
	ID     identity.UUID `cbor:"1,keyasint"`
	Owner  string        `cbor:"2,keyasint,omitempty"` // If not empty, it applies only to the runs of this owner.
	Limit  *int          `cbor:"3,keyasint,omitempty"` // Zero removes the limit.
	Paused *bool         `cbor:"4,keyasint,omitempty"`
}

// A Batch is what the queue knows of a batch.
type Batch struct {
	Limit   int  `cbor:"1,keyasint,omitempty"` // How many of its runs may work at once. Zero means any number.
	Paused  bool `cbor:"2,keyasint,omitempty"`
	Waiting int  `cbor:"3,keyasint,omitempty"` // Including those on hold.
	Held    int  `cbor:"4,keyasint,omitempty"`
	Running int  `cbor:"5,keyasint,omitempty"`
}

// A Status describes the whole queue.
type Status struct {
	Queues     []Queue `json:"queues" cbor:"1,keyasint,omitempty" doc:"One for each name that has queued runs, or for which runs are accepted."`
	Bytes      int64   `json:"bytes" cbor:"2,keyasint,omitempty" doc:"How much room the waiting runs take."`
	MaxBytes   int64   `json:"max_bytes" cbor:"3,keyasint,omitempty" doc:"At this size, further runs are refused."`
	IsDurable  bool    `json:"lasts" cbor:"4,keyasint,omitempty" doc:"Whether the queue is on a disk or in a database. Otherwise it ends with the last registrar."`
	Dispatcher string  `json:"dispatcher" cbor:"5,keyasint,omitempty" doc:"The registrar that gives runs to nodes now."`

	Unknown int          `json:"unknown,omitempty" cbor:"16,keyasint,omitempty" doc:"Runs whose nodes do not answer, also those that were never queued."`
	Silent  []SilentNode `json:"silent,omitempty" cbor:"17,keyasint,omitempty" doc:"Those nodes, at most 256. The one that has been silent longest is first."`

	Hold Hold `json:"hold,omitzero" cbor:"20,keyasint,omitzero" doc:"The latest cause of a hold, while runs are on hold."`

	Schedules *FailingSchedules `json:"-" cbor:"21,keyasint,omitempty"` // Nil in a sample.

	Suspect SuspectSchedules `json:"suspect_schedules,omitzero" cbor:"22,keyasint,omitzero" doc:"The schedules whose cron expressions need review."`
}

// A Queue describes the queued runs of one name.
type Queue struct {
	Actor    string    `json:"actor" cbor:"1,keyasint" doc:"The name of the actors that do the work."`
	Waiting  int       `json:"waiting" cbor:"2,keyasint,omitempty" doc:"Runs that have not begun."`
	Ready    int       `json:"ready" cbor:"3,keyasint,omitempty" doc:"Those among them that need only a worker. The others are on hold, are not due, or wait for their group or batch."`
	Held     int       `json:"held" cbor:"4,keyasint,omitempty" doc:"Those that are on hold, because they may have run already."`
	Running  int       `json:"running" cbor:"5,keyasint,omitempty" doc:"Runs from this queue that nodes have now."`
	Oldest   time.Time `json:"oldest,omitzero" cbor:"6,keyasint,omitzero" doc:"When the oldest waiting run was requested, or became due. Runs that are not due do not count."`
	Actors   int       `json:"actors" cbor:"7,keyasint,omitempty" doc:"How many actors have the name now."`
	Failing  []string  `json:"failing,omitempty" cbor:"8,keyasint,omitempty" doc:"Nodes that get few runs, because theirs fail where those of other nodes do not."`
	Unserved []string  `json:"unserved,omitempty" cbor:"9,keyasint,omitempty" doc:"Why all present actors refuse some of the ready runs. These wait for another actor."`
	Unknown  int       `json:"unknown,omitempty" cbor:"16,keyasint,omitempty" doc:"Those of the running runs whose nodes do not answer."`
	Behind   int       `json:"behind,omitempty" cbor:"17,keyasint,omitempty" doc:"Waiting runs that are not ready, because unknown runs occupy their groups or batches."`
	Later    int       `json:"later,omitempty" cbor:"18,keyasint,omitempty" doc:"Waiting runs that are not due: they wait for a time, or for the end of other runs."`

	Functions []FunctionQueue `json:"functions,omitempty" cbor:"30,keyasint,omitempty" doc:"The same runs by function. Idle functions are listed if a pool has declared them, or runs were queued for them."`
}
