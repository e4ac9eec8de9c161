package manager

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

// prefetchWindow is roughly for how long the prefetched runs of a reserver keep its workers busy: it prefetches as many
// as have begun and succeeded within that time.
const prefetchWindow = 100 * time.Millisecond

// A prefetcher keeps the runs that the node has taken before it has workers for them, so that short runs need not wait
// for a commit each. Such a run is in the state assigned, where cancels, readers and limits find it. It has no note on
// disk and no deadline yet, and gets its worker from its reserver, in turn with all other work.
//
// The manager's lock guards it, and is held for all methods.
type prefetcher struct {
	m     *Manager
	count int  // Of all buffers.
	isLow bool // A buffer is half empty, so the next exchange must not wait.
}

// A prefetchBuffer has the prefetched runs of one reserver.
type prefetchBuffer struct {
	runs       []prefetchedRun   // In the order of the queue.
	filledTo   int               // How many there were when the last one came.
	successes  []process.Instant // When the latest successful runs got their workers.
	isRecalled bool              // A recall may have overtaken the answer to the latest request.
}

type prefetchedRun struct {
	*run
	request   *runs.StartRequest
	stopTimer func()
}

// addWants asks for further runs for the reservers whose runs end in req.
func (pf *prefetcher) addWants(req *request) {
	c := pf.m.consumer
	pf.isLow = false
	// Ends that stay behind would add to what a crash can lose, and a slow answer would leave runs no time to wait.
	if len(req.Ended) < len(c.ended) || c.lastRoundTrip > queue.PrefetchTimeout/2 {
		return
	}
	asked := 0
	for i := range c.ended {
		s := c.ended[i].reserver
		if s == nil { // The run has bypassed the queue.
			continue
		}
		if len(s.prefetched.successes) == 0 || s.offer.Runs == 0 || !s.isActive() {
			continue
		}
		want := slices.Index(req.reservers, s)
		if want >= 0 && req.Wants[want].Prefetch > 0 {
			continue
		}
		// Half of the node's room is left to runs that have workers.
		room := (pf.m.roomFor(s.key.Owner) - req.workers() - pf.count) / 2
		if n := min(s.prefetched.missing(c.now()), room-asked); n > 0 && req.reserveRoom(s) {
			want = req.wantOf(s)
			req.Wants[want].Prefetch, s.prefetched.isRecalled = n, false
			asked += n
		}
	}
}

// missing returns how many more runs b should have.
func (b *prefetchBuffer) missing(now process.Instant) int {
	b.successes = slices.DeleteFunc(b.successes, func(at process.Instant) bool { return now.Sub(at) > prefetchWindow })
	return len(b.successes) - len(b.runs)
}

// add keeps the new run r until it gets a worker, is canceled or recalled, or has waited too long.
func (pf *prefetcher) add(r *run, start *runs.StartRequest) {
	s := r.assignment.reserver
	b := &s.prefetched
	waiting, release := context.WithTimeout(r.ctx, pf.timeLeft(r))
	stop := context.AfterFunc(waiting, func() {
		pf.m.mu.Lock()
		defer pf.m.mu.Unlock()
		if i := slices.IndexFunc(b.runs, func(p prefetchedRun) bool { return p.run == r }); i >= 0 {
			pf.skip(pf.remove(b, i).run)
		}
	})
	b.runs = append(b.runs, prefetchedRun{r, start, func() { stop(); release() }})
	b.filledTo, pf.isLow = len(b.runs), false
	pf.count++
	if b.isRecalled || !s.isActive() {
		pf.recall(s)
	}
	chans.Signal(s.changed)
}

// timeLeft returns for how long r may still get a worker. Unlike a timer, it also counts a sleep of the machine.
func (pf *prefetcher) timeLeft(r *run) time.Duration {
	return queue.PrefetchTimeout - pf.m.now().Sub(r.assignment.confirmed)
}

// remove takes run i out of b. From then on, it counts like any other run that is on its way to a worker.
func (pf *prefetcher) remove(b *prefetchBuffer, i int) prefetchedRun {
	p := b.runs[i]
	p.stopTimer()
	b.runs = slices.Delete(b.runs, i, i+1)
	pf.count--
	pf.m.consumer.countStart(p.assignment)
	if len(b.runs) <= b.filledTo/2 {
		pf.isLow = true
		chans.Signal(pf.m.consumer.wake)
	}
	return p
}

// startRuns gives reserved workers to prefetched runs, in the order in which the workers were reserved.
func (pf *prefetcher) startRuns() {
	if pf.count == 0 {
		return
	}
	c := pf.m.consumer
	ahead := make(map[*pool.Pool]int) // The reservations that wait for an exchange keep their turn.
	c.reservations = slices.DeleteFunc(c.reservations, func(p *reservation) bool {
		s := p.reserver
		isUsable := len(s.prefetched.runs) > 0 && time.Since(p.since) < holdLasts
		if isUsable && pf.hasFreeWorker(s.pool, ahead[s.pool]) && pf.startNext(p) {
			return true
		}
		ahead[s.pool]++
		return false
	})
}

// hasFreeWorker reports whether the queued runs at p leave more than so many workers free. A pool of short jobs grants
// reservations early, and no recall reaches a run that waits inside of it. p is nil for a Go actor.
func (pf *prefetcher) hasFreeWorker(p *pool.Pool, taken int) bool {
	if p == nil {
		return true
	}
	c := pf.m.consumer
	taken += c.busy[p]
	for i := range c.ended {
		if s := c.ended[i].reserver; s != nil && s.pool == p {
			taken--
		}
	}
	return taken < p.Capacity()
}

// startNext gives the worker of p to the first run of its reserver that may still begin, and reports whether there is one.
func (pf *prefetcher) startNext(p *reservation) bool {
	s := p.reserver
	for len(s.prefetched.runs) > 0 {
		next := pf.remove(&s.prefetched, 0)
		if next.ctx.Err() != nil || pf.timeLeft(next.run) <= 0 || s.isCordoned() {
			pf.skip(next.run)
			continue
		}
		next.assignment.worker = p.worker
		s.reservations--
		pf.m.launch(next.run, next.request)
		return true
	}
	return false
}

// skip withdraws r. Unless r is canceled, the rest of its buffer follows, which would otherwise overtake it.
func (pf *prefetcher) skip(r *run) {
	s, isCanceled := r.assignment.reserver, r.ctx.Err() != nil
	pf.withdraw(r)
	if !isCanceled {
		pf.recall(s)
	}
}

// recall empties the buffer of s.
func (pf *prefetcher) recall(s *reserver) {
	s.prefetched.isRecalled = true
	for len(s.prefetched.runs) > 0 {
		pf.withdraw(pf.remove(&s.prefetched, 0).run)
	}
}

// withdraw returns r to the queue, or ends it if it is canceled. A return takes effect at once, so that the stop of the
// node does not cancel the run.
func (pf *prefetcher) withdraw(r *run) {
	m := pf.m
	if why := context.Cause(r.ctx); why != nil {
		m.working.Go(func() {
			defer close(r.done)
			m.finish(r, refused(why))
		})
		return
	}
	m.argBytes -= r.argSize
	r.transition(workRefused)
	m.enterFinalState(r, &outcome{})
	r.stop(nil)
	close(r.done)
}

// noteEnd adjusts the prefetch after a run has ended in that state, and passes its worker on.
func (pf *prefetcher) noteEnd(t *assignment, state string) {
	b := &t.reserver.prefetched
	defer pf.startRuns()
	if t.worker == nil { // It has not begun, or its actor cannot reserve workers.
		return
	}
	switch {
	case state == journal.RunCanceled: // The same cancel may be on its way to the prefetched runs.
		b.successes = nil
		pf.recall(t.reserver)
	case state == journal.RunOK && t.mayPrefetch:
		b.successes = append(b.successes[max(0, len(b.successes)+1-queue.MaxPrefetch):], t.started)
	case len(b.successes) == 0: // After two failures in a row, the dispatcher decides whether this node gets the runs.
		pf.recall(t.reserver)
	default: // A broken machine fails quickly, and must not get more runs for that.
		b.successes = nil
	}
}
