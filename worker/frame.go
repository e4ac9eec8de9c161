package worker

import "encoding/json"

const (
	// Version is the version of the protocol.
	Version = 1
	// MaxFrame is the maximum size of a frame in bytes, without the 4 bytes of its
	// length. [Conn.SetMaxBytes] can raise the limit.
	MaxFrame = 16 << 20
	// Env is the environment variable in which the node passes its [Version] to
	// the worker.
	Env = "TANDEM_WORKER"
	// EnvSlot is the environment variable that holds the worker's slot in its pool,
	// counted from 0.
	EnvSlot = "TANDEM_WORKER_SLOT"
	// EnvConcurrency is the environment variable that says how many jobs the worker
	// gets at once. If it is not set, the worker gets one.
	EnvConcurrency = "TANDEM_WORKER_CONCURRENCY"
	// EnvOutput is the environment variable that lets a worker with several jobs say whose output it writes;
	// see the package comment.
	EnvOutput = "TANDEM_WORKER_OUTPUT"
	// EnvPipes is the environment variable that lists the inodes of the pipes to which that applies.
	EnvPipes = "TANDEM_WORKER_PIPES"
	// EnvKey is the environment variable that holds the key of a worker in a pool with
	// per_key, percent-encoded as in the name of its actor.
	EnvKey = "TANDEM_KEY"
	// EnvKeyOwner is the environment variable that says whose key that is, encoded in the
	// same way. It is empty if the pool has shared_keys.
	EnvKeyOwner = "TANDEM_KEY_OWNER"
	// EnvFence is the environment variable that holds the fencing number of such a worker.
	// A later worker of the same key has a higher one.
	EnvFence = "TANDEM_FENCE"
	// CodeBadRequest is the Code of an error frame if the caller is at fault.
	CodeBadRequest = "bad_request"
	// CodeExpected is the Code of an error frame if the error is one of the endpoint's normal answers.
	CodeExpected = "expected"
)

// A Kind is the kind of a frame.
type Kind string

// The kinds of frames; see the package comment.
const (
	KindHello    Kind = "hello"
	KindCall     Kind = "call"
	KindMessage  Kind = "message"
	KindResult   Kind = "result"
	KindError    Kind = "error"
	KindCancel   Kind = "cancel"
	KindCanceled Kind = "canceled"
	KindPing     Kind = "ping"
	KindPong     Kind = "pong"
	KindCredit   Kind = "credit"
	KindRetire   Kind = "retire"
	KindClean    Kind = "clean"
	KindProgress Kind = "progress"
	KindPart     Kind = "part"
)

// A Feature is an optional part of the protocol. A worker lists its features in hello.
type Feature string

// The features; see the package comment.
const (
	FeatureClean      Feature = "clean"
	FeatureConcurrent Feature = "concurrent"
	FeatureFlow       Feature = "flow"
	FeatureBinary     Feature = "binary"
	FeaturePing       Feature = "ping"
	FeatureSignal     Feature = "signal"
	FeatureSettle     Feature = "settle"
	FeatureNumbers    Feature = "numbers"
	FeatureTags       Feature = "tags"
	FeatureOwners     Feature = "owners"
	FeatureParts      Feature = "parts"
	FeatureFloats     Feature = "floats"
	FeatureRepeats    Feature = "repeats"
)

// A Frame is one message of the protocol. Its Kind decides which fields are set; see
// the package comment.
type Frame struct {
	Kind Kind   `json:"frame"`
	ID   uint64 `json:"id,omitempty"` // identifies the job

	Version   int        `json:"version,omitempty"`
	Endpoints []Declared `json:"endpoints,omitempty"`
	Features  []Feature  `json:"features,omitempty"`
	// LostAfter has the leases of endpoints by their names, like "15m" or "never".
	LostAfter map[string]string   `json:"lost_after,omitempty"`
	Defaults  map[string]Defaults `json:"defaults,omitempty"` // by the names of endpoints
	Schedules []Schedule          `json:"schedules,omitempty"`
	CodeHash  string              `json:"code_hash,omitempty"` // the same for workers that take the same arguments

	Endpoint    string          `json:"endpoint,omitempty"`
	Arg         json.RawMessage `json:"arg,omitempty"`
	Traceparent string          `json:"traceparent,omitempty"`
	Tracestate  string          `json:"tracestate,omitempty"`
	Baggage     string          `json:"baggage,omitempty"`
	DeadlineMS  int64           `json:"deadline_ms,omitempty"`
	Mark        string          `json:"mark,omitempty"`
	JobID       string          `json:"job_id,omitempty"` // see [Info]
	Node        string          `json:"node,omitempty"`
	Caller      string          `json:"caller,omitempty"`
	CallerID    string          `json:"caller_id,omitempty"`
	Token       string          `json:"token,omitempty"`
	Window      int             `json:"window,omitempty"`    // each side's initial credit; 0 means no flow control
	MaxBytes    int             `json:"max_bytes,omitempty"` // the limit of binary values; 0 means no binary frames
	Plain       bool            `json:"plain,omitempty"`     // the argument only begins like the packed ones of a Python function
	Format      string          `json:"format,omitempty"`    // how the argument is written; see the package comment
	ArgSize     int             `json:"arg_size,omitempty"`  // the size of an argument that is sent in parts

	Attempt int    `json:"attempt,omitempty"` // from 1; 0 stands for 1
	Retries int    `json:"retries,omitempty"`
	After   *After `json:"after,omitempty"`
	TickMS  int64  `json:"tick_ms,omitempty"` // the Unix time of Job.Tick, in milliseconds

	AfterURL     string `json:"after_url,omitempty"` // where the job reads the results of After
	AfterToken   string `json:"after_token,omitempty"`
	AfterProblem string `json:"after_problem,omitempty"` // why there is no AfterURL

	Value json.RawMessage `json:"value,omitempty"`
	End   bool            `json:"end,omitempty"` // no more messages come

	// Bytes, if it is not nil, is the argument or value as raw bytes, in place of Arg
	// or Value. It may be empty.
	Bytes []byte `json:"-"`

	Credit int `json:"credit,omitempty"` // the total size of the messages that were consumed

	Type    string `json:"type,omitempty"`
	Message string `json:"message,omitempty"`
	Trace   string `json:"trace,omitempty"`
	Code    string `json:"code,omitempty"` // empty, [CodeBadRequest] or [CodeExpected]

	NoRetry bool  `json:"no_retry,omitempty"` // see [NoRetry]
	RetryMS int64 `json:"retry_ms,omitempty"` // see [Retry]

	Done bool `json:"done,omitempty"` // in an error: the work has succeeded, and something has failed after it
	Late bool `json:"late,omitempty"` // in an error: the deadline of the job had passed

	Interrupted bool `json:"interrupted,omitempty"` // in an error: it only says that work which the job has called was interrupted

	Mismatch bool `json:"mismatch,omitempty"` // the job does not fit the code of the worker, and has not begun
	MayMove  bool `json:"may_move,omitempty"` // in a call: a mismatch returns the run to the queue
	Strict   bool `json:"strict,omitempty"`   // in a call: an unknown member of the argument is a mismatch
	Snooze   bool `json:"snooze,omitempty"`   // see [Snooze]; RetryMS has the delay

	Clean  bool  `json:"clean,omitempty"`  // the job has left no thread or task running
	Others []int `json:"others,omitempty"` // the ids of child processes that belong to other jobs

	Safe    bool   `json:"safe,omitempty"`    // the cancel has reached the job only where its code expects one
	Left    string `json:"left,omitempty"`    // names something that the job has left running
	Helpers []int  `json:"helpers,omitempty"` // the ids of child processes that belong to no job

	Canceller string `json:"canceller,omitempty"`
	Reason    string `json:"reason,omitempty"`   // of a cancel, or why the worker retires
	GraceMS   int64  `json:"grace_ms,omitempty"` // how long the worker has to answer a cancel
}

// Declared describes an endpoint of a worker. If Streams is true, callers open the
// endpoint and exchange messages with it; otherwise they call it.
type Declared struct {
	Name    string `json:"name"`
	Streams bool   `json:"streams,omitempty"`
}

// A BadFrame is the error for input that is not a valid frame. The other side is at
// fault.
type BadFrame struct{ Why string }

// Error returns why the frame is invalid.
func (e *BadFrame) Error() string { return "bad frame: " + e.Why }
