package pool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// leasePoll is how often a key that ends checks whether its node still holds the name.
const leasePoll = 50 * time.Millisecond

// A keyWorker is one entity of a [Keyed]. It ends when its worker does, and the other way round.
type keyWorker struct {
	actor   identity.ActorID
	kind    *Keyed
	pool    *Pool
	mailbox cluster.Mailbox // Keeps jobs in order. Only the one behind a running stream waits in the pool.

	// The pool's mu guards what follows.
	endEntity    func() // Ends an entity that is up, when its running jobs have returned. It may be called again.
	exitedWorker *proc  // The worker, once it has exited.
}

// runKey starts the worker that holds the state of one key, such as a user's id, and passes its endpoints to started.
// ctx belongs to the actor that serves the key, called an entity. runKey returns when ctx is done and all processes
// have ended. Until then the entity keeps its name, so that no second worker starts for the key.
func (k *Keyed) runKey(ctx context.Context, own *cluster.Nursery, started func([]cluster.Endpoint)) (err error) {
	w, err := k.newKey(ctx, own.Node())
	if err != nil {
		return err
	}
	p := w.pool
	// Register the worker, so that closing k waits for it. That fails if k is closed already.
	remove, err := k.add(w)
	if err != nil {
		return err
	}
	defer remove()
	// The end of killCtx kills the worker's processes at once, for this key alone or for all keys of k.
	p.killCtx, p.killAll = context.WithCancel(k.killCtx)
	// The hour is a placeholder: the timer is reset to each deadline of the scheduler.
	p.timer = time.AfterFunc(time.Hour, p.tick)
	defer func() {
		w.close(ctx, k.life)
		// A worker may save its state as it exits, so an unclean exit is an error.
		if err == nil {
			err = w.endFailure()
		}
	}()
	// Closing k cancels the entity, whose tasks run in own.
	defer context.AfterFunc(k.life, func() { own.Cancel(context.Cause(k.life)) })()
	err = w.start(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// Count the starts that fail in a row. A canceled start, above, is not a failure.
	k.noteStart(err)
	if err != nil { // With ErrBusy, the key goes to another node.
		return fmt.Errorf("%w: no worker can start: %w", cluster.ErrBusy, err)
	}
	started(w.endpoints())
	<-ctx.Done()
	return nil
}

// newKey prepares a pool with one worker for the entity in which ctx runs. An entity is the actor that holds the state
// of one key, such as a user's id. The worker learns its key, owner and fencing token from variables; unless keys are
// shared, the owner is parsed from the entity's name. Queueing and the idle timeout are left to the entity. The caller
// must still set the pool's timer and killCtx.
func (k *Keyed) newKey(ctx context.Context, n *cluster.Node) (*keyWorker, error) {
	// A zero timeout would select the mailbox's short default. With maxTime, jobs wait practically without a limit.
	// endEntity does nothing until the worker is ready.
	w := &keyWorker{kind: k, mailbox: cluster.Mailbox{Size: k.cfg.Queue, Timeout: maxTime}, endEntity: func() {}}
	w.actor, _ = cluster.Self(ctx)
	owner := ""
	if !k.cfg.SharedKeys {
		rest, hasKind := strings.CutPrefix(w.actor.Name, "entity:"+escapeKey(k.cfg.Name)+":")
		var hasOwner bool
		// The rest is OWNER/KEY with an escaped slash. A long name is cut, and ends in "%%" and a hash, so the owner
		// may be incomplete.
		if owner, _, hasOwner = strings.Cut(strings.Split(rest, "%%")[0], "%2F"); !hasKind || !hasOwner {
			return nil, badRequest("the names of the pool and of the caller's owner are too long together; use a shorter one")
		}
	}
	// The token grows with each new instance of the entity, so a store can reject the writes of an earlier one.
	fence, _ := cluster.Fence(ctx)
	// decided and dropped report whether a worker could start with these settings. They hold no resources of their own,
	// so release does nothing.
	s := &settings{Config: k.cfg.Config, rights: k.cfg.rights, forker: k.cfg.forker, decided: make(chan error, 1), dropped: make(chan struct{}), release: func() {}}
	s.Workers = 1
	// Jobs wait in the entity's mailbox. A streaming job lets the next one out of the mailbox while it still has the
	// worker, so that one needs a place in the pool's queue.
	s.Queue = min(s.Queue, 1)
	s.IdleTimeout = 0
	s.Env = map[string]string{worker.EnvKey: escapeKey(cluster.Key(ctx)), worker.EnvKeyOwner: owner, worker.EnvFence: strconv.FormatUint(fence, 10)}
	maps.Copy(s.Env, k.cfg.Env)
	w.pool = newPool(s, k.group, k.log.With(slog.String("actor", w.actor.Name)))
	w.pool.entity = w
	w.pool.meter = k.meter
	w.pool.reporter = reporter{journal: n.Internal(door.Key{}).Journal(), node: n, actor: w.actor}
	return w, nil
}

// start starts the worker that holds the state of one key, such as a user's id, and returns when it is ready. ctx
// belongs to the actor that serves this key, called an entity. From then on, the end of the worker also ends that
// actor.
func (w *keyWorker) start(ctx context.Context) error {
	p := w.pool
	// Applying the settings starts the worker, and waits until it is ready.
	if _, err := p.apply(ctx, p.config()); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The worker of a key is never replaced, so the scheduler closes when it ends.
	if p.scheduler.IsClosed() {
		return fmt.Errorf("%s has ended or retired before its first job: %w", p.config().commandLine(), errStillFailing)
	}
	// The entity ends only after its running calls have returned, so that their callers get the answers.
	w.endEntity = sync.OnceFunc(func() { cluster.EndAfterTurn(ctx) })
	return nil
}

// escapeKey encodes s as in the name of an entity.
func escapeKey(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// endpoints returns the endpoints of the actor whose only worker is w, once w is ready: those for jobs, and the list of
// tools of an MCP server.
func (w *keyWorker) endpoints() []cluster.Endpoint {
	e := w.pool.currentEntrance()
	all := e.jobEndpoints()
	// If jobs may wait, they do so in a mailbox, which keeps their order.
	if w.pool.config().Queue > 0 {
		all = w.mailbox.Serve(all...)
	}
	if e.isMCP {
		all = append(all, Tools.Serve(w.pool.listTools))
	}
	return all
}

// close gracefully stops the worker that holds the state of one key, such as a user's id. ctx belongs to the actor that
// serves this key. If the node loses the exclusive right to that actor's name, as cluster.Fence reports, close kills
// the worker at once, because another node may soon start the same key. It then waits, until life is done, for
// processes that survived the kill, so that the actor does not give up its name while they run.
func (w *keyWorker) close(ctx, life context.Context) {
	p := w.pool
	var watcher sync.WaitGroup
	watcher.Go(func() { // Ends with killCtx.
		for _, isHeld := cluster.Fence(ctx); isHeld && sleep.For(p.killCtx, leasePoll) == nil; {
			_, isHeld = cluster.Fence(ctx)
		}
		p.killAll()
	})
	p.endWorkers()
	// Nothing is left to kill, so this only ends the watcher.
	p.killAll()
	watcher.Wait()
	// exitedWorker is nil if no worker was ever started.
	for w.exitedWorker != nil && w.exitedWorker.exit.Survivors > 0 && w.exitedWorker.tree.HasSurvivors() {
		if sleep.For(life, survivorPoll) != nil {
			return
		}
	}
}

// endFailure is called after the worker that held the state of one key, such as a user's id, is gone. It returns an
// error if the worker was asked to exit and did not do so cleanly, because it may save its state on the way out. The
// error does not quote the worker's output, which belongs to the key's owner.
func (w *keyWorker) endFailure() error {
	gone := w.exitedWorker
	// gone is nil if no worker was started. HTTP and MCP servers usually end by a signal, and so do workers that are
	// never asked to exit (a negative Ladder.Ask), so their exit status says nothing.
	if gone == nil || gone.cfg.Protocol != Worker || gone.cfg.Ladder.Ask < 0 {
		return nil
	}
	// The exit is orderly only if the key's actor closed, or the worker itself asked to retire. Anything else is a
	// crash or a cancel, which is already logged.
	if gone.stopCause != scheduler.Closing && gone.retireReason == "" {
		return nil
	}
	// Rung is the last step that was needed to stop the process. Those after Asked are signals.
	if gone.exit.Rung > process.Asked {
		return fmt.Errorf("its worker was %v before it had finished; it has %v to exit, which ladder.ask sets", gone.exit.Rung, gone.cfg.Ladder.Ask)
	}
	if gone.exit.Code != 0 {
		return fmt.Errorf("its worker failed while it was ending (%v); see its output in the node's log", gone.exit)
	}
	return nil
}

// explain returns the error for the caller of j, which ended with err. w is the worker of an entity, the actor that
// holds the state of one key. If the worker is gone, it adds that the entity's state is lost. A job that was still
// waiting is refused instead, so that it goes to the entity's next instance.
func (w *keyWorker) explain(j *job, err error) error {
	p := w.pool
	p.mu.Lock()
	// The worker of an entity is never replaced, so the scheduler closes when it ends.
	isOver := p.scheduler.IsClosed()
	p.mu.Unlock()
	if err == nil || !isOver {
		return err
	}
	note := fmt.Sprintf("the state of %s is gone, and its next call starts a new worker", w.actor.Name)
	switch {
	case j.worker == nil && j.endReason == scheduler.PoolClosed && j.ctx.Err() == nil: // The job goes to the next actor.
		return fmt.Errorf("%w: the worker of %s has ended", cluster.ErrDraining, w.actor.Name)
	// The job never reached the worker, and ended for a reason of its own.
	case j.worker == nil:
		return err
	// Of a canceled job's error, only the stack trace reaches the caller, so the note goes there.
	case j.endReason != scheduler.Done && j.ctx.Err() != nil:
		if c, ok := errors.AsType[canceledError](err); ok {
			return canceledError{c.error, c.stack + "\n" + note}
		}
		return canceledError{err, note}
	// The handler declared this error as a regular answer. A program may parse its text, so it stays unchanged.
	case j.answer != nil && j.answer.isExpected:
		return err
	}
	return fmt.Errorf("%s: %w", note, err)
}
