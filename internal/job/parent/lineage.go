package parent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// lineageService is the name under which a node tells the lineages of its jobs.
	lineageService = "lineages"
	// askLineage returns the lineage of the job with the given id, or zero if the node does not know that job.
	askLineage = cluster.Func[identity.UUID, lineage](calls.LineageEndpoint)
	// lineageTimeout is how long the search for a lineage may take.
	lineageTimeout = 10 * time.Second
	// searchPause is the pause before a search that has failed is repeated.
	searchPause = 200 * time.Millisecond
)

// A lineage is that of a job, with its owner; see package work.
type lineage struct {
	IDs   journal.Lineage
	Owner string
}

// LineageOf returns the lineage of the job whose endpoint runs in ctx.
func LineageOf(ctx context.Context) journal.Lineage { return lineageOf(ctx).IDs }

// Last returns the last id of l, or zero if l is empty. A lineage lists a job's ancestors and then the job itself.
func Last(l journal.Lineage) (id identity.UUID) {
	if ids := l.IDs(); len(ids) > 0 {
		id = ids[len(ids)-1]
	}
	return id
}

// lineageOf returns the owner of the job that runs in ctx, and its lineage: the ids of its ancestors, followed by its
// own.
func lineageOf(ctx context.Context) lineage {
	state, _ := cluster.Current(ctx)
	return extend(journal.Lineage(work.ReceivedLineage(ctx)), state.Peer, state.Context)
}

// extend appends a job to the ancestors of its caller, under the id that users see. opener is the identity under which
// the job was called, and its UUID is normally that id: the id of a request or a run. If a node called in its own name,
// the UUID is the node's, so the job's internal id, opened, is used.
func extend(caller journal.Lineage, opener identity.ActorID, opened identity.UUID) lineage {
	id := opener.UUID
	if id == opener.Node.UUID {
		id = opened
	}
	return lineage{IDs: caller.With(id), Owner: spread.OwnerOf(opener.Name)}
}

// lineage answers a request for the ancestors and the owner of the job id. The result is zero for an unknown job. A job
// that just failed or was canceled has no context any more, so its saved lineage is used.
func (j *Jobs) lineage(_ context.Context, id identity.UUID) (lineage, error) {
	found := j.find(id)
	if found == nil {
		return lineage{}, nil
	}
	e := j.read(found)
	if e.ctx == nil {
		return e.lineage, nil
	}
	return lineageOf(e.ctx), nil
}

// Lineage returns the ids of the ancestors of job, followed by its own, for work that job starts under the name by. The
// result is empty if there is no such job, or if it has another owner than by, because a job's descendants include only
// work of the same owner. If the job's node cannot be asked, Lineage retries for lineageTimeout, and then fails with
// [cluster.ErrUnreachable].
func (w *Watcher) Lineage(ctx context.Context, n *cluster.Node, job Job, by string) (journal.Lineage, error) {
	// The node asks in its own name, so that the lookup does not count as work of the client.
	ctx, stop := context.WithTimeout(n.Internal(door.Key{}).As(ctx, n.ID().Name, n.ID().UUID), lineageTimeout)
	defer stop()
	l, err := w.findLineage(ctx, n, job)
	first := err // A later error may say only that the time is up.
	for err != nil && sleep.For(ctx, searchPause) == nil {
		l, err = w.findLineage(ctx, n, job)
	}
	if err != nil {
		return "", fmt.Errorf("%w: find the job that has sent the request, on node %.80q: %s", cluster.ErrUnreachable, job.Node, first.Error())
	}
	if l.Owner != spread.OwnerOf(by) {
		return "", nil
	}
	return l.IDs, nil
}

// findLineage asks the node of job for the job's ancestors and owner. It first tries the cached node of that name, and
// then searches the cluster. The result is zero if no node has the job.
func (w *Watcher) findLineage(ctx context.Context, n *cluster.Node, job Job) (lineage, error) {
	if node := w.cachedNode(n, job.Node); node != (identity.NodeID{}) {
		// The cached node may have restarted under a new id, so it gets only a short time.
		brief, stop := context.WithTimeout(ctx, askTimeout)
		defer stop()
		if l, err := askLineage.Call(brief, lineagesOf(n, node), job.ID); err == nil && l != (lineage{}) {
			return l, nil
		}
	}
	found, err := search(ctx, n, job)
	if err != nil || found == nil {
		return lineage{}, err
	}
	w.remember(found.Actor.Node)
	p := lineagesOf(n, found.Actor.Node)
	l, err := askLineage.Call(ctx, p, job.ID)
	// A plain Go program lacks the service. The job then has no known ancestors, and its caller is the owner.
	if p.Refused(err, cluster.ErrNotFound) {
		return extend("", found.Opener, job.ID), nil
	}
	return l, err
}

// search locates job in the cluster, and returns nil if it does not run. It fails if the absence is uncertain: a node
// with the name of the job's node did not answer, or the search was incomplete. Silent nodes with other names cannot
// have the job, and are ignored.
func search(ctx context.Context, n *cluster.Node, job Job) (*journal.Target, error) {
	registrars := queue.ClientOf(n.Internal(door.Key{}).Journal())
	found, err := journal.Locate(ctx, registrars.Bus, registrars.Realm, job.ID.String())
	switch {
	case err != nil:
		return nil, err
	// Locate also matches other kinds of ids, but a job is named by the id of its context.
	case len(found.Targets) > 0 && found.Targets[0].Context == job.ID:
		return &found.Targets[0], nil
	case slices.ContainsFunc(found.Silent, func(node identity.NodeID) bool { return node.Name == job.Node }):
		return nil, errors.New("that node does not answer")
	case found.Doubt != "":
		return nil, errors.New(found.Doubt)
	}
	return nil, nil
}

// lineagesOf returns the service of node. A call that is canceled hardly waits for a node that does not answer.
func lineagesOf(n *cluster.Node, node identity.NodeID) *cluster.Portal {
	return n.Internal(door.Key{}).Service(node, lineageService).WithCancelGrace(deathTimeout)
}
