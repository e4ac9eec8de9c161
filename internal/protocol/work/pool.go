package work

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Pool says what waits and runs in one pool.
type Pool struct {
	// Waiting is how many jobs wait and count here. It leaves out the items that stand for queued runs.
	Waiting int    `cbor:"1,keyasint,omitempty"`
	Waits   []Wait `cbor:"2,keyasint,omitempty"` // The longest first.
	Jobs    []Job  `cbor:"3,keyasint,omitempty"` // The oldest first. Only on request.
	Ends    []Ends `cbor:"4,keyasint,omitempty"` // Since CountID was made, or else since the pool's start.
	// CountID names the count that Ends belong to. A node that begins to count a name anew makes a new one.
	CountID identity.UUID `cbor:"5,keyasint,omitzero"`
}

// An Actor says what waits, runs and has ended on one node for a name that no pool has there: that of Go actors, of
// [TopicPrefix] and a topic, or "entity:KIND". Without a CountID, the node has counted no ended job.
type Actor struct {
	Name    string `cbor:"1,keyasint"`
	Running int    `cbor:"2,keyasint,omitempty"`
	Work    Pool   `cbor:"3,keyasint"`
}

// Actors are the names with work on one node.
type Actors struct {
	All []Actor `cbor:"1,keyasint,omitempty"`
	// IsPartial says that the node has too many names. One that is missing or has no CountID may have had work.
	IsPartial bool `cbor:"2,keyasint,omitempty"`
}

// The work of a topic is that of its subscriptions.
const (
	TopicPrefix  = "topic:"        // Begins the name under which that work counts.
	ReaderPrefix = "topic-reader:" // Begins the name that the registry has for a node with subscriptions.
)

// MaxEnds is for how many endpoints of a name a node counts jobs.
//
// Limit (history): Functions of a pool or actor that the dashboard plots: {}. Further ones count only in its total.
const MaxEnds = 256

// Ends counts the jobs of one endpoint.
type Ends struct {
	Endpoint string `cbor:"1,keyasint,omitempty"`
	Counts
}

// Counts counts jobs that have ended; see [Outcome].
type Counts struct {
	Ended    int64 `cbor:"2,keyasint,omitempty"`
	Failed   int64 `cbor:"3,keyasint,omitempty"`
	Runs     int64 `cbor:"4,keyasint,omitempty"` // The jobs of runs among Ended.
	WaitedMS int64 `cbor:"5,keyasint,omitempty"` // How long those had waited, all together.
	Timed    int64 `cbor:"6,keyasint,omitempty"` // For how many jobs TookUS stands. It is an estimate of those that had begun.
	TookUS   int64 `cbor:"7,keyasint,omitempty"` // How long they ran in microseconds, all together.
}

// An Outcome says how a job has ended. A job is a call, a task, a message, an attempt of a run, or a value of a topic for
// one subscription. Work that was refused is none.
type Outcome uint8

// The outcomes. docs/monitoring.md explains them.
const (
	Succeeded Outcome = iota
	Failed            // Also by a deadline, or by the loss of its caller's node.
	Canceled
	Snoozed
	Outcomes = iota // How many there are.
)

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Ended += other.Ended
	c.Failed += other.Failed
	c.Runs += other.Runs
	c.WaitedMS += other.WaitedMS
	c.Timed += other.Timed
	c.TookUS += other.TookUS
}

// Since returns what c has more than earlier.
func (c Counts) Since(earlier Counts) Counts {
	return Counts{
		max(0, c.Ended-earlier.Ended), max(0, c.Failed-earlier.Failed), max(0, c.Runs-earlier.Runs),
		max(0, c.WaitedMS-earlier.WaitedMS), max(0, c.Timed-earlier.Timed), max(0, c.TookUS-earlier.TookUS),
	}
}

// AddEnds adds e to the item of all with its endpoint, or appends it.
func AddEnds(all []Ends, e Ends) []Ends {
	for i := range all {
		if all[i].Endpoint == e.Endpoint {
			all[i].Add(e.Counts)
			return all
		}
	}
	return append(all, e)
}

// A Wait says how long the oldest job of a backlog has waited at most. A pool does not learn that another one has taken
// that job, so the shortest Wait of a backlog is the true one.
type Wait struct {
	Backlog identity.UUID `cbor:"1,keyasint,omitzero"` // If zero, Age is exact, and that of a job without a backlog.
	Age     time.Duration `cbor:"2,keyasint,omitempty"`
	HasJobs bool          `cbor:"3,keyasint,omitempty"` // Some of its jobs count at this pool.
}

// A Job is a job that has a worker.
type Job struct {
	Context  identity.UUID    `cbor:"1,keyasint"`
	Opener   identity.ActorID `cbor:"2,keyasint"`
	Endpoint string           `cbor:"3,keyasint,omitempty"`
	Since    time.Time        `cbor:"4,keyasint"`
	CPU      *time.Duration   `cbor:"5,keyasint,omitempty"` // Nil if it is unknown.
	Memory   int64            `cbor:"6,keyasint,omitempty"` // In bytes. Zero if it is unknown.
	IsShared bool             `cbor:"7,keyasint,omitempty"` // Its worker has had other jobs at the same time.
	IsRun    bool             `cbor:"8,keyasint,omitempty"`

	// Measure sets CPU and Memory, which may take milliseconds. It is not sent, and may be nil.
	Measure func(*Job) `cbor:"-"`
}

// LongestWait returns how long the oldest job has waited, given the waits at all pools of a name.
func LongestWait(waits []Wait) (longest time.Duration) {
	backlogs := make(map[identity.UUID]Wait)
	for _, w := range waits {
		if w.Backlog == (identity.UUID{}) {
			longest = max(longest, w.Age)
			continue
		}
		if other, ok := backlogs[w.Backlog]; ok {
			w.Age, w.HasJobs = min(w.Age, other.Age), w.HasJobs || other.HasJobs
		}
		backlogs[w.Backlog] = w
	}
	for _, w := range backlogs {
		if w.HasJobs {
			longest = max(longest, w.Age)
		}
	}
	return longest
}
