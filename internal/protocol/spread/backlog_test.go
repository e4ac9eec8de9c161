package spread_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// If a burst takes the last free workers, every answer of the pools is an invitation. The other jobs still count as
// waiting.
func TestBacklog_announcesTheRestOfABurst(t *testing.T) {
	for _, pools := range []int{1, 3} {
		w := newWorld(t, 1)
		w.addPools(pools, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
		w.addNodes(1)
		for range 3 * pools {
			w.submit(w.nodes[0], "", time.Minute)
		}
		w.run(time.Second)
		if jobs, oldest := w.nodes[0].machine.Waiting(); jobs != 2*pools || oldest.Busy != pools {
			t.Errorf("%d pools: %d jobs wait, the oldest at %+v", pools, jobs, oldest)
		}
		w.finish()
	}
}

// The jobs of a pool that is gone may wait beyond the limits, but only until another pool counts them.
func TestBacklog_replacedPoolsDoNotRaiseTheLimit(t *testing.T) {
	const queue = 5
	w, rules := newWorld(t, 1), scheduler.Rules{Workers: 1, Queue: queue}
	w.addPools(1, withQueue, rules)
	w.addNodes(1)
	n := w.nodes[0]
	for range 1 + queue {
		w.submit(n, "", time.Hour)
	}
	w.run(time.Second)
	for range 3 {
		w.addPools(1, withQueue, rules)
		w.run(time.Second)
		w.submit(n, "", time.Hour) // It replaces the one that the new worker has taken.
		w.kill(w.up[0])
		w.run(time.Second)
	}
	for range 3 * queue {
		w.submit(n, "", time.Hour)
	}
	w.run(time.Second)
	if jobs, _ := n.machine.Waiting(); jobs != queue {
		t.Errorf("%d jobs wait, want %d", jobs, queue)
	}
}

// A script plays the pools of one Dispatcher by hand.
type script struct {
	spread.Dispatcher
	now    time.Time
	answer func(spread.Demand) spread.Status // Returns the first Status of a new subscription.
	subs   []*spread.Subscription            // In the order in which they were opened.
	actors []identity.ActorID                // Those of subscriptions.
	latest map[*spread.Subscription]spread.Demand
	failed []spread.Order
}

func newScript(pools int, answer func(spread.Demand) spread.Status) *script {
	s := &script{now: time.Unix(1e9, 0), answer: answer, latest: map[*spread.Subscription]spread.Demand{}}
	ids := make([]identity.ActorID, pools)
	for i := range ids {
		ids[i].UUID = identity.New()
	}
	s.obey(s.SetActors(s.now, ids))
	return s
}

func (s *script) obey(orders []spread.Order) {
	for todo := append([]spread.Order(nil), orders...); len(todo) > 0; todo = todo[1:] {
		switch o := todo[0]; o.Act {
		case spread.Fail:
			s.failed = append(s.failed, o)
		case spread.Open, spread.Send:
			d, ok := s.Flush(s.now, o.Subscription)
			if ok {
				s.latest[o.Subscription] = d
			}
			if ok && o.Act == spread.Open {
				s.subs, s.actors = append(s.subs, o.Subscription), append(s.actors, o.Actor)
				todo = append(todo, s.Receive(s.now, o.Subscription, new(s.answer(d)), nil)...)
			}
		default:
		}
	}
}

func (s *script) run(d time.Duration) {
	end := s.now.Add(d)
	for due := s.Wake(); !due.IsZero() && !due.After(end); due = s.Wake() {
		s.now = due
		s.obey(s.Tick(due))
	}
	s.now = end
}

// A job whose last pool dies does not blame whoever canceled another pool long ago.
func TestBacklog_forgetsOldFailures(t *testing.T) {
	errCanceled := errors.New("canceled by ann")
	for gap, want := range map[time.Duration]error{0: errCanceled, time.Minute: nil} {
		s := newScript(2, func(d spread.Demand) spread.Status { return spread.Status{Jobs: d.Jobs, Busy: 1, Of: 1} })
		s.obey(s.Add(s.now, &spread.Job{Since: s.now}))
		s.obey(s.Ended(s.now, s.subs[0], spread.Gone, errCanceled))
		s.run(gap)
		for i := 1; i < len(s.subs) && len(s.failed) == 0; i++ {
			s.obey(s.Ended(s.now, s.subs[i], spread.Gone, nil))
		}
		if len(s.failed) != 1 || !errors.Is(s.failed[0].Err, want) {
			t.Errorf("after %v: %+v, want the error %v", gap, s.failed, want)
		}
	}
}

// A scan leaves pools asleep while a worker is being started. That worker may go to another caller, so a job that goes
// on waiting wakes them, one after the other.
func TestBacklog_wakesSleepingPoolsInTheEnd(t *testing.T) {
	answered := 0
	s := newScript(spread.Fanout+8, func(d spread.Demand) spread.Status {
		if answered++; answered <= spread.Fanout {
			return spread.Status{Jobs: d.Jobs, Busy: 1, Of: 1}
		}
		return spread.Status{Jobs: d.Jobs, Of: 1, Soon: !d.NoWake}
	})
	asleep := func() (n int) {
		for _, d := range s.latest {
			if d.NoWake && d.Jobs == 0 {
				n++
			}
		}
		return n
	}
	s.obey(s.Add(s.now, &spread.Job{Since: s.now}))
	s.run(time.Second)
	if asleep() != 7 {
		t.Errorf("%d pools sleep after a second, want 7", asleep())
	}
	s.run(time.Second)
	if asleep() != 6 {
		t.Errorf("%d pools sleep after two seconds, want 6", asleep())
	}
	s.run(10 * time.Second)
	if asleep() > 0 {
		t.Errorf("%d pools sleep while a job waits", asleep())
	}
}

// A job whose last pool dies does not fail for the missing endpoint of a pool that has been replaced.
func TestBacklog_forgetsUnfitPoolsThatAreGone(t *testing.T) {
	errUnfit := errors.New("no such endpoint")
	for isGone, want := range map[bool]error{false: errUnfit, true: nil} {
		s := newScript(2, func(d spread.Demand) spread.Status { return spread.Status{Jobs: d.Jobs, Busy: 1, Of: 1} })
		s.obey(s.Add(s.now, &spread.Job{Since: s.now}))
		s.obey(s.Ended(s.now, s.subs[0], spread.Unfit, errUnfit))
		if isGone {
			s.obey(s.SetActors(s.now, s.actors[1:]))
		}
		s.obey(s.Ended(s.now, s.subs[1], spread.Gone, nil))
		if len(s.failed) != 1 || !errors.Is(s.failed[0].Unfit, want) {
			t.Errorf("gone %v: %+v, want the error %v", isGone, s.failed, want)
		}
	}
}

// With more pools than subscriptions, a scan also moves the subscription at which a job counts. Full queues do not
// refuse it then.
func TestBacklog_keepsAJobWhoseSubscriptionMoves(t *testing.T) {
	const pools = 300
	w := newWorld(t, 1)
	w.addPools(pools, withQueue, scheduler.Rules{Workers: 1, Queue: 1})
	w.addNodes(2)
	fill := func() {
		for range pools {
			w.submit(w.nodes[0], "", time.Hour)
		}
		w.run(3 * time.Second)
	}
	fill()
	j := w.submit(w.nodes[1], "", time.Hour)
	w.run(10 * time.Millisecond)
	fill()
	if !j.Waits() {
		t.Errorf("the job waits no more: %v", j.err)
	}
}
