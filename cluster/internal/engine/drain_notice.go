package engine

import (
	"container/list"
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	"github.com/tandem-actors/tandem/cluster/internal/mailbox"
	"github.com/tandem-actors/tandem/cluster/internal/nurseries"
	"github.com/tandem-actors/tandem/fault"
)

// This file tells work that its node drains, and lets the open tasks of a term end while its calls go on.
//
// Such a term ends in three steps. It waits for the calls that run. Then its tasks get their grace period, during which
// new calls are served and new tasks are held back. Only then does its gate close.

// Draining returns a channel that is closed when a drain reaches the work of ctx, or nil if that has no node.
func Draining(ctx context.Context) <-chan struct{} {
	if t := TermOf(ctx); t != nil {
		return t.draining()
	}
	if a := ActorOf(ctx); a != nil {
		return a.needExtras().needNotice().Done()
	}
	if s := nurseries.Of(ctx); s != nil {
		return s.Host.Draining
	}
	return nil
}

// AnswersDrain reports whether err only says that the work of ctx has stopped because a drain has reached it.
func AnswersDrain(ctx context.Context, err error) bool {
	if err = fault.Sane(err); !errors.Is(err, fault.ErrMoved) || !fault.IsCancellation(err, fault.ErrMoved) {
		return false
	}
	select {
	case <-Draining(ctx):
		return true
	default:
		return false
	}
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
		if t.isDraining {
			close(t.notice)
		}
	}
	return t.notice
}

// giveNotice tells the work of t that the drain has reached it. t.mu is held.
func (t *Term) giveNotice() {
	if !t.isDraining && t.notice != nil {
		close(t.notice)
	}
	t.isDraining = true
}

// serveWhileTasksEnd keeps the gate open until the open tasks have ended, or have had the time that grace returns.
func (t *Term) serveWhileTasksEnd(grace func() time.Duration) {
	g, e := &t.gate, t.ending
	t.await(forever, func() bool { return g.old == 1 || g.isShut }) // The last one is the hold of beginEnding.
	left := grace()
	t.mu.Lock()
	e.holdsTasks, e.taskDeadline = true, time.Now().Add(left)
	t.mu.Unlock()
	t.await(left, func() bool { return g.tasks == 0 || g.isShut })
	t.mu.Lock()
	defer t.mu.Unlock()
	g.leave(aCall, 0)
}

// renewTaskGrace gives the tasks of an ending term their grace period anew, because one has new work. t.mu is held.
func (t *Term) renewTaskGrace() {
	if t.ending != nil {
		t.ending.taskDeadline = time.Now().Add(t.node.Cfg.CancelGrace)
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
	if !t.isDraining || e == nil || t.gate.isShut {
		return false
	}
	if t.isOwn(s.Peer()) || chain.Includes(t.token()) { // Running work waits for it.
		return false
	}
	wait := t.node.Cfg.OpenTimeout / 2 // Its opener must not give up.
	if !e.holdsTasks {
		if t.notice == nil {
			return false
		}
		// The term waits for a long call. Without a pause, a task that obeys the notice would be opened in a busy loop.
		wait = min(wait, firstHoldback)
	}
	h := &heldTask{job: j}
	release := func() { t.release(h) }
	h.element = e.held.PushBack(h)
	h.timer, h.unwatch = time.AfterFunc(wait, release), context.AfterFunc(s.Trail().Ctx, release)
	return true
}

// release lets h go on to the gate. It refuses h instead if that was canceled, or the term still admits no task.
func (t *Term) release(h *heldTask) {
	t.mu.Lock()
	if h.element == nil {
		t.mu.Unlock()
		return
	}
	t.ending.held.Remove(h.element)
	h.element = nil
	h.timer.Stop()
	isRefused := !h.unwatch() || t.ending.holdsTasks
	t.mu.Unlock()
	j := h.job
	if isRefused {
		refuse := func(context.Context, *driver.Child, []byte) ([]byte, error) { return nil, t.refusal() }
		j.endpoint, j.turn = &driver.Endpoint{Name: j.endpoint.Name, Task: refuse}, nil
	}
	t.node.workers.run(j)
}

// releaseTasks lets all tasks that are held back go on to the gate, in their order.
func (t *Term) releaseTasks() {
	var held []*heldTask
	t.mu.Lock()
	t.ending.holdsTasks = false
	for e := t.ending.held.Front(); e != nil; e = e.Next() {
		held = append(held, e.Value.(*heldTask))
	}
	t.mu.Unlock()
	for _, h := range held {
		t.release(h)
	}
}
