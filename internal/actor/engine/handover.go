package engine

import (
	"container/list"
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/driver"
)

const (
	// firstHoldback is how long a closing term holds back new calls in its first round. It is short, because running work
	// may need them. It doubles with each round, and then also grows with the calls, so that it outlasts any of them.
	firstHoldback = time.Second
	// maxLeaving is how many idle terms of a draining node end at a time, unless they have a [Pace]. Each needs goroutines
	// for that. One that takes longer than firstHoldback no longer counts.
	maxLeaving = 512
	forever    = time.Duration(1<<63 - 1)
)

// An ending is the state of a term that ends when its calls have finished. The mutex of the term guards it.
type ending struct {
	isAtOnce  bool          // The term has been shut, whatever its running work may need.
	by        *driver.Child // The call that has ended the term, or nil.
	changed   chan struct{} // Gets a token when the gate changes.
	nextRound chan struct{} // Closed when the calls that are held back should ask again.
	over      chan struct{} // Closed when the name has been given back.

	// These fields are for a drain; see drain_notice.go.
	isDrain      bool      // The drain has reached the term.
	wasFollowing bool      // When the drain began its end, it had a KeepAlive and a subscription of its own work.
	hasHold      bool      // The gate counts one more old call, so that it stays open for the grace period of open tasks.
	holdsSince   time.Time // Since when new tasks are held back because of that period, or zero.
	taskDeadline time.Time // When that period ends. It is zero until it begins.
	held         list.List // Of *heldTask, the oldest first. MaxTasks bounds it.
}

// signal wakes the goroutine that ends the term. e may be nil.
func (e *ending) signal() {
	if e != nil {
		select {
		case e.changed <- struct{}{}:
		default:
		}
	}
}

// EndAfterCalls calls end when the calls and ticks of the term have finished; see [gate]. Open tasks then get only
// CancelGrace, because a stream may never end, and nobody can use the name meanwhile. end must cancel the term or its
// actors. EndAfterCalls does not wait, and only its first call has an effect.
func (t *Term) EndAfterCalls(end func()) { t.endAfterCalls(false, t.fullGrace, end) }

func (t *Term) fullGrace() time.Duration { return t.node.Cfg.CancelGrace }

// endAfterCalls is EndAfterCalls, where grace returns how much time the open tasks get. In a drain, they get it before
// the gate closes.
func (t *Term) endAfterCalls(isDrain bool, grace func() time.Duration, end func()) {
	if !t.beginEnding(isDrain) {
		return
	}
	t.node.Go(func(context.Context) { // If the node is closed, it cancels all terms.
		t.awaitShut(grace)
		t.awaitTasks(grace())
		end()
	})
}

// beginEnding begins to close the gate, and reports whether it is the first to do so.
func (t *Term) beginEnding(isDrain bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users == 0 {
		return false
	}
	g, isFirst := &t.gate, t.ending == nil
	if isFirst {
		isKeptAlive := g.holds > 0 && !g.isShut
		t.ending = &ending{
			isAtOnce: g.isShut, hasHold: isDrain && g.tasks > 0 && !g.isShut,
			wasFollowing: isDrain && t.following.isOpen() && isKeptAlive,
			changed:      make(chan struct{}, 1), nextRound: make(chan struct{}), over: make(chan struct{}),
		}
		if t.ending.hasHold {
			g.add(aCall)
		}
		g.nextRound()
	}
	if isDrain {
		t.giveNotice()
	}
	return isFirst
}

// awaitShut returns when the gate is shut, or the term is canceled. grace is for the open tasks in a drain.
func (t *Term) awaitShut(grace func() time.Duration) {
	g := &t.gate
	for holdback := firstHoldback; ; holdback *= 2 {
		began, hasHold := time.Now(), false
		t.await(forever, func() bool {
			hasHold = t.ending.hasHold
			isOnlyHeld := hasHold && g.old == 1
			return g.old == 0 || isOnlyHeld || g.isShut
		})
		if holdback > firstHoldback {
			holdback = max(holdback, 2*time.Since(began))
		}
		if hasHold {
			t.serveWhileTasksEnd(grace)
		}
		isShut := t.await(holdback, func() bool { return g.isShut })
		t.mu.Lock()
		g.nextRound()
		close(t.ending.nextRound)
		t.ending.nextRound = make(chan struct{})
		t.releaseTasks()
		t.mu.Unlock()
		if isShut {
			return
		}
	}
}

// awaitTasks gives the open tasks of a shut term grace to finish. It returns when the term may end, or is canceled.
func (t *Term) awaitTasks(grace time.Duration) {
	g := &t.gate
	for isBusy := true; isBusy && t.ctx.Err() == nil; { // A task may still call KeepAlive.
		t.await(forever, func() bool { return g.running == 0 })
		t.await(t.untilTaskDeadline(grace), func() bool { isBusy = g.running > 0; return isBusy || g.tasks == 0 })
	}
}

// await waits until isDone, which it calls under t.mu, returns true or the term is canceled. It returns false if timeout
// passes first.
func (t *Term) await(timeout time.Duration, isDone func() bool) bool {
	var expired <-chan time.Time
	for {
		t.mu.Lock()
		t.endSubscriptionsIfHeld()
		done := isDone()
		t.mu.Unlock()
		if done {
			return true
		}
		if expired == nil && timeout != forever {
			expired = time.After(timeout)
		}
		select {
		case <-t.ending.changed:
		case <-t.ctx.Done():
			return true
		case <-expired:
			return false
		}
	}
}

// AwaitCalls waits for at most timeout until no call runs in a term that is shut.
func (t *Term) AwaitCalls(timeout time.Duration) {
	ctx, stop := context.WithTimeout(t.ctx, timeout)
	defer stop()
	for pause := firstPoll; ctx.Err() == nil; pause = min(2*pause, maxPoll) {
		if !t.hasCalls() {
			return
		}
		time.Sleep(pause)
	}
}

// hasCalls reports whether calls or ticks run in the term.
func (t *Term) hasCalls() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gate.running > 0
}

// Drain ends the term in the name of its node, at its pace and when its calls have finished.
func (t *Term) Drain() { t.endAtPace(true, func() { t.cancel(errDrained) }) }
