package runs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/memlimit"
	"github.com/tandem-actors/tandem/journal"
)

const (
	keepEnded = time.Hour              // How long a run is kept after its end.
	lastWords = 500 * time.Millisecond // How long a node that stops waits until readers know why.
)

// A Keeper keeps the runs of a node. It is safe for concurrent use.
type Keeper struct {
	node    *cluster.Node
	limits  Limits
	log     *slog.Logger
	working sync.WaitGroup // For the goroutine of each run.
	turn    chan struct{}  // Holds an element while a large result is sent.

	mu      sync.Mutex // Guards what follows, and what changes in each run.
	all     map[identity.UUID]*run
	ended   []*run // Those of all that are over, in that order.
	args    int    // Bytes of the arguments of the others.
	store   store
	readers int           // Of all runs.
	unread  chan struct{} // nil until Stop; then it gets a token when the last reader leaves.
}

// A run is a run that a Keeper has.
type run struct {
	ctx   context.Context         // Of the work.
	stop  context.CancelCauseFunc // Cancels it.
	begun chan struct{}           // Closed when the actor has taken the work.
	done  chan struct{}           // Closed when the work has ended.
	err   error                   // Of work that has not begun; to be read after done.
	inbox chan delivery           // Input for the work.
	deaf  chan struct{}           // Closed when the work takes no more input.

	argSize    int
	unattended time.Duration
	End        // Its Run has no state until the work has begun. Its Result is in output.
	output     *output
	hadResult  bool
	changed    chan struct{} // Closed at the next frame, or at the end; nil if nobody waits.
	timer      *time.Timer   // Cancels the run while nobody is attached; forgets it after its end.
}

// Keep makes n keep runs. The caller calls Stop before it closes n, and Wait afterwards.
func Keep(n *cluster.Node, limits Limits, log *slog.Logger) (*Keeper, error) {
	limits = limits.withDefaults(memlimit.Get())
	k := &Keeper{node: n, limits: limits, log: log, turn: make(chan struct{}, 1), all: make(map[identity.UUID]*run), store: store{each: limits.Output, total: limits.Memory}}
	if err := n.Offer(service, startRun.Serve(k.start), attachRun.Serve(k.attach), sendToRun.Serve(k.send), cancelRun.Serve(k.cancel)); err != nil {
		return nil, err
	}
	n.Journal().KeepRuns(k)
	return k, nil
}

// start starts a run, and returns when its actor has taken the work or has refused it.
func (k *Keeper) start(ctx context.Context, s start) (journal.Run, error) {
	r, err := k.admit(ctx, &s)
	if err != nil {
		return journal.Run{}, err
	}
	select {
	case <-r.begun:
	case <-r.done:
		err = r.err
	case <-ctx.Done():
	}
	if ctx.Err() != nil { // The caller will not learn of the run.
		err = context.Cause(ctx)
		r.stop(err)
	}
	return k.state(r), err
}

// admit adds a run if there is room, and starts its goroutine.
func (k *Keeper) admit(ctx context.Context, s *start) (*run, error) {
	by, size := caller(ctx).Name, s.Spec.size()
	leaving := errors.Is(k.node.Err(), cluster.ErrClosed)
	k.mu.Lock()
	defer k.mu.Unlock()
	switch running := len(k.all) - len(k.ended); {
	case leaving || k.unread != nil:
		return nil, cluster.ErrDraining
	case k.all[s.ID] != nil:
		return nil, fmt.Errorf("%w: run %v exists already", cluster.ErrMisuse, s.ID)
	case running >= k.limits.Runs:
		return nil, fmt.Errorf("%w: this node has %d runs, which is its limit (limits.max_runs)", cluster.ErrBusy, running)
	case k.args+size > k.limits.Memory:
		return nil, fmt.Errorf("%w: the arguments of this node's runs would have more than %d bytes (limits.run_memory)", cluster.ErrBusy, k.limits.Memory)
	}
	if err := k.checkOwner(by, size); err != nil {
		return nil, err
	}
	r := &run{
		argSize: size,
		begun:   make(chan struct{}), done: make(chan struct{}), inbox: make(chan delivery), deaf: make(chan struct{}),
		unattended: s.Spec.Unattended, output: k.store.open(),
	}
	r.Run = journal.Run{ID: s.ID, Actor: s.Actor, Endpoint: s.Spec.Endpoint, By: by, Node: k.node.ID().Node, Kept: true}
	ctx, release := s.Spec.limit(k.node.As(detached(ctx), by, s.ID))
	r.ctx, r.stop = context.WithCancelCause(ctx)
	k.all[s.ID] = r
	k.args += size
	k.working.Go(func() {
		defer close(r.done)
		defer release()
		end, err := k.work(r.ctx, r, k.node.Portal(s.Actor), &s.Spec)
		k.finish(r, end, err)
	})
	return r, nil
}

// checkOwner returns an error if the caller by may not start another run with an argument of that size. k.mu is held.
func (k *Keeper) checkOwner(by string, size int) error {
	if k.limits.OwnerRuns == 0 && k.limits.OwnerArgs == 0 {
		return nil
	}
	owner, _, _ := strings.Cut(by, "/")
	running := 0
	for _, r := range k.all {
		if (r.Run.State == "" || !r.Run.IsOver()) && journal.IsOwnedBy(r.Run.By, owner) {
			running, size = running+1, size+r.argSize
		}
	}
	switch {
	case k.limits.OwnerRuns > 0 && running >= k.limits.OwnerRuns:
		return fmt.Errorf("%w: %s has %d runs on this node, which is the limit for one owner (limits.owner_runs)", cluster.ErrBusy, owner, running)
	case k.limits.OwnerArgs > 0 && size > k.limits.OwnerArgs:
		return fmt.Errorf("%w: the arguments of the runs of %s on this node would have more than %d bytes (limits.owner_memory)", cluster.ErrBusy, owner, k.limits.OwnerArgs)
	}
	return nil
}

// caller returns who has called the endpoint that runs in ctx.
func caller(ctx context.Context) identity.ActorID {
	state, _ := cluster.Current(ctx)
	return state.Peer
}

// begin says that the actor has taken the work of r. Later calls do nothing.
func (k *Keeper) begin(r *run) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r.Run.State != "" || k.all[r.Run.ID] != r {
		return
	}
	r.Run.State, r.Run.Since = journal.RunRunning, time.Now().UTC()
	k.node.Journal().Add(new(r.Run.Event()))
	k.watch(r)
	close(r.begun)
}

// watch sets the timer of a running run, after its readers have changed. k.mu is held.
func (k *Keeper) watch(r *run) {
	if r.Run.IsOver() {
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.Run.Attached == 0 && r.unattended != Forever {
		r.timer = time.AfterFunc(r.unattended, func() { r.stop(k.because(fmt.Errorf("nobody was attached for %v", r.unattended))) })
	}
}

// because returns a cancel in the name of the node.
func (k *Keeper) because(why error) error {
	return &cluster.Canceled{Canceller: k.node.ID(), Cause: why, Wave: identity.New()}
}

// finish records that the work of r has ended.
func (k *Keeper) finish(r *run, end End, err error) {
	k.mu.Lock()
	k.args -= r.argSize
	if r.Run.State == "" { // There never was a run.
		r.err = err
		k.forget(r)
		k.mu.Unlock()
		return
	}
	k.conclude(r, end, err)
	info := r.Run
	k.mu.Unlock()
	k.log.Info("run ended", slog.String("run", info.ID.String()), slog.String("actor", info.Actor.Name),
		slog.String("endpoint", info.Endpoint), slog.String("by", info.By), slog.String("outcome", info.Verdict()))
}

// conclude gives a running run its outcome, and tells its readers and registrars. k.mu is held.
func (k *Keeper) conclude(r *run, end End, err error) {
	if r.Run.State != journal.RunRunning {
		return
	}
	end.Run = r.Run
	end.Run.Ended = time.Now().UTC()
	wave := end.judge(err)
	k.store.finish(r.output, end.Result)
	r.hadResult, end.Result = end.Result != nil, nil
	r.End = end
	e := r.Run.Event()
	e.Wave = wave
	k.node.Journal().Add(&e)
	r.announce()

	if r.timer != nil {
		r.timer.Stop()
	}
	r.timer = time.AfterFunc(keepEnded, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.forget(r)
	})
	if k.ended = append(k.ended, r); len(k.ended) > k.limits.Runs {
		k.forget(k.ended[0])
	}
}

// maxText is how many characters of an error, and of its stack, are kept.
const maxText = 8 << 10

// judge fills in the outcome of work that has ended with err. It returns the id of its cancel, if any.
func (e *End) judge(err error) (wave identity.UUID) {
	r := &e.Run
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	_, isLost := errors.AsType[*cluster.LinkLost](err)
	_, isLate := errors.AsType[timeoutError](err)
	switch c, _ := fault.Cancellation(err); {
	case err == nil && e.Exit != nil && e.Exit.Status != 0:
		r.State, r.Reason = journal.RunFailed, fmt.Sprintf("exit status %d", e.Exit.Status)
	case err == nil && e.Exit != nil:
		r.State, r.Reason = journal.RunOK, e.Exit.Warning()
	case err == nil:
		r.State = journal.RunOK
	case isLate:
		r.State, r.Reason = journal.RunDeadline, err.Error()
	case c != nil:
		first := c.Origin()
		r.State, r.Canceller, r.Reason, wave = journal.RunCanceled, first.Canceller, first.Reason(), c.Wave
	case isRemote:
		r.State, r.Reason = journal.RunFailed, err.Error()
		e.Source, e.ErrorType, e.Stack = remote.Source.String(), remote.Type, fmt.Sprintf("%.*s", maxText, remote.Stack)
	case isLost:
		r.State, r.Reason = journal.RunLost, err.Error()
	default:
		r.State, r.Reason = journal.RunFailed, err.Error()
	}
	r.Reason = fmt.Sprintf("%.*s", maxText, r.Reason)
	return wave
}

// forget drops a run that does not run. k.mu is held.
func (k *Keeper) forget(r *run) {
	if r.timer != nil {
		r.timer.Stop()
	}
	delete(k.all, r.Run.ID)
	k.ended = slices.DeleteFunc(k.ended, func(other *run) bool { return other == r })
	k.store.remove(r.output)
}

// find returns the run with that id.
func (k *Keeper) find(id identity.UUID) (*run, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r := k.all[id]; r != nil && r.Run.State != "" {
		return r, nil
	}
	return nil, &UnknownError{id.String()}
}

func (k *Keeper) state(r *run) journal.Run {
	k.mu.Lock()
	defer k.mu.Unlock()
	return r.Run
}

// cancel cancels a run, and returns when its work has ended.
func (k *Keeper) cancel(ctx context.Context, c cancellation) (journal.Run, error) {
	r, err := k.find(c.ID)
	if err != nil {
		return journal.Run{}, err
	}
	why := &cluster.Canceled{Canceller: caller(ctx), Wave: identity.New(), Kill: c.Kill}
	if c.Reason != "" {
		why.Cause = errors.New(c.Reason)
	}
	if r.stop(why); c.Kill && !errors.Is(context.Cause(r.ctx), why) { // Another cancel was first, or the timeout.
		k.kill(ctx, r, why)
	}
	select {
	case <-r.done: // The node gives up on work that takes longer than its grace.
		return k.state(r), nil
	case <-ctx.Done():
		return journal.Run{}, context.Cause(ctx)
	}
}

// kill takes away the time to clean up from the work of r, which has been canceled.
func (k *Keeper) kill(ctx context.Context, r *run, why error) {
	if state := k.state(r); !state.IsOver() {
		_, _ = k.node.CancelID(ctx, state.ID.String(), why) // If it fails, the work ends by its ladder.
	}
}

// Runs implements [journal.RunKeeper].
func (k *Keeper) Runs() []journal.Run {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]journal.Run, 0, len(k.all))
	for _, r := range k.all {
		if r.Run.State != "" {
			all = append(all, r.Run)
		}
	}
	return all
}

// Stop cancels all runs in the name of the node, because of why, and refuses new ones. It returns
// when their readers know that, or after half a second. It does not wait for the work.
func (k *Keeper) Stop(why error) {
	why = k.because(why)
	unread := make(chan struct{}, 1)
	k.mu.Lock()
	k.unread = unread
	for _, r := range k.all {
		r.stop(why)
		k.conclude(r, End{}, why) // Now, since the node may be gone before the work has ended.
	}
	readers := k.readers
	k.mu.Unlock()
	if readers > 0 {
		select {
		case <-unread:
		case <-time.After(lastWords):
		}
	}
}

// Wait waits until the work of all runs has ended, and forgets them.
func (k *Keeper) Wait() {
	k.working.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.all {
		k.forget(r)
	}
}
