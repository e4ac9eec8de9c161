package engine

import (
	"container/list"
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/base/stopping"
)

// This file tells work that its node drains, and lets the open tasks of a term end while its calls go on.
//
// Such a term ends in three steps. It waits for the calls that run. Then its tasks get their grace period, during which
// new calls are served and new tasks are held back. Only then does its gate close.

// Draining returns a channel that is closed when a drain reaches the work of ctx. It is nil outside of terms, actors
// and nurseries, and of the requests and tasks of a service.
func Draining(ctx context.Context) <-chan struct{} {
	if t := TermOf(ctx); t != nil {
		return t.draining()
	}
	if a := ActorOf(ctx); a != nil {
		return a.needExtras().needNotice().Done()
	}
	if notice := stopping.Of(ctx); notice != nil {
		return notice
	}
	if s := nurseries.Of(ctx); s != nil {
		return s.Host.Draining
	}
	return nil
}

// AnswersDrain reports whether err only says that the work of ctx has stopped because a drain has reached it, or because
// its ending term has ended its subscriptions.
func AnswersDrain(ctx context.Context, err error) bool {
	if err = fault.Sane(err); !errors.Is(err, fault.ErrMoved) || !fault.IsCancellation(err, fault.ErrMoved) {
		return false
	}
	select {
	case <-Draining(ctx):
		return true
	default:
		return TermOf(ctx).hasEndedSubscriptions()
	}
}

// FollowsDrain is [AnswersDrain] for an actor's own work. In a term, err may also say that the drain has ended work on the
// same node. The term need not have been told yet, but the drain will end it, too.
func FollowsDrain(ctx context.Context, err error) bool {
	c, _ := fault.Cancellation(fault.Sane(err))
	t := TermOf(ctx)
	if c == nil || t == nil || ctx.Err() != nil {
		return AnswersDrain(ctx, err)
	}
	return IsDrain(c) && c.Canceller.Equal(t.node.ID) && t.node.IsDraining()
}

// AsDrained returns err, the error of an endpoint of a. If that only answers a drain, it returns the cancel with which the
// drain would have ended the endpoint, so that metrics, runs and other nodes see no failure.
func (a *Actor) AsDrained(err error) error {
	if errors.Is(err, fault.ErrMoved) && AnswersDrain(a.background(), err) {
		c := driver.NewCancel(a.node.ID, errDrained)
		c.Source = a.ID
		return c
	}
	return err
}

// A drainNotice is done when the node of an actor drains, or that of its owner.
type drainNotice struct {
	context.Context
	give   context.CancelFunc
	detach func() bool // Removes it from the node.
}

// needNotice returns the notice of the actor, and creates it if there is none.
func (x *extras) needNotice() *drainNotice {
	x.mu.Lock()
	defer x.mu.Unlock()
	accepting := x.actor.node.accepting
	if x.notice == nil {
		ctx, give := context.WithCancel(context.Background())
		x.notice = &drainNotice{ctx, give, context.AfterFunc(accepting, give)}
	}
	if x.isOver {
		x.notice.detach()
	}
	if accepting.Err() != nil { // AfterFunc may not have run yet.
		x.notice.give()
	}
	return x.notice
}

// draining returns the channel that giveNotice closes.
func (t *Term) draining() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.notice == nil {
		t.notice = make(chan struct{})
		if t.isDraining() {
			close(t.notice)
		}
	}
	return t.notice
}

// isDraining reports whether the drain of the node has reached t. t.mu is held.
func (t *Term) isDraining() bool { return t.ending != nil && t.ending.isDrain }

// giveNotice tells the work of t, which is ending, that the drain has reached it. t.mu is held.
func (t *Term) giveNotice() {
	if !t.ending.isDrain && t.notice != nil {
		close(t.notice)
	}
	t.ending.isDrain = true
}

// serveWhileTasksEnd releases the hold on the gate when the open tasks have ended, or have had the time that grace returns.
// New work of tasks may double that time.
func (t *Term) serveWhileTasksEnd(grace func() time.Duration) {
	g, e := &t.gate, t.ending
	left := grace()
	latest := time.Now().Add(2 * left)
	t.mu.Lock()
	e.holdsSince, e.taskDeadline = time.Now(), time.Now().Add(left)
	t.mu.Unlock()
	for left > 0 && !t.await(left, func() bool { return g.tasks == 0 || g.isShut }) {
		left = t.untilTaskDeadline(time.Until(latest))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e.hasHold = false
	g.leave(aCall, g.round-1)
}

// untilTaskDeadline returns what is left of a grace period that has begun, but at most limit.
func (t *Term) untilTaskDeadline(limit time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ending.taskDeadline.IsZero() {
		return limit
	}
	return min(limit, time.Until(t.ending.taskDeadline))
}

// renewTaskGrace gives the tasks of a draining term their grace period anew, because one has new work. If the gate is
// still open, it stays so for that time. t.mu is held.
func (t *Term) renewTaskGrace() {
	if !t.isDraining() {
		return
	}
	g, e := &t.gate, t.ending
	if !e.taskDeadline.IsZero() {
		e.taskDeadline = time.Now().Add(t.node.Cfg.CancelGrace)
	}
	if !e.hasHold && g.old > 0 && !g.isShut {
		e.hasHold = true
		g.addOld()
	}
}

// A heldTask has been opened at a draining term. It waits outside of the mailbox, so that it holds up no call. If it were
// refused at once, its opener's retries would hold up the later calls of that node.
type heldTask struct {
	job     job
	element *list.Element // nil once it is released. The mutex of the term guards it.
	timer   *time.Timer
	unwatch func() bool // Stops watching for its cancel.
}

// holdBack takes over j, which runs on s, if it is a task that should wait for the next holder. t may be nil.
func (t *Term) holdBack(j job, s *driver.Child, chain *mailbox.Turn) bool {
	if t == nil || j.endpoint.Task == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.ending
	if !t.isDraining() || t.gate.isShut {
		return false
	}
	if t.isOwn(s.Peer()) || chain.Includes(t.token()) { // Running work waits for it.
		return false
	}
	// Outside of the grace period, the term waits for a long call. A task is then only delayed, and only if it may obey the
	// notice, because it would be opened in a busy loop.
	wait := firstHoldback
	if !e.holdsSince.IsZero() {
		wait = max(wait, time.Since(e.holdsSince))
	} else if t.notice == nil {
		return false
	}
	h := &heldTask{job: j}
	h.element = e.held.PushBack(h)
	// Its opener must get an answer before it gives up.
	h.timer = time.AfterFunc(min(wait, t.node.Cfg.OpenTimeout/2), func() { t.releaseUpTo(h) })
	h.unwatch = context.AfterFunc(s.Trail().Ctx, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if h.element != nil {
			t.release(h)
		}
	})
	return true
}

// release lets h go on to the gate. It refuses h instead if that was canceled, or the term admits no task. t.mu is held,
// which keeps the tasks in their order.
func (t *Term) release(h *heldTask) {
	t.ending.held.Remove(h.element)
	h.element = nil
	h.timer.Stop()
	j := h.job
	if !h.unwatch() || !t.ending.holdsSince.IsZero() || t.gate.isShut {
		refuse := func(context.Context, *driver.Child, []byte) ([]byte, error) { return nil, t.refusal() }
		j.endpoint, j.turn = &driver.Endpoint{Name: j.endpoint.Name, Task: refuse}, nil
	}
	t.node.workers.run(j) // A task is never inline.
}

// releaseUpTo releases h, if it is still held, and all older tasks.
func (t *Term) releaseUpTo(h *heldTask) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for h.element != nil {
		t.release(t.ending.held.Front().Value.(*heldTask))
	}
}

// releaseTasks releases all tasks, and stops holding new ones back. t.mu is held.
func (t *Term) releaseTasks() {
	t.ending.holdsSince = time.Time{}
	for t.ending.held.Len() > 0 {
		t.release(t.ending.held.Front().Value.(*heldTask))
	}
}
