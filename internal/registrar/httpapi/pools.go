package httpapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Pools lists the pools, the queues, and the Go actors, kinds of entities and topics that have had work, by name.
type Pools struct {
	Head
	Pools      []NamedPool       `json:"pools" doc:"Sorted by name."`
	QueueError string            `json:"queue_error,omitempty" doc:"Why queued runs are not counted."`
	QueueHold  string            `json:"queue_hold,omitempty" doc:"Why runs are on hold. Absent if none is."`
	QueueLasts *bool             `json:"queue_lasts,omitempty" doc:"Whether the queue is on a disk or in a database. Absent if there is a queue_error."`
	Silent     []identity.NodeID `json:"silent,omitempty" doc:"Nodes that may have pools or actors, and did not answer in time."`

	QueueBytes    int64 `json:"queue_bytes,omitempty" doc:"How much room all queued runs take."`
	QueueMaxBytes int64 `json:"queue_max_bytes,omitempty" doc:"At this size, further runs are refused."`

	Unknown []queue.SilentNode `json:"unknown,omitempty" doc:"The nodes whose runs are unknown, of any pool."`
}

// A NamedPool sums up the work of one name: that of its pools, Go actors, entities or subscriptions, and its queued runs.
type NamedPool struct {
	Name        string         `json:"name" doc:"A pool with per_key and a kind of entities have kind: before their names, and a topic has topic:."`
	Type        string         `json:"type,omitempty" enum:"pool,actor,entity,topic" doc:"What does the work. Only a pool has workers. Absent if that is unknown."`
	Workers     int            `json:"workers" doc:"How many workers the pools can have."`
	Busy        int            `json:"busy" doc:"Workers that have a job."`
	Idle        int            `json:"idle" doc:"Workers that wait for one."`
	Waiting     int            `json:"waiting" doc:"Jobs that wait at their callers, at the pools or in mailboxes, values that subscriptions have yet to read, and queued runs that are due. Each counts once."`
	Running     int            `json:"running" doc:"Jobs and runs that have a worker, or whose handler runs. If uncounted is set, only the runs from the queue that nodes have."`
	WaitSeconds *float64       `json:"wait_seconds,omitempty" doc:"How long the oldest of them has waited, or 0 if none waits. Absent if it is unknown, as for a topic."`
	Down        int            `json:"down,omitempty" doc:"How many of the pools have no working worker, or cannot store the files of jobs."`
	Partial     bool           `json:"partial,omitempty" doc:"A node with that name is silent or does not count its work, or had no room to count it in the last hour, so the numbers may be too low."`
	Uncounted   bool           `json:"uncounted,omitempty" doc:"That holds for all of its nodes, so only its queued runs are known."`
	LastMinute  *JobCounts     `json:"last_minute,omitempty" doc:"The sum of the samples of the last minute. Absent if none has counts."`
	LastHour    *JobCounts     `json:"last_hour,omitempty" doc:"The same for the last hour."`
	Queue       *queue.Queue   `json:"queue,omitempty" doc:"The queued runs, if runs are accepted for the name."`
	Nodes       []journal.Pool `json:"nodes" doc:"The pools. Their waiting and share leave out queued runs."`
	History     []PoolSample   `json:"history,omitempty" doc:"With history=true: a sample for every 10 seconds of the last hour, the oldest first. Times of which this registrar knows nothing have none."`
	Functions   []PoolFunction `json:"functions,omitempty" doc:"With name and history=true: its endpoints, sorted by name."`
	Jobs        []PoolJob      `json:"jobs,omitempty" doc:"With name: the oldest running jobs, at most 256 of a node and 1000 in all."`

	// ends is what has ended since the previous sample. In an answer, it only names the endpoints.
	ends []work.Ends
}

// A PoolJob is a job or a run that has a worker, or whose handler runs.
type PoolJob struct {
	Job         identity.UUID `json:"job" doc:"The id of the job or the run, as its client knows it."`
	Run         bool          `json:"run,omitempty" doc:"It is a run."`
	Context     identity.UUID `json:"context" doc:"The id of this attempt."`
	By          string        `json:"by" doc:"Who started it, and after a slash for whom."`
	Node        string        `json:"node" doc:"The name of the worker's node."`
	Endpoint    string        `json:"endpoint"`
	Since       time.Time     `json:"since" doc:"When it got its worker."`
	CPUSeconds  *float64      `json:"cpu_seconds,omitempty" doc:"Processor time in user and system mode of the worker and all its descendants, including those that have ended, in steps of 0.01. It counts from the start of a program (protocol lines), and otherwise from 50 ms after the start of the job. Absent if it is unknown, as for Go actors and on other systems than Linux."`
	MemoryBytes int64         `json:"memory_bytes,omitempty" doc:"Resident memory of the worker and all its descendants now, including what the worker had before the job. Pages that they share count once. Absent if it is unknown."`
	Shared      bool          `json:"shared,omitempty" doc:"The worker has had other jobs at the same time, which both figures include."`
}

// maxPoolJobs is how many jobs an answer lists.
const maxPoolJobs = 1000

func poolsOperation() huma.Operation {
	op := readOperation("list-pools", "/v1/pools", "List pools and Go actors with their queues")
	op.Description = "The numbers may be up to a second old. Each registrar keeps its own history, which begins at its start."
	return op
}

type poolsInput struct {
	Name     string `query:"name" maxLength:"255" doc:"Only this name, with its running jobs. entity:KIND stands for kind:KIND. The list is empty if there is none."`
	History  bool   `query:"history" doc:"Add the samples of the last hour."`
	Function string `query:"function" maxLength:"255" doc:"With history=true: the samples count only the ended jobs of this endpoint."`
}

// listPools returns the pools and their queues, optionally with the samples of the last hour. Requests within a second
// share one poll of the nodes.
func (s *Server) listPools(_ context.Context, in *poolsInput) (*headed[Pools], error) {
	v := s.currentView()
	in.Name = actorname.Consumer(in.Name)
	list := s.pools.shared(in.Name, func() Pools { return s.describePools(in.Name) })
	// Staleness is the age of the registry's data about nodes. These numbers come from a poll, so it is zero.
	list.Head = v.headWithStaleness(0)
	if in.History {
		list.Pools = s.pools.withHistory(list.Pools, in.Name, in.Function)
	}
	list.Pools = s.pools.withSums(list.Pools)
	return answerWith(v, list.Head, list), nil
}

// describePools polls the nodes and the queue, and returns the totals of each pool. If name is set, it returns only
// that pool, with its running jobs and its endpoints. If the queue does not answer, the pools are still listed, along
// with the error.
func (s *Server) describePools(name string) Pools {
	found := s.pools.collect(name, func(ctx context.Context) (queue.Status, error) { return s.queue.status(ctx, poolTimeout) })
	list := Pools{Pools: found.byName(time.Now()), Silent: found.silent}
	if found.queueErr != nil {
		list.QueueError = found.queueErr.Error()
	} else {
		list.QueueLasts = new(found.queue.IsDurable)
		if found.queue.Total().Held > 0 {
			list.QueueHold = found.queue.Hold.Reason()
		}
		list.QueueBytes = found.queue.Bytes
		list.QueueMaxBytes = found.queue.MaxBytes
		// list.Silent has the nodes that missed this poll. These are the ones that the queue has lost contact with, so
		// the state of their runs is unknown.
		list.Unknown = found.queue.Silent
	}
	if name != "" {
		list.Pools = slices.DeleteFunc(list.Pools, func(p NamedPool) bool { return p.Name != name })
		for i := range list.Pools {
			list.Pools[i].Jobs = s.poolJobs(found.loads())
			list.Pools[i].ends = endpointsOf(found.loads(), name)
		}
	}
	return list
}

// A poolReport is what the nodes and the dispatcher have said at one moment.
type poolReport struct {
	pools    []journal.PoolLoad
	others   []journal.PoolLoad  // The work outside of pools. It has no workers, and its actors have no UUID.
	presence map[string]presence // By name, for those in the registry.
	asked    string              // The name that is listed even if it has had no work.
	silent   []identity.NodeID
	missing  []string // The names of the pools that the silent nodes have had.
	kept     []string // Further names that are listed although no node may have reported them.
	missed   []string // The names for whose counts a node has no room.
	queue    queue.Status
	queueErr error
}

// byName returns the totals for each name that has a pool, a queue or work, sorted by name. A name that an unresponsive node
// reported earlier is included, and marked as partial.
func (s *poolReport) byName(now time.Time) []NamedPool {
	pools, queues := make(map[string][]journal.PoolLoad), make(map[string]*queue.Queue)
	for _, p := range s.pools {
		pools[p.Actor.Name] = append(pools[p.Actor.Name], p)
	}
	for _, q := range s.queue.Queues {
		queues[actorname.Consumer(q.Actor)] = &q
	}
	missing := slices.Sorted(slices.Values(s.missing))
	names := slices.Concat(missing, s.kept, slices.Collect(maps.Keys(pools)), slices.Collect(maps.Keys(queues)))
	others := make(map[string][]journal.PoolLoad)
	for _, o := range s.others {
		others[o.Actor.Name] = append(others[o.Actor.Name], o)
		names = append(names, o.Actor.Name)
	}
	if _, isRegistered := s.presence[s.asked]; isRegistered {
		names = append(names, s.asked)
	}
	slices.Sort(names)
	list := []NamedPool{}
	for _, name := range slices.Compact(names) {
		sum := sumPools(pools[name], queues[name], now)
		sum.Name = name
		_, sum.Partial = slices.BinarySearch(missing, name)
		sum.addOthers(others[name], s.presence[name])
		list = append(list, sum)
	}
	return list
}

// sumPools adds up the pools that serve one actor name on different nodes, and the queue q for that name, which may be
// nil.
//
// Queued runs count as waiting once they are due. The queue's count of running runs is used only without pools, which
// would include the same runs.
func sumPools(pools []journal.PoolLoad, q *queue.Queue, now time.Time) NamedPool {
	sum := NamedPool{Queue: q, Nodes: []journal.Pool{}}
	var waits []work.Wait
	for _, p := range pools {
		// Work.Waiting leaves out queued runs, which are added from q below.
		p.Waiting, p.Share = p.Work.Waiting, p.Work.Waiting
		sum.Workers += p.Workers
		sum.Busy += p.Busy
		sum.Idle += p.Idle
		sum.Running += p.Running
		if p.Down {
			sum.Down++
		}
		sum.Nodes = append(sum.Nodes, p.Pool)
		sum.Waiting += p.Waiting
		waits = append(waits, p.Work.Waits...)
	}
	slices.SortStableFunc(sum.Nodes, func(a, b journal.Pool) int { return cmp.Compare(a.Actor.Node.Name, b.Actor.Node.Name) })
	longest := work.LongestWait(waits)
	if q != nil {
		// Later counts the runs that are not due, which more workers would not help.
		sum.Waiting += q.Waiting - q.Later
		longest = max(longest, q.Age(now))
		if len(pools) == 0 {
			sum.Running = q.Running
		}
	}
	sum.WaitSeconds = new(toSeconds(longest))
	return sum
}

// toSeconds returns d in seconds, with three decimals.
func toSeconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

// samples returns the current totals of each pool, to be added to its time series. It leaves a gap where a zero would
// mislead: for all pools if the queue did not answer, and for a pool without waiting runs whose nodes all failed to
// answer. Partial says that at least one did not answer.
func (s *poolReport) samples(now time.Time) []NamedPool {
	// ErrNoQueue means that nothing is queued. After any other error, the number of waiting runs is unknown.
	if s.queueErr != nil && !errors.Is(s.queueErr, queue.ErrNoQueue) {
		return nil
	}
	return slices.DeleteFunc(s.byName(now), func(p NamedPool) bool { return p.Uncounted && len(p.Nodes) == 0 && p.Waiting == 0 })
}

// poolJobs returns the running jobs of pools, the oldest first, and at most maxPoolJobs.
func (s *Server) poolJobs(pools []journal.PoolLoad) []PoolJob {
	var jobs []PoolJob
	var contexts []Running
	for _, p := range pools {
		for _, j := range p.Work.Jobs {
			job := PoolJob{
				Run: j.IsRun, Context: j.Context, By: j.Opener.Name, Node: p.Actor.Node.Name,
				Endpoint: j.Endpoint, Since: j.Since, MemoryBytes: j.Memory, Shared: j.IsShared,
			}
			if j.CPU != nil {
				job.CPUSeconds = new(toSeconds(*j.CPU))
			}
			jobs, contexts = append(jobs, job), append(contexts, Running{Context: j.Context, Opener: j.Opener})
		}
	}
	// Pools know a job only by the id of its current attempt (Context). Derive the id that its client knows.
	s.setJobIDs(contexts)
	for i := range jobs {
		jobs[i].Job = contexts[i].Job
	}
	slices.SortStableFunc(jobs, func(a, b PoolJob) int { return a.Since.Compare(b.Since) })
	return jobs[:min(len(jobs), maxPoolJobs)]
}
