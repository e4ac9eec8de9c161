package parent

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

const (
	// tieTimeout is how long a request waits for the node of its parent before it begins.
	tieTimeout = 2 * time.Second
	// askTimeout is how long a cancel waits for that node to say whether the parent was canceled first.
	askTimeout = time.Second
	// deathTimeout is how long a request whose client has vanished waits to hear that its parent has failed.
	deathTimeout = 250 * time.Millisecond
	// maxNodes limits the nodes that a [Watcher] remembers.
	maxNodes = 4096
)

// A Job names a parent.
type Job struct {
	ID   identity.UUID
	Node string // The name of its node.
}

// Parse reads ID@NODE, where ID is a whole id and NODE may be percent-encoded.
func Parse(text string) (job Job, err error) {
	id, node, _ := strings.Cut(text, "@")
	if job.Node, err = url.PathUnescape(node); err != nil || node == "" || job.ID.UnmarshalText([]byte(id)) != nil {
		return Job{}, errors.New("want JOB_ID@NODE, with the whole id")
	}
	return job, nil
}

// senderKey is the context key for a [Job].
type senderKey struct{}

// With returns a ctx that says that job has sent the request.
func With(ctx context.Context, job Job) context.Context {
	return context.WithValue(ctx, senderKey{}, job)
}

// Of returns the job from [With].
func Of(ctx context.Context) (job Job, ok bool) {
	job, ok = ctx.Value(senderKey{}).(Job)
	return job, ok
}

// A Watcher ties requests to their parents. Its zero value is ready for use.
type Watcher struct {
	mu    sync.Mutex
	nodes map[string]identity.NodeID // By name: the node on which a parent was found last.
}

// A Tie connects one request to its parent. A nil *Tie stands for a request without one.
type Tie struct {
	wg    sync.WaitGroup
	stop  context.CancelFunc // Ends the watch.
	ask   func()             // Closes asked.
	asked chan struct{}      // Closed when the request wants to know now whether its parent is canceled.
	begun func()             // Lets the request begin.
	ready chan struct{}      // Closed by begun. A tie that follows no other does not change its owner after that.
	done  chan struct{}      // Closed when the watch has ended. Until then, the fields below belong to its goroutine.

	owner  string
	cancel *cluster.Canceled
}

// Tie watches job for the request that runs in ctx, and calls cancel if the job is canceled or fails. The caller must
// close the result. If the job cannot be found, the request just has no parent: it still ends when its client
// disconnects.
func (w *Watcher) Tie(ctx context.Context, n *cluster.Node, job Job, cancel func(cause error)) *Tie {
	// The node watches in its own name, so that the watch does not count as work of the request's owner.
	watching, stop := context.WithCancel(context.Background())
	// begun is closed when the watch is in place or has failed. asked is closed when Tie.Cause wants the result at
	// once.
	begun, asked := make(chan struct{}), make(chan struct{})
	t := &Tie{
		stop: stop, asked: asked, ready: begun, done: make(chan struct{}),
		ask: sync.OnceFunc(func() { close(asked) }), begun: sync.OnceFunc(func() { close(begun) }),
	}
	t.wg.Go(func() {
		defer close(t.done)
		defer t.begun()
		// This blocks until the watch ends, and sets t.cancel if the job was canceled or failed.
		if lead := leadOf(ctx); !t.follow(watching, lead) {
			w.watch(watching, n, job, t)
			t.inherit(lead) // The job may have ended since.
		}
		if t.cancel != nil && ctx.Err() == nil {
			recordCancel(ctx, n, t.cancel, t.owner)
			cancel(t.cancel)
		}
	})
	// Without this wait, a parent that is killed now could be gone before the watch has reached it.
	select {
	case <-begun:
	case <-ctx.Done():
	case <-time.After(tieTimeout):
	}
	return t
}

// leadKey is the context key of [Following].
type leadKey struct{}

// Following returns a ctx whose requests use the watch of lead while that lasts, in place of one each. lead must be a tie
// to their parent, or nil.
func Following(ctx context.Context, lead *Tie) context.Context {
	return context.WithValue(ctx, leadKey{}, lead)
}

func leadOf(ctx context.Context) *Tie {
	lead, _ := ctx.Value(leadKey{}).(*Tie)
	return lead
}

// follow waits for the cancel that lead gets, or until ctx is done. It reports false if t needs a watch of its own: lead
// is nil or has ended without a cancel, or t must ask the job's node, which would end the watch for all.
func (t *Tie) follow(ctx context.Context, lead *Tie) (isSettled bool) {
	if lead == nil || !isClosed(lead.ready) || isClosed(lead.done) {
		return t.inherit(lead)
	}
	t.owner = lead.owner
	t.begun()
	select {
	case <-lead.done:
	case <-t.asked:
	case <-ctx.Done():
	}
	return t.inherit(lead) || ctx.Err() != nil
}

// inherit gives t the cancel of lead, if that has one and t has none. It reports whether t has one then.
func (t *Tie) inherit(lead *Tie) bool {
	hasEnded := lead != nil && isClosed(lead.done)
	if t.cancel == nil && hasEnded && lead.cancel != nil {
		t.owner, t.cancel = lead.owner, lead.cancel
	}
	return t.cancel != nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// watch waits until job ends or is canceled, and stores the cause of a cancel or failure in t. It first tries the
// cached node with the name job.Node, and then searches the cluster. It gives up if the search fails, finds something
// else, or leads to the node that was just tried.
func (w *Watcher) watch(ctx context.Context, n *cluster.Node, job Job, t *Tie) {
	node := w.cachedNode(n, job.Node)
	// watchAt reports false if the job may be on another node.
	if node != (identity.NodeID{}) && t.watchAt(ctx, n, node, job.ID) {
		return
	}
	found, err := n.Internal(door.Key{}).Locate(ctx, job.ID.String())
	// Without an error, Locate returns at least one match.
	if err != nil || found[0].Context != job.ID || found[0].Actor.Node == node {
		return
	}
	node = found[0].Actor.Node
	w.remember(node)
	t.watchAt(ctx, n, node, job.ID)
}

// NodeOf returns the node of job. It is for a process of that job, which cannot outlive the node that was found first.
func (w *Watcher) NodeOf(ctx context.Context, n *cluster.Node, job Job) (identity.NodeID, error) {
	w.mu.Lock()
	node, ok := w.nodes[job.Node]
	w.mu.Unlock()
	if ok {
		return node, nil
	}
	found, err := n.Internal(door.Key{}).Locate(ctx, job.ID.String())
	if err != nil {
		return node, err
	}
	w.remember(found[0].Actor.Node)
	return found[0].Actor.Node, nil
}

// cachedNode returns the node that probably has that name: n itself, or the one cached by an earlier search, which may
// have restarted since. It returns zero if there is neither.
func (w *Watcher) cachedNode(n *cluster.Node, name string) identity.NodeID {
	if own := n.ID().Node; own.Name == name {
		return own
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[name]
}

// remember caches node by its name, to save the next search. A full cache is emptied.
func (w *Watcher) remember(node identity.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes == nil || len(w.nodes) >= maxNodes {
		w.nodes = make(map[string]identity.NodeID)
	}
	w.nodes[node.Name] = node
}

// watchAt watches the job id on node until the job is canceled or has ended. It reports false if the job may be on
// another node. If the job is canceled or fails, the cause is stored in t.cancel.
func (t *Tie) watchAt(ctx context.Context, n *cluster.Node, node identity.NodeID, id identity.UUID) (isSettled bool) {
	// A node that does not answer must not hold up the end of the request.
	p := n.Internal(door.Key{}).Service(node, service).WithCancelGrace(askTimeout)
	packed, err := watch.Open(ctx, p, id, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, []byte], owner *string) error {
		// The first reply is the job's owner, or nil if the node has no such job.
		if isSettled = owner != nil; !isSettled {
			return nil
		}
		t.owner = *owner
		// The watch is in place, so the job's request may start.
		t.begun()
		return await(ctx, t, c)
	})
	// The result of the watch is the encoded cause, if the job was canceled or failed.
	if len(packed) > 0 {
		// If the cause is unreadable, the request still ends when its client disconnects.
		cause, _ := fault.Unmarshal(packed)
		t.cancel, _ = errors.AsType[*cluster.Canceled](cause)
	}
	// A plain Go program lacks the service, so searching further would not help.
	return isSettled || p.Refused(err, cluster.ErrNotFound)
}

// await waits for the end of c, a watch of the job that sent a request. t.asked is closed when the request needs to
// know at once whether that job was canceled. Closing the stream then makes the job's node answer immediately.
func await(ctx context.Context, t *Tie, c *cluster.Parent[cluster.None, cluster.None, []byte]) error {
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		select {
		case <-t.asked:
			_ = c.CloseSend(ctx) // It fails only if the result or an error is there already.
		case <-ctx.Done():
		}
	})
	_, err := c.Result(ctx)
	return err
}

// recordCancel adds an event to the journal which says that the cancel c of a job reached the job's request in ctx, so
// that tandem explain can show the path. caller started the job; if the request has another owner, the event is marked
// as foreign, so that the details of the cancel can be hidden from that owner. A relayed cancel also names the original
// canceller.
func recordCancel(ctx context.Context, n *cluster.Node, c *cluster.Canceled, caller string) {
	me, _ := cluster.Self(ctx)
	// Wave is the id that all effects of one cancel share, and Hop counts the links that it has crossed.
	e := journal.Event{Kind: journal.CancelReached, Actor: me, Peer: c.Canceller, Canceller: c.Canceller, Reason: c.Reason(), Wave: c.Wave, Hop: c.Hop}
	e.Foreign = spread.OwnerOf(caller) != spread.OwnerOf(me.Name)
	if first := c.Origin(); first != c {
		e.Cause = first.Error()
		e.Origin = first.Canceller
		e.OriginReason = first.Reason()
	}
	n.Internal(door.Key{}).Journal().Add(&e)
}

// Cause returns the cause with which to cancel a request whose client has left or asks for that: the parent's cancel if
// there is one, and otherwise own. A canceled job may drop its requests before the watch has reported the cancel, so
// Cause asks the parent's node, which ends the watch. The parent is the job that sent the request, and t is nil if
// there is none.
func (t *Tie) Cause(own error) error {
	if t == nil {
		return own
	}
	t.ask()
	select {
	case <-t.done:
		if t.cancel != nil {
			return t.cancel
		}
	case <-time.After(askTimeout):
	}
	return own
}

// AwaitDeath waits a moment for the end of the parent. If a worker dies, its connections close before its node knows
// that its jobs have failed. So a request whose client has disconnected calls AwaitDeath before [Tie.Cause]. The parent
// is the job that sent the request, and t is nil if there is none.
func (t *Tie) AwaitDeath() {
	if t == nil {
		return
	}
	select {
	case <-t.done:
	case <-time.After(deathTimeout):
	}
}

// Close stops watching the parent, the job that sent the request. It returns who started the parent, and whether the
// parent was canceled or failed. t is nil for a request without a parent.
func (t *Tie) Close() (owner string, wasCanceled bool) {
	if t == nil {
		return "", false
	}
	t.stop()
	t.wg.Wait()
	return t.owner, t.cancel != nil
}
