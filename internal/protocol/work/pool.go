package work

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Pool says what waits and runs in one pool.
type Pool struct {
	// Waiting is how many jobs wait and count here. It leaves out the items that stand for queued runs.
	Waiting float64 `cbor:"1,keyasint,omitempty"`
	Waits   []Wait  `cbor:"2,keyasint,omitempty"` // The longest first.
	Jobs    []Job   `cbor:"3,keyasint,omitempty"` // The oldest first. Only on request.
	Ends    []Ends  `cbor:"4,keyasint,omitempty"` // Since the pool's start.
}

// MaxEnds is for how many endpoints a pool counts jobs.
//
// Limit (history): Functions of a pool that the dashboard plots: {}. Further ones count only for their pool.
const MaxEnds = 256

// Ends counts the jobs of one endpoint.
type Ends struct {
	Endpoint string `cbor:"1,keyasint,omitempty"`
	Counts
}

// Counts counts jobs that have ended in workers.
type Counts struct {
	Ended    int64 `cbor:"2,keyasint,omitempty"`
	Failed   int64 `cbor:"3,keyasint,omitempty"`
	Runs     int64 `cbor:"4,keyasint,omitempty"` // The jobs of runs among Ended.
	WaitedMS int64 `cbor:"5,keyasint,omitempty"` // How long those had waited, all together.
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Ended += other.Ended
	c.Failed += other.Failed
	c.Runs += other.Runs
	c.WaitedMS += other.WaitedMS
}

// Since returns what c has more than earlier.
func (c Counts) Since(earlier Counts) Counts {
	return Counts{max(0, c.Ended-earlier.Ended), max(0, c.Failed-earlier.Failed), max(0, c.Runs-earlier.Runs), max(0, c.WaitedMS-earlier.WaitedMS)}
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
