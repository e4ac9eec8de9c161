package manager

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A dispatcher stands between a manager and its bus. It has one run, and gives it to the first exchange that wants one.
type dispatcher struct {
	journal.Bus
	run   journal.Run
	stall time.Duration // How long that answer takes, whatever its deadline is.

	mu         sync.Mutex // Guards what follows.
	waiting    queue.Waiting
	isAssigned bool
	returned   []queue.Return
	ended      []journal.RunRecord
	renewals   int
	isAway     bool          // It answers nothing.
	hasVerdict bool          // It renews no run.
	delay      time.Duration // How long the answer to a renewal takes.
}

func (d *dispatcher) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	var r queue.Request
	var a queue.Answer
	err := queue.Unmarshal(data, &r)
	d.mu.Lock()
	isAway, delay := d.isAway, d.delay
	d.mu.Unlock()
	if isAway {
		return nil, errors.New("no server")
	}
	if r.Exchange != nil {
		a = d.exchange(r.Exchange)
		if len(r.Exchange.Renew) > 0 {
			time.Sleep(delay)
		}
	}
	if len(a.Assigned) > 0 {
		time.Sleep(d.stall)
	}
	return queue.Marshal(a), err
}

func (d *dispatcher) exchange(x *queue.Exchange) queue.Answer {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.returned = append(d.returned, x.Returned...)
	d.ended = append(d.ended, x.Ended...)
	a := queue.Answer{Left: make([]int, len(x.Wants))}
	d.renewals += len(x.Renew)
	if d.hasVerdict {
		a.Over = x.Renew
	}
	if x.IsUnsure {
		a.Unbegun = d.unbegun()
	}
	if len(x.Wants) > 0 && !d.isAssigned {
		d.isAssigned = true
		a.Assigned = []queue.Assignment{{Run: d.run, Waiting: d.waiting}}
		x.Wants[0].Enforces.Apply(&a.Assigned[0].Run, &d.waiting)
	}
	return a
}

func (d *dispatcher) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *dispatcher) unbegun() []queue.Return {
	return []queue.Return{{Run: d.run.ID, Moves: d.run.Moves}}
}

// heard returns what the manager has said after some time.
func (d *dispatcher) heard() (returned []queue.Return, ended []journal.RunRecord) {
	time.Sleep(10 * time.Second)
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.returned), slices.Clone(d.ended)
}

func (w *world) notify(n queue.Notice) { w.manager.receiveNotice("", "", queue.Marshal(n)) }

// offer offers the manager a long, private run for an endpoint.
func (w *world) offer(endpoint string, stall time.Duration) *dispatcher {
	return w.offerSpec(job.Spec{Endpoint: endpoint, Arg: []byte("1000")}, func(d *dispatcher) { d.stall = stall })
}

// offerSpec offers the manager a private run of spec, after it has called prepare.
func (w *world) offerSpec(spec job.Spec, prepare ...func(*dispatcher)) *dispatcher {
	spec.Unattended = runs.Forever
	q := queue.ClientOf(w.far.Journal())
	d := &dispatcher{Bus: q.Bus}
	d.run = journal.Run{ID: identity.New(), By: "alice", Node: w.far.ID().Node, State: journal.RunQueued, Since: time.Now(), Moves: 1, Group: spec.Group, Unique: spec.Unique}
	d.waiting.Request = queue.Marshal(runs.StoredRequest{Spec: spec})
	d.waiting.Private = true
	d.waiting.Endpoint = spec.Endpoint
	d.waiting.Limits = &queue.Limits{LostAfter: spec.LostAfter, Timeout: timeoutOf(&spec)}
	for _, f := range prepare {
		f(d)
	}
	q.Bus = d
	subqueue := queue.Subqueue{Actor: "math", Owner: "alice"}
	w.notify(queue.Notice{Offers: []queue.Offer{{Subqueue: subqueue, Runs: 1, Endpoints: []string{spec.Endpoint}, Actor: w.actor.ID()}}})
	return d
}

func TestTake_takesNoRunForAPoolThatIsBeingRegistered(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		WithSpawning(func(name string) bool { return name == "math" })(w.manager)
		d := w.offer("count", 0)
		time.Sleep(2 * time.Second)
		d.change(func() {
			if d.isAssigned {
				w.Error("the node has asked for the run")
			}
		})
	})
}

func TestTake_returnsNoRunThatItHolds(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 0)
		time.Sleep(2 * time.Second)
		lacking := queue.Return{Run: identity.New(), Moves: 1}
		w.notify(queue.Notice{Unbegun: append(d.unbegun(), lacking)})
		if returned, _ := d.heard(); !slices.Equal(returned, []queue.Return{lacking}) {
			w.Errorf("the node returns %v, want only %v", returned, lacking)
		}
		w.is(d.run, "running")
	})
}

func TestTake_dropsTheAnswerAfterAStall(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", queue.AnswerTimeout+time.Second)
		if returned, _ := d.heard(); !slices.Equal(returned, d.unbegun()) || len(w.manager.Runs()) > 0 {
			w.Errorf("the node returns %v, and has %+v", returned, w.manager.Runs())
		}
	})
}

func TestTake_returnsARunThatItsActorRefuses(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("full", 0)
		if returned, ended := d.heard(); !slices.Equal(returned, d.unbegun()) || len(ended)+len(w.manager.Runs()) > 0 {
			w.Errorf("the node returns %v, ends %v, and has %+v", returned, ended, w.manager.Runs())
		}
	})
}

func TestCancel_R2_waitsForARunThatIsOnItsWay(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 2*time.Second)
		time.Sleep(1500 * time.Millisecond)
		if run, err := w.Cancel(w.as("bob"), d.run, "enough"); err != nil || run.Verdict() != "canceled by bob@near: enough" {
			w.Errorf("the run is %q, %v", run.Verdict(), err)
		}
	})
}
