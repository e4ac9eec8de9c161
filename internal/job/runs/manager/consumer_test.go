package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A dispatcher stands between a manager and its bus. It has one run, and gives it to the first exchange that wants one.
type dispatcher struct {
	journal.Bus
	run     journal.Run
	stall   time.Duration // How long that answer takes, whatever its deadline is.
	latency time.Duration // How long each request takes to arrive.

	mayMismatch bool
	// intercept may change the answer to a request. An error drops that answer.
	intercept func(queue.Request, *queue.Answer) error

	mu             sync.Mutex // Guards what follows.
	waiting        queue.Waiting
	isAssigned     bool
	returned       []queue.Return
	ended          []journal.RunRecord
	renewals       int
	isAway         bool          // It answers nothing.
	hasVerdict     bool          // It renews no run.
	delay          time.Duration // How long the answer to a renewal takes.
	left           int           // How many more runs it says that it has.
	retries        bool          // No end is final.
	session        queue.Session
	leavesAfterAdd bool            // It is away once it has stored a run.
	requests       []queue.Request // All that it has answered.
}

func (d *dispatcher) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	time.Sleep(d.latency)
	var a queue.Answer
	r, _, err := queue.DecodeRequest(data)
	d.mu.Lock()
	isAway, delay := d.isAway, d.delay
	d.mu.Unlock()
	if isAway {
		return nil, errors.New("no server")
	}
	d.change(func() { d.requests = append(d.requests, r) })
	if x, ok := r.(*queue.Exchange); ok {
		a = d.exchange(x)
		if len(x.Renew) > 0 {
			time.Sleep(delay)
		}
	}
	if r, ok := r.(queue.CancelRuns); ok {
		a.Run = &journal.Run{ID: r.Cancel.Run, State: journal.RunCanceled}
	}
	if r, ok := r.(*queue.Add); ok {
		a.Run = added(r)
		d.change(func() { d.isAway = d.isAway || d.leavesAfterAdd })
	}
	if d.intercept != nil {
		err = errors.Join(err, d.intercept(r, &a))
	}
	if len(a.Assigned) > 0 {
		time.Sleep(d.stall)
	}
	return queue.Marshal(a), err
}

// added returns the run of a as a dispatcher stores it.
func added(a *queue.Add) *journal.Run {
	if a.Way != queue.AtNode {
		return new(a.Queued())
	}
	run := a.Record.Run
	run.To, run.Moves = run.Node, 1
	return &run
}

func (d *dispatcher) leave() { d.change(func() { d.isAway = true }) }

func (d *dispatcher) comeBack() { d.change(func() { d.isAway, d.leavesAfterAdd = false, false }) }

// cancels returns the cancels that d has answered so far.
func (d *dispatcher) cancels() (all []queue.Cancel) {
	for _, r := range requestsOf[queue.CancelRuns](d) {
		all = append(all, *r.Cancel)
	}
	return all
}

func (d *dispatcher) exchange(x *queue.Exchange) queue.Answer {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.returned = append(d.returned, x.Returned...)
	d.ended = append(d.ended, x.Ended...)
	a := queue.Answer{Left: slices.Repeat([]int{d.left}, len(x.Wants)), Session: d.session}
	if d.retries {
		a.Retried = []identity.UUID{d.run.ID}
	}
	d.renewals += len(x.Renew)
	if d.hasVerdict {
		a.Over = x.Renew
	}
	if x.IsUnsure {
		a.Unbegun = d.unbegun()
	}
	if len(x.Wants) > 0 && !d.isAssigned {
		d.isAssigned = true
		a.Assigned = []queue.Assignment{{Run: d.run, Waiting: d.waiting, MayMismatch: d.mayMismatch}}
		x.Wants[0].Enforces.Apply(&a.Assigned[0].Run, &d.waiting, new(d.waiting.Rules(x.Wants[0].Defaults[d.waiting.Endpoint])))
	}
	return a
}

func (d *dispatcher) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// neverGot is the return of the run by a node that has not got it.
func (d *dispatcher) neverGot() []queue.Return {
	return []queue.Return{{Run: d.run.ID, Version: d.run.Moves, IsBlameless: true, IsMissing: true}}
}

func (d *dispatcher) unbegun() []queue.Return {
	return []queue.Return{{Run: d.run.ID, Version: d.run.Moves}}
}

// heard returns what the manager has said after some time.
func (d *dispatcher) heard() (returned []queue.Return, ended []journal.RunRecord) {
	time.Sleep(10 * time.Second)
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.returned), slices.Clone(d.ended)
}

// asked returns the requests that d has answered so far.
func (d *dispatcher) asked() []queue.Request {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.requests)
}

// requestsOf returns the requests of one kind that d has answered so far.
func requestsOf[R queue.Request](d *dispatcher) (all []R) {
	for _, r := range d.asked() {
		if r, ok := r.(R); ok {
			all = append(all, r)
		}
	}
	return all
}

// wants returns the wants of all exchanges so far.
func (d *dispatcher) wants() (all []queue.Want) {
	for _, x := range requestsOf[*queue.Exchange](d) {
		all = append(all, x.Wants...)
	}
	return all
}

// workers returns how many runs the manager has asked for.
func (d *dispatcher) workers() (n int) {
	for _, want := range d.wants() {
		n += want.Workers
	}
	return n
}

// emptyQueue gives the manager a dispatcher that assigns no run.
func (w *world) emptyQueue() *dispatcher {
	q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
	d := &dispatcher{Bus: q.Bus, isAssigned: true}
	q.Bus = d
	return d
}

// offerRuns tells the manager that n runs of owner wait for these endpoints of its actor.
func (w *world) offerRuns(owner string, n int, wanted ...string) {
	subqueue := queue.Subqueue{Actor: "math", Owner: owner}
	w.notify(queue.Notice{Offers: []queue.Offer{{Subqueue: subqueue, Runs: n, Endpoints: wanted, Actor: w.actor.ID()}}})
}

func (w *world) notify(n queue.Notice) { w.manager.receiveNotice("", "", queue.Marshal(n)) }

// offer offers the manager a long, private run for an endpoint.
func (w *world) offer(endpoint string, stall time.Duration) *dispatcher {
	return w.offerSpec(job.Spec{Endpoint: endpoint, Arg: []byte("1000")}, func(d *dispatcher) { d.stall = stall })
}

// offerSpec offers the manager a private run of spec, after it has called prepare.
func (w *world) offerSpec(spec job.Spec, prepare ...func(*dispatcher)) *dispatcher {
	defer w.offerRuns("alice", 1, spec.Endpoint)
	return w.queueSpec(spec, prepare...)
}

// queueSpec is offerSpec without the offer.
func (w *world) queueSpec(spec job.Spec, prepare ...func(*dispatcher)) *dispatcher {
	spec.Unattended = runs.Forever
	q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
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

func TestTake_W8_returnsNoRunThatItHolds(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 0)
		time.Sleep(2 * time.Second)
		lacking := queue.Return{Run: identity.New(), Version: 1}
		w.notify(queue.Notice{Expected: append(d.unbegun(), lacking)})
		lacking.IsBlameless, lacking.IsMissing = true, true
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
		if returned, _ := d.heard(); !slices.Equal(returned, d.neverGot()) || len(w.manager.Runs()) > 0 {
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
		if run, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID, Reason: "enough"}); err != nil || run.Verdict() != "canceled by bob@near: enough" {
			w.Errorf("the run is %q, %v", run.Verdict(), err)
		}
	})
}

func TestNotice_isIgnoredIfAnyPartIsMalformed(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 100, runs.Forever)
		cancel := map[int]any{3: run.ID, 5: true} // Its owner is malformed.
		w.manager.receiveNotice("", "", queue.Marshal(map[int]any{3: []any{cancel}}))
		time.Sleep(time.Second)
		w.is(run, "running")
	})
}

func TestNotice_W8_isAnsweredWhileTheNodeStopsExceptForItsOffers(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.queueSpec(job.Spec{Endpoint: "count"})
		w.manager.CancelAll(errors.New("maintenance"))
		w.offerRuns("alice", 1, "count")
		w.notify(queue.Notice{Expected: d.unbegun()})
		if returned, _ := d.heard(); !slices.Equal(returned, d.neverGot()) || len(d.wants()) > 0 {
			w.Errorf("the node returns %v, and wants %+v", returned, d.wants())
		}
	})
}

func TestTake_splitsEndsThatExceedOneMessage(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const size = 100 << 10
		release := make(chan struct{})
		w.spawn(w.far, cluster.Func[int, string]("fill").Serve(func(context.Context, int) (string, error) {
			<-release
			return strings.Repeat("x", size), nil
		}))
		d := w.offerSpec(job.Spec{Endpoint: "fill", Arg: []byte("0")}, func(d *dispatcher) { d.waiting.Private = false })
		count := d.MaxPayload()/size + 2
		for range count - 1 {
			time.Sleep(200 * time.Millisecond)
			d.change(func() { d.run.ID, d.isAssigned = identity.New(), false })
			w.offerRuns("alice", 1, "fill")
		}
		time.Sleep(time.Second)
		d.change(func() { d.isAway = true })
		close(release)
		time.Sleep(time.Second)
		d.change(func() { d.isAway = false })
		if _, ended := d.heard(); len(ended) != count {
			w.Errorf("the dispatcher gets %d of %d ends", len(ended), count)
		}
		for _, r := range d.asked() {
			if n := len(queue.EncodeRequest(r, time.Now())); n > d.MaxPayload() {
				w.Errorf("a request has %d bytes, and the bus allows %d", n, d.MaxPayload())
			}
		}
	})
}

func TestTake_asksForNothingOnceItStopsTaking(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		w.manager.StopTaking()
		w.offerRuns("alice", 1, "none")
		d.heard()
		if len(d.wants()) > 0 {
			w.Errorf("the node wants %+v", d.wants())
		}
	})
}

func TestTake_tellsTheHandlerOfItsOwnRetriesAndCountsNoDelayAsAWait(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		due := time.Now()
		d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000")}, func(d *dispatcher) {
			d.run.Since, d.run.NotBefore = due.Add(-time.Hour), due
			d.run.Retries, d.run.IsRepeatable = 2, true
		})
		d.heard()
		r, err := w.manager.find(d.run.ID)
		w.must(err)
		if a := w.manager.goAttempt(r, new(job.Spec)); a.Retries != 2 || !a.Due.Equal(due) {
			w.Errorf("the attempt has %d retries, and is due since %v; want 2 and %v", a.Retries, a.Due, due)
		}
	})
}
