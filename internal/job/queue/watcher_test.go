package queue_test

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A newsroom stands for a dispatcher that has the waits of one client.
type newsroom struct {
	*testing.T
	client *queue.Client
	bus    *transport.MemoryBus

	mu       sync.Mutex // Guards what follows.
	session  uint64
	watched  map[identity.UUID]bool
	sent     int
	requests int
	isSilent bool
}

func inNewsroom(t *testing.T, test func(*newsroom)) {
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		own := memory.Attach()
		d := &newsroom{T: t, client: &queue.Client{Bus: own, Node: identity.New()}, bus: memory.Attach()}
		defer own.Close()
		defer d.bus.Close()
		if _, err := d.bus.Subscribe(queue.AllSubjects(""), "", d.serve); err != nil {
			t.Fatal(err)
		}
		test(d)
	})
}

func (d *newsroom) serve(_, reply string, data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, _, _ := queue.DecodeRequest(data)
	w := r.(*queue.Watch)
	d.requests++
	if d.isSilent {
		return
	}
	if w.IsFirst {
		d.session, d.watched = w.Session, make(map[identity.UUID]bool)
		d.sent = 0
	}
	a := queue.Answer{Count: d.sent}
	if d.session != w.Session {
		a.Refusal, w = queue.Unknown, new(queue.Watch)
	}
	for _, added := range w.Add {
		d.watched[added.Run] = true
	}
	for _, run := range w.Drop {
		delete(d.watched, run)
	}
	_ = d.bus.Publish(reply, "", queue.Marshal(a))
}

// change calls f with the lock, and lets the client react.
func (d *newsroom) change(f func()) {
	synctest.Wait()
	d.mu.Lock()
	f()
	d.mu.Unlock()
	synctest.Wait()
}

func (d *newsroom) tell(n queue.News) {
	d.change(func() {
		n.Session = cmp.Or(n.Session, d.session)
		d.sent++
		_ = d.bus.Publish(queue.NewsSubject("", d.client.Node), "", queue.Marshal(n))
	})
}

// A waiter is one call of AwaitEnd.
type waiter struct {
	run  identity.UUID
	stop func()
	end  chan *journal.RunRecord
}

func (d *newsroom) waits(run identity.UUID, owner string) *waiter {
	ctx, stop := context.WithCancel(d.Context())
	w := &waiter{run, stop, make(chan *journal.RunRecord, 1)}
	go func() { w.end <- d.client.AwaitEnd(ctx, run, owner, nil) }()
	return w
}

func (w *waiter) state() string {
	synctest.Wait()
	if len(w.end) == 0 {
		return "waits"
	}
	if end := <-w.end; end != nil {
		return end.Run.State
	}
	return "elsewhere"
}

func (d *newsroom) want(state string, all ...*waiter) {
	d.Helper()
	for i, w := range all {
		if got := w.state(); got != state {
			d.Errorf("waiter %d: got %q, want %q", i, got, state)
		}
	}
}

func endOf(run identity.UUID) queue.News {
	return queue.News{Ends: []journal.RunRecord{{Run: journal.Run{ID: run, By: "ann", State: journal.RunOK}}}}
}

func TestAwaitEnd_costsNoMessagesWhileItLasts(t *testing.T) {
	inNewsroom(t, func(d *newsroom) {
		all := make([]*waiter, 3*queue.MaxWatched)
		for i := range all {
			all[i] = d.waits(identity.New(), "ann")
		}
		d.change(func() {
			if len(d.watched) != len(all) {
				d.Errorf("the dispatcher has %d of %d waits", len(d.watched), len(all))
			}
			d.requests = 0
		})
		time.Sleep(time.Minute)
		all[0].stop()
		d.tell(endOf(all[1].run))
		d.tell(queue.News{Elsewhere: []identity.UUID{all[2].run}})
		time.Sleep(queue.WatchEvery)
		d.want("elsewhere", all[0], all[2])
		d.want(journal.RunOK, all[1])
		d.want("waits", all[3:]...)
		d.change(func() {
			if d.requests > 61 || d.watched[all[0].run] {
				d.Errorf("got %d requests in 61 seconds, and the wait that has left is watched: %v", d.requests, d.watched[all[0].run])
			}
		})
		for _, w := range all {
			w.stop()
		}
		d.change(func() { d.requests = 0 })
		time.Sleep(time.Minute)
		d.change(func() {
			if d.requests > 0 {
				d.Errorf("got %d requests without a wait", d.requests)
			}
		})
	})
}

func TestAwaitEnd_givesAnEndToAllCallersOfItsOwner(t *testing.T) {
	inNewsroom(t, func(d *newsroom) {
		run, foreign := identity.New(), d.waits(identity.New(), "bob")
		first, second := d.waits(run, "ann"), d.waits(run, "ann")
		leaving := d.waits(run, "ann")
		d.want("waits", first, second)
		leaving.stop()
		d.want("elsewhere", d.waits(run, "bob"), leaving)
		stale := endOf(run)
		stale.Session = 99
		d.tell(stale)
		d.want("waits", first, second)
		d.tell(endOf(run))
		d.tell(endOf(foreign.run))
		d.want(journal.RunOK, first, second)
		d.want("elsewhere", foreign)
	})
}

func TestAwaitEnd_beginsAnewAfterALoss(t *testing.T) {
	for what, lose := range map[string]func(*newsroom){
		"news":        func(d *newsroom) { d.sent++ },
		"the session": func(d *newsroom) { d.session = 0 },
	} {
		inNewsroom(t, func(d *newsroom) {
			w := d.waits(identity.New(), "")
			defer w.stop()
			d.change(func() {
				lose(d)
				clear(d.watched)
			})
			time.Sleep(4 * queue.WatchEvery)
			d.change(func() {
				if !d.watched[w.run] {
					d.Errorf("after the loss of %s, the run is not watched", what)
				}
			})
			d.want("waits", w)
		})
	}
}

func TestAwaitEnd_turnsToTheNodeOnlyIfThatCanTell(t *testing.T) {
	inNewsroom(t, func(d *newsroom) {
		queued, working := d.waits(identity.New(), ""), d.waits(identity.New(), "")
		d.tell(queue.News{Final: []identity.UUID{working.run}})
		d.change(func() { d.isSilent = true })
		time.Sleep(queue.WatchEvery + queue.AnswerTimeout + time.Second)
		d.want("elsewhere", working)
		late := d.waits(identity.New(), "")
		time.Sleep(time.Minute)
		d.want("elsewhere", late)
		d.want("waits", queued)
		d.change(func() { d.isSilent = false })
		time.Sleep(2 * queue.WatchEvery)
		d.tell(endOf(queued.run))
		d.want(journal.RunOK, queued)
	})
}
