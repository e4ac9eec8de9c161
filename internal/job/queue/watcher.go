package queue

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/journal"
)

// glance is how long a new wait stays with a dispatcher that has not answered lately. The run's node may not need one.
const glance = 500 * time.Millisecond

// A watcher has the waits of one [Client]. While there are some, one goroutine keeps their session with the dispatcher.
type watcher struct {
	mu           sync.Mutex // Guards what follows, and each wait.
	isSubscribed bool
	waits        map[identity.UUID]*wait
	loop         *watchLoop // Nil without waits.

	next Watch // What the dispatcher has yet to learn.
	got  int   // How many news of the session have arrived.
}

// A wait belongs to all callers that wait for one run.
type wait struct {
	owner   string
	callers int
	isKnown bool // A dispatcher has found the run open.
	isFinal bool // See [News].Final.
	done    chan struct{}
	end     *journal.RunRecord // It may be read when done is closed.
}

// A watchLoop is the goroutine of a watcher. The last caller that leaves ends it.
type watchLoop struct {
	callers int
	wake    chan struct{}
	stop    context.CancelFunc
	running sync.WaitGroup
}

// AwaitEnd waits for the end of a run, and returns its record without the output. The caller must not modify that. If owner is
// not empty, the run must be of that owner.
//
// It returns nil when ctx is done or quit is closed, or if the caller must turn to the history and the run's node. That is so
// for an unknown run, for an end of which the node knows more, and if no dispatcher answers while the node could.
func (c *Client) AwaitEnd(ctx context.Context, run identity.UUID, owner string, quit <-chan struct{}) *journal.RunRecord {
	w, loop := c.beginWait(run, owner)
	if w == nil {
		return nil
	}
	defer c.watcher.leave(run, w, loop)
	select {
	case <-w.done:
		return w.end
	case <-ctx.Done():
	case <-quit:
	}
	return nil
}

// beginWait registers a caller, or returns nil if that cannot wait here.
func (c *Client) beginWait(run identity.UUID, owner string) (*wait, *watchLoop) {
	wr := &c.watcher
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if !wr.isSubscribed { // The subscription lasts until the bus closes.
		if _, err := c.Bus.Subscribe(NewsSubject(c.Realm, c.Node), "", wr.receive); err != nil {
			return nil, nil
		}
		wr.isSubscribed = true
	}
	if wr.loop == nil {
		c.startWatchLoop()
	}
	w := wr.waits[run]
	if w == nil {
		w = &wait{owner: owner, done: make(chan struct{})}
		wr.waits[run] = w
		wr.next.Add = append(wr.next.Add, Watched{Run: run, Owner: owner})
		chans.Signal(wr.loop.wake)
	} else if w.owner != owner {
		return nil, nil
	}
	w.callers++
	wr.loop.callers++
	return w, wr.loop
}

// startWatchLoop begins a session without waits. c.watcher.mu is held.
func (c *Client) startWatchLoop() {
	wr := &c.watcher
	ctx, stop := context.WithCancel(context.Background())
	loop := &watchLoop{wake: make(chan struct{}, 1), stop: stop}
	wr.loop, wr.waits = loop, make(map[identity.UUID]*wait)
	wr.restart()
	loop.running.Go(func() { c.keepSession(ctx, loop.wake) })
}

// leave takes back one caller of w.
func (wr *watcher) leave(run identity.UUID, w *wait, loop *watchLoop) {
	wr.mu.Lock()
	w.callers--
	if w.callers == 0 && wr.waits[run] == w {
		delete(wr.waits, run)
		wr.next.Drop = append(wr.next.Drop, run)
	}
	loop.callers--
	isLast := loop.callers == 0
	if isLast { // The dispatcher forgets the session by itself.
		loop.stop()
		wr.loop, wr.waits = nil, nil
		wr.restart()
	}
	wr.mu.Unlock()
	if isLast {
		loop.running.Wait()
	}
}

// restart begins a new session, which adds all waits. wr.mu is held.
func (wr *watcher) restart() {
	wr.next, wr.got = Watch{Session: wr.next.Session + 1, IsFirst: true}, 0
	for run, w := range wr.waits {
		wr.next.Add = append(wr.next.Add, Watched{Run: run, Owner: w.owner})
	}
}

// finish ends the wait for run, if there is one. wr.mu is held.
func (wr *watcher) finish(run identity.UUID, end *journal.RunRecord) {
	if w := wr.waits[run]; w != nil {
		delete(wr.waits, run)
		w.end = end
		close(w.done)
	}
}

// receive handles [News].
func (wr *watcher) receive(_, _ string, data []byte) {
	var n News
	if Unmarshal(data, &n) != nil {
		return
	}
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if n.Session != wr.next.Session {
		return
	}
	wr.got++
	for i := range n.Ends {
		end := &n.Ends[i]
		end.Run.InUTC()
		// The news may be for an earlier wait, which another owner has begun.
		if w := wr.waits[end.Run.ID]; w != nil && w.owner != "" && !journal.IsOwnedBy(end.Run.By, w.owner) {
			end = nil
		}
		wr.finish(n.Ends[i].Run.ID, end)
	}
	for _, run := range n.Elsewhere {
		wr.finish(run, nil)
	}
	for _, run := range n.Final {
		if w := wr.waits[run]; w != nil {
			w.isFinal = true
		}
	}
}

// keepSession sends one request at a time until ctx is done: at once if there are new waits, and otherwise each WatchEvery.
func (c *Client) keepSession(ctx context.Context, wake <-chan struct{}) {
	ticker := time.NewTicker(WatchEvery)
	defer ticker.Stop()
	var sent, due newsCount // By the last answer, and by that before the last tick.
	for {
		select {
		case <-wake:
		case <-ticker.C:
			c.watcher.checkNews(due)
			due = sent
		case <-ctx.Done():
			return
		}
		r, ok := c.watcher.takeRequest(ctx)
		if !ok {
			return
		}
		timeout := AnswerTimeout
		if r.IsFirst && !c.HasDispatcher() {
			timeout = glance
		}
		a, err := c.send(ctx, r, timeout)
		sent = newsCount{r.Session, a.Count}
		c.watcher.settle(ctx, r, a.Refusal, err)
	}
}

// A newsCount says how many news of a session the dispatcher has sent.
type newsCount struct {
	session uint64
	news    int
}

// checkNews begins a new session if news have been lost.
func (wr *watcher) checkNews(due newsCount) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if due.session == wr.next.Session && wr.got < due.news {
		wr.restart()
	}
}

// takeRequest returns the next request. It reports false if ctx is done, because the watcher may have another loop then.
func (wr *watcher) takeRequest(ctx context.Context) (_ *Watch, ok bool) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if ctx.Err() != nil {
		return nil, false
	}
	r, next := wr.next, &wr.next
	adds, drops := min(len(r.Add), MaxWatched), min(len(r.Drop), MaxWatched)
	r.Add, next.Add = r.Add[:adds:adds], r.Add[adds:]
	r.Drop, next.Drop = r.Drop[:drops:drops], r.Drop[drops:]
	// A wait may have ended or begun again since.
	r.Add = slices.DeleteFunc(r.Add, func(w Watched) bool { return wr.waits[w.Run] == nil })
	r.Drop = slices.DeleteFunc(r.Drop, func(run identity.UUID) bool { return wr.waits[run] != nil })
	next.IsFirst = false
	return &r, true
}

// settle handles the outcome of r. After a failure, the waits for which a node may have an answer end, and the others go
// into a new session at the next tick.
func (wr *watcher) settle(ctx context.Context, r *Watch, refusal Refusal, err error) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		for run, w := range wr.waits {
			if w.isFinal || !w.isKnown || errors.Is(err, fault.ErrClosed) {
				wr.finish(run, nil)
			}
		}
		wr.restart()
		return
	case refusal != 0:
		wr.restart()
	default:
		for _, added := range r.Add {
			if w := wr.waits[added.Run]; w != nil {
				w.isKnown = true
			}
		}
	}
	if len(wr.next.Add) > 0 || len(wr.next.Drop) >= MaxWatched {
		chans.Signal(wr.loop.wake)
	}
}
