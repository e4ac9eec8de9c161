package engine

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/alarm"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// Limit (go): Pending timers of `Mailbox.After`: {} for each actor. The actor fails with `ErrBusy`.
	maxTimers = 1_000_000
	// timerRetry is how soon a timer asks again after its mailbox or its term has refused it a turn.
	timerRetry = 50 * time.Millisecond
)

// A Timer runs a function once, in a turn. It leaves its queue only within that turn, so an earlier turn can still stop it.
type Timer struct {
	owner *extras
	box   *mailbox.Box
	f     func(context.Context) error

	// The mutex of owner guards what follows.
	due    time.Time
	number uint64 // Orders the timers that are due at the same time.
	index  int    // In the heap of its queue, or -1.
}

// A timerQueue has the pending timers of one actor in one mailbox. While some are due, one goroutine runs them in order.
// The mutex of owner guards it.
type timerQueue struct {
	owner     *extras
	box       *mailbox.Box
	timers    timerHeap
	count     uint64 // How often a timer has been set.
	alarm     alarm.Alarm
	ringsAt   time.Time // When the alarm rings, or zero. That may be before the first timer is due.
	isRunning bool      // The goroutine runs, and will set the alarm.
}

// Init makes t a stopped timer of a, whose function f runs in b.
func (t *Timer) Init(a *Actor, b *mailbox.Box, f func(context.Context) error) {
	*t = Timer{owner: a.needExtras(), box: b, f: f, index: -1}
}

// Stop prevents a run that has not begun, and reports whether there was one.
func (t *Timer) Stop() bool {
	x := t.owner
	x.mu.Lock()
	defer x.mu.Unlock()
	if t.index < 0 {
		return false
	}
	q := x.queues[t.box]
	defer q.setAlarm()
	return q.remove(t)
}

// Reset is Stop, and then makes t due after d, unless its actor has ended.
func (t *Timer) Reset(d time.Duration) bool {
	x := t.owner
	x.mu.Lock()
	q := x.needQueue(t.box)
	wasPending := q.remove(t)
	isFull := x.armed == maxTimers
	isFirstFailure := isFull && x.failure == nil
	if !isFull && !x.isStopped {
		q.count++
		x.armed++
		t.due, t.number = time.Now().Add(shutdown.Clamp(d)), q.count
		heap.Push(&q.timers, t)
	}
	q.setAlarm()
	x.mu.Unlock()
	if isFirstFailure {
		x.timerFailed(fmt.Errorf("%w: %d timers are pending, which is the limit for an actor", fault.ErrBusy, maxTimers))
	}
	return wasPending
}

// needQueue returns the queue of b, and creates it if there is none. x.mu is held.
func (x *extras) needQueue(b *mailbox.Box) *timerQueue {
	if x.queues == nil {
		x.queues = make(map[*mailbox.Box]*timerQueue)
	}
	if x.queues[b] == nil {
		x.queues[b] = &timerQueue{owner: x, box: b}
	}
	return x.queues[b]
}

// remove takes t out of the queue, and reports whether it was there. The mutex is held.
func (q *timerQueue) remove(t *Timer) bool {
	if t.index < 0 {
		return false
	}
	heap.Remove(&q.timers, t.index)
	q.owner.armed--
	return true
}

// setAlarm has Ring called by the time that the first timer is due, or drops an empty queue. The mutex is held.
func (q *timerQueue) setAlarm() {
	x := q.owner
	if q.isRunning || !x.isEntered || x.queues[q.box] != q {
		return
	}
	switch {
	case len(q.timers) == 0:
		delete(x.queues, q.box)
		x.actor.node.alarms.Clear(&q.alarm)
	case q.ringsAt.IsZero() || q.timers[0].due.Before(q.ringsAt): // A postponed timer needs no lock of the node.
		q.ringsAt = q.timers[0].due
		x.actor.node.alarms.Set(&q.alarm, time.Until(q.ringsAt), q)
	}
}

// isDue reports whether the first timer is due. The mutex is held.
func (q *timerQueue) isDue() bool { return len(q.timers) > 0 && time.Until(q.timers[0].due) <= 0 }

// Ring starts the goroutine of q if a timer is due.
func (q *timerQueue) Ring() {
	x := q.owner
	x.mu.Lock()
	defer x.mu.Unlock()
	q.ringsAt = time.Time{}
	if q.isRunning || !q.isDue() {
		q.setAlarm()
		return
	}
	if x.firings == nil {
		x.firings = x.actor.newScope()
	}
	q.isRunning = true
	x.awake++
	scope, a := x.firings, x.actor
	scope.Run(false, func() error { return q.run(scope) }, func(err error) {
		if err == nil {
			x.releaseFirings()
			return
		}
		// A closing node refuses the calls of a timer before it cancels the actor.
		if a.node.IsClosed() && isTurnedAway(err) {
			return
		}
		if _, isPanic := err.(*fault.Panic); isPanic || !a.IsCanceled() { //nolint:errorlint // Only its own panic.
			x.timerFailed(err)
			return
		}
		<-scope.Ctx.Done() // The cancel is about to arrive, and err may only repeat it.
		scope.Fail(err)
	})
}

// releaseFirings follows the success of a goroutine of x.firings. The last one drops the scope, which is larger than
// all else that an idle timer needs. A stopped actor keeps it, because [Actor.Conclude] reads it without the mutex.
func (x *extras) releaseFirings() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.awake--
	if x.awake == 0 && !x.isStopped {
		x.firings = nil
	}
}

// run gives each due timer a turn, until none is due or one fails.
func (q *timerQueue) run(scope *nurseries.Scope) error {
	a := q.owner.actor
	// The ctx ends with the scope, but does not lead to it, because that is no nursery of the program.
	ctx, stop := context.WithCancelCause(shutdown.WithWaiter(a.background(), &scope.Needs))
	defer stop(nil)
	defer context.AfterFunc(scope.Ctx, func() { stop(context.Cause(scope.Ctx)) })()
	for q.goesOn() {
		isAdmitted := false
		_, err := Do(ctx, q.box, "Mailbox.After", func(ctx context.Context) error {
			return a.term.tick(ctx, func(ctx context.Context) error {
				isAdmitted = true
				return q.fire(ctx)
			})
		})
		if !isAdmitted {
			_ = sleep.For(ctx, timerRetry) // The cancel of ctx has emptied the queue.
			if isRefused(err) || a.IsCanceled() {
				continue
			}
		}
		if err != nil && !FollowsDrain(ctx, err) {
			return err
		}
	}
	return nil
}

// goesOn reports whether the goroutine of q has work. If not, the alarm takes over.
func (q *timerQueue) goesOn() bool {
	q.owner.mu.Lock()
	defer q.owner.mu.Unlock()
	q.isRunning = q.isDue()
	q.setAlarm()
	return q.isRunning
}

// fire runs the first timer, if that is still due. ctx has the turn.
func (q *timerQueue) fire(ctx context.Context) error {
	q.owner.mu.Lock()
	if !q.isDue() {
		q.owner.mu.Unlock()
		return nil
	}
	t := q.timers[0]
	q.remove(t)
	q.owner.mu.Unlock()
	return t.f(ctx)
}

// timerFailed ends the actor with err, which no caller gets.
func (x *extras) timerFailed(err error) {
	a := x.actor
	// Log: A function of `Mailbox.After` has failed, or `actor` has too many timers. The actor ends.
	a.node.Cfg.Logger.Warn("timer failed", slog.String("actor", a.ID.Name), slog.String("error", err.Error()))
	a.ReportEnd(err)
	x.fail(err)
}

// stopTimers stops all timers for good, and cancels those that run with cause. x may be nil.
func (x *extras) stopTimers(cause error) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.isStopped, x.armed = true, 0
	for _, q := range x.queues {
		for _, t := range q.timers {
			t.index = -1
		}
		q.timers = nil
		q.setAlarm()
	}
	if x.firings != nil {
		x.firings.Cancel(cause)
	}
}

// A timerHeap implements [heap.Interface]. The timer that is due first is at its top.
type timerHeap []*Timer

func (h *timerHeap) Len() int { return len(*h) }

func (h *timerHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.number, b.number)) < 0
}

func (h *timerHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *timerHeap) Push(timer any) {
	t := timer.(*Timer)
	t.index, *h = len(*h), append(*h, t)
}

func (h *timerHeap) Pop() any {
	all, last := *h, len(*h)-1
	t := all[last]
	t.index = -1
	all[last], *h = nil, all[:last]
	return t
}
