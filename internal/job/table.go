package job

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
)

// A Table holds the jobs of one entrance. The zero Table is ready for use, and has no limit. It is safe for concurrent
// use.
type Table struct {
	Slots Slots // If nil, any number of jobs may run.
	// When Draining is done, jobs no longer wait for a worker. Those that find a free one still run. It may be nil.
	Draining context.Context

	parents parent.Watcher
	known   knownEndpoints

	mu     sync.Mutex // Guards what follows.
	all    map[identity.UUID]*Job
	closed error // Why new jobs are refused, or nil.
}

// Slots limit the jobs of a [Table].
type Slots interface {
	// TakeRequest takes a slot, or returns an error that says why there is none. doing describes the jobs in its text.
	TakeRequest(owner, doing string) error
	// Release gives n slots back.
	Release(owner string, n int64)
}

// A Request says who asks for a job.
type Request struct {
	ID identity.UUID // If zero, the job gets a new one.
	By string        // The name of the client, which other actors see as the opener and canceller.
	// Actor, Endpoint and Client, which is the address of the client, are for lists and logs.
	Actor, Endpoint, Client string
	Role                    Role
}

// A Role says how a job appears to other nodes.
type Role int

const (
	// ForClient is work in the name of a client. Any node can cancel it by its id.
	ForClient Role = iota
	// Canceler is like ForClient, but only cancels other work. It takes no slot, so that a full table admits it.
	Canceler
	// Reader only reads or awaits other work, so other nodes do not see it.
	Reader
	// ForNode is work under the identity that its ctx has already, usually that of the node. Its id cancels it at any
	// time, but lists show the id of its context once it has a worker. The gateway of a joined command uses this role,
	// because nodes print any other opener as name@name.
	ForNode
)

// ErrIDRunning is the error of [Table.Begin] for an id that is in use.
var ErrIDRunning = Refuse(CodeIDRunning, errors.New("a request with this id is still running"))

// Begin adds a job that runs through n. The job is canceled when ctx is done. The caller must close it.
func (t *Table) Begin(ctx context.Context, n *cluster.Node, r Request) (*Job, error) {
	if r.ID == (identity.UUID{}) {
		r.ID = identity.New()
	}
	j := &Job{Request: r, Since: time.Now(), table: t, node: n, sender: grant.Of(ctx), done: make(chan struct{})}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed != nil:
		return nil, t.closed
	case t.all[r.ID] != nil:
		return nil, ErrIDRunning
	case t.all == nil:
		t.all = make(map[identity.UUID]*Job)
	}
	// Slots, if set, limit concurrent requests. A request that only cancels work must get through a full table.
	if t.Slots != nil && j.Role != Canceler {
		// The word "running" is for the error message.
		err := t.Slots.TakeRequest(Owner(r.By), "running")
		// A request may come from a job that already runs in a pool. That job may have one request at a time even
		// without a slot, because all holders of slots may be waiting for it.
		if err != nil && !t.isOnlyRequest(j) {
			return nil, err
		}
		j.hasSlot = err == nil
	}
	// register gives j its context, and fails if the id is in use elsewhere on this node.
	if err := j.register(ctx); err != nil {
		t.freeSlot(j)
		return nil, Refuse(CodeIDRunning, err)
	}
	t.all[r.ID] = j
	return j, nil
}

// isOnlyRequest reports whether j was sent by a running job that has no other request in t. j is then exempt from the
// limit on concurrent requests, because all those that fill the limit may be waiting for that job. sender is nil for
// ordinary clients. t.mu is held.
func (t *Table) isOnlyRequest(j *Job) bool {
	if j.sender == nil {
		return false
	}
	for _, other := range t.all {
		if other.sender == j.sender {
			return false
		}
	}
	return true
}

func (t *Table) freeSlot(j *Job) {
	if j.hasSlot {
		t.Slots.Release(Owner(j.By), 1)
	}
}

// Close removes j from its table, and ends its context. It may be called twice, even if another job has taken the id.
func (j *Job) Close() {
	t := j.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all[j.ID] == j {
		delete(t.all, j.ID)
		t.freeSlot(j)
	}
	// Other nodes can then no longer find j by its id.
	j.unregister()
	j.cancel(nil)
}

// Close cancels all jobs with a [StoppingError] for why, and refuses new ones. It does not wait.
func (t *Table) Close(why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = StoppingError{why}
	for _, j := range t.all {
		j.cancel(t.closed)
	}
}

// Find returns the job with that whole id, or nil.
func (t *Table) Find(id string) *Job {
	var uuid identity.UUID
	if uuid.UnmarshalText([]byte(id)) != nil {
		return nil
	}
	return t.FindID(uuid)
}

// FindID returns the job with that id, or nil.
func (t *Table) FindID(id identity.UUID) *Job {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[id]
}

// List returns all jobs, the oldest first.
func (t *Table) List() []*Job {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]*Job, 0, len(t.all))
	for _, j := range t.all {
		all = append(all, j)
	}
	slices.SortFunc(all, func(a, b *Job) int { return a.Since.Compare(b.Since) })
	return all
}
