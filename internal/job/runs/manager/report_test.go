package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

var errDropped = errors.New("the answer is dropped")

// ends returns the ends that d has got so far.
func (d *dispatcher) ends() []journal.RunRecord {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.ended)
}

// states returns the states of the run id that d has got so far.
func (d *dispatcher) states(id identity.UUID) (all []journal.RunRecord) {
	for _, x := range requestsOf[*queue.Exchange](d) {
		all = append(all, x.States...)
	}
	return slices.DeleteFunc(all, func(r journal.RunRecord) bool { return r.Run.ID != id })
}

// dropWholeEnds makes d confirm no large record, until stop is called.
func (d *dispatcher) dropWholeEnds() (stop func()) {
	var isStopped atomic.Bool
	d.intercept = func(r queue.Request, _ *queue.Answer) error {
		x, ok := r.(*queue.Exchange)
		isLarge := ok && len(x.Ended) > 0 && x.Ended[0].Size() > maxEndSize
		if isLarge && !isStopped.Load() {
			time.Sleep(time.Second)
			return errDropped
		}
		return nil
	}
	return func() { isStopped.Store(true) }
}

// beginSession gives the node a new session, and returns what it sends then.
func (w *world) beginSession(d *dispatcher, s queue.Session) (states []journal.RunRecord) {
	before := len(requestsOf[*queue.Exchange](d))
	d.change(func() { d.session = s })
	w.notify(queue.Notice{AsksPosition: true})
	d.heard()
	for _, x := range requestsOf[*queue.Exchange](d)[before:] {
		states = append(states, x.States...)
	}
	return states
}

func TestCancel_R9_W12_endsWorkWhileTheStoreIsAway(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		first, second := w.start("count", 100, runs.Forever), w.start("count", 100, runs.Forever)
		third := w.start("count", 100, runs.Forever)
		cancel := func(run journal.Run) (hasWaited bool) {
			asked := time.Now()
			if got, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: run.ID}); err != nil || got.State != journal.RunCanceled {
				w.Errorf("the answer is %+v, %v", got, err)
			}
			return time.Since(asked) >= confirmTimeout
		}
		d.leave()
		if !cancel(first) || cancel(second) {
			w.Error("only the first end must wait for the store")
		}
		d.comeBack()
		if _, ended := d.heard(); len(ended) != 2 {
			w.Errorf("afterwards, the store gets %+v", ended)
		}
		d.leave()
		if !cancel(third) {
			w.Error("the first end of the next outage does not wait")
		}
	})
}

func TestEnd_R9_isStoredBeforeItIsTold(t *testing.T) {
	t.Parallel()
	for name, tell := range map[string]func(*world, journal.Run){
		"cancel": func(w *world, run journal.Run) {
			_, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: run.ID})
			w.must(err)
		},
		"attach": func(w *world, run journal.Run) { w.read(run, runs.View{}, time.Minute) },
	} {
		for _, isQueued := range []bool{false, true} {
			inWorld(t, Limits{}, func(w *world) {
				d := w.queueSpec(job.Spec{Endpoint: "count", Arg: []byte("5")}, func(d *dispatcher) { d.latency = 100 * time.Millisecond })
				run := d.run
				if isQueued {
					w.offerRuns("alice", 1, "count")
				} else {
					run = w.start("count", 5, runs.Forever)
				}
				time.Sleep(2 * time.Second)
				tell(w, run)
				if ended := d.ends(); len(ended) != 1 {
					w.Errorf("after %s, the store has %+v", name, ended)
				}
			})
		}
	}
}

func TestFacts_W5_areRepeatedUntilConfirmedAndNameTheirVersion(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		var facts atomic.Int64
		d.intercept = func(r queue.Request, _ *queue.Answer) error {
			if x, ok := r.(*queue.Exchange); ok && len(x.States)+len(x.Ended) > 0 && facts.Add(1)%2 == 1 {
				return errDropped
			}
			return nil
		}
		run := w.start("count", 5, runs.Forever)
		_, ended := d.heard()
		states := d.states(run.ID)
		if len(states) != 2 || len(ended) != 2 {
			w.Fatalf("the dispatcher gets %d states and %d ends, want each twice", len(states), len(ended))
		}
		for _, fact := range append(states, ended...) {
			if fact.Run.Moves != 1+queue.ReportVersionStep || fact.Args != nil || fact.NoArgs {
				w.Errorf("got %+v, want the version of the attempt, without arguments", fact)
			}
		}
	})
}

func TestFacts_W5_changeDuringAnExchangeIsSent(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.latency = 100 * time.Millisecond
		run := w.start("count", 100, runs.Forever)
		r, err := w.manager.find(run.ID)
		w.must(err)
		for _, label := range []string{"first", "second"} {
			w.manager.mu.Lock()
			r.Run.Label = label
			w.manager.report(r)
			w.manager.mu.Unlock()
			time.Sleep(d.latency / 2)
		}
		d.heard()
		if states := d.states(run.ID); states[len(states)-1].Run.Label != "second" {
			w.Errorf("the dispatcher gets %+v", states)
		}
	})
}

func TestFacts_W5_largeEndFollowsInAnExchangeOfItsOwn(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		takeWhole := d.dropWholeEnds()
		run := w.start("fill", maxEndSize, runs.Forever)
		if _, ended := d.heard(); len(ended) < 2 || !ended[0].Partial || ended[0].Result != nil || len(ended[1].Result) < maxEndSize {
			w.Fatalf("the dispatcher gets %d ends, want the state and then the whole record", len(ended))
		}
		if l := w.manager.Losses(); !slices.Equal(l.Unstored, []identity.UUID{run.ID}) {
			w.Errorf("the losses are %+v, want the record", l)
		}
		if other := w.start("count", 100, runs.Forever); len(d.states(other.ID)) != 1 {
			w.Error("the large record holds up the begin of another run")
		}
		time.AfterFunc(time.Second/2, takeWhole)
		w.manager.Stop(errors.New("maintenance"))
		if l := w.manager.Losses(); len(l.Unstored) > 0 {
			w.Errorf("the stop has not waited for the record: %+v", l)
		}
	})
}

func TestFacts_largeEndsKeepOutFurtherRunsWithoutNotes(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		takeWhole := d.dropWholeEnds()
		w.manager.outbox.maxSize = maxEndSize
		w.start("fill", maxEndSize, runs.Forever)
		d.heard()
		if _, err := w.try(job.Spec{Endpoint: "sleep", Arg: []byte("1")}); !errors.Is(err, cluster.ErrBusy) {
			w.Errorf("a further run gets %v, want a refusal", err)
		}
		takeWhole()
		d.heard()
		w.start("sleep", 1, runs.Forever)
	})
}

func TestExpected_W8_getsAnEndThatTheStoreHasLost(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(job.Spec{Endpoint: "burst", Arg: []byte("1")})
		d.heard()
		w.notify(queue.Notice{Expected: d.unbegun()})
		returned, _ := d.heard()
		states := d.states(d.run.ID)
		if len(returned) > 0 || len(states) != 1 {
			w.Fatalf("the node returns %v, and sends %+v", returned, states)
		}
		if end := states[0]; end.Run.State != journal.RunFailed || !end.Partial || !end.NoRetry || strings.Contains(end.Run.Reason, "numbers") {
			w.Errorf("got %+v, want a partial, final end without private text", end)
		}
		d.run.Moves += queue.ReturnVersionStep + 1 // That end is not the end of a later assignment.
		w.notify(queue.Notice{Expected: d.unbegun()})
		if returned, _ := d.heard(); !slices.Equal(returned, d.neverGot()) {
			w.Errorf("of a later assignment, the node returns %v", returned)
		}
	})
}

func TestSession_W9_makesTheNodeSayWhichRunsItHas(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		spec := job.Spec{Endpoint: "sleep", Arg: []byte("0")}
		spec.SetKey("alice", "k", []journal.Hash{{1}})
		_, err := w.try(spec)
		w.must(err)
		w.start("count", 1000, runs.Forever)
		for _, step := range []struct {
			session queue.Session
			want    string
		}{
			{queue.Session{Visit: 1}, "running"},
			{queue.Session{Visit: 1}, ""},
			{queue.Session{Visit: 2, Rollback: 1}, "ok running"},
			{queue.Session{Visit: 3, Rollback: 1}, "running"},
			{queue.Session{Visit: 4}, "running"},
			{queue.Session{Visit: 5, Rollback: 2}, "ok running"},
		} {
			var got []string
			for _, state := range w.beginSession(d, step.session) {
				got = append(got, state.Run.State)
				if state.Run.IsOver() && (state.Key != spec.Key || state.Request != spec.Request) {
					w.Errorf("the end lacks its key: %+v", state)
				}
			}
			slices.Sort(got)
			if strings.Join(got, " ") != step.want {
				w.Errorf("in the session %+v, the node sends %q, want %q", step.session, got, step.want)
			}
		}
	})
}

func TestSession_W9_isAskedForAgainAfterALostAnswer(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		var drops atomic.Bool
		d.intercept = func(r queue.Request, _ *queue.Answer) error {
			if _, ok := r.(*queue.Exchange); ok && drops.Swap(false) {
				return errDropped
			}
			return nil
		}
		w.start("count", 1000, runs.Forever)
		drops.Store(true)
		if states := w.beginSession(d, queue.Session{Visit: 1}); len(states) != 1 {
			w.Errorf("the node sends %+v", states)
		}
	})
}

// A narrowBus has small messages.
type narrowBus struct{ *dispatcher }

func (narrowBus) MaxPayload() int { return 4 << 10 }

func TestSession_W9_splitsStatesThatExceedOneMessage(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const count = 30
		d := w.emptyQueue()
		bus := narrowBus{d}
		w.manager.dispatcher.Bus = bus
		w.spawn(w.far, task("wait", func(ctx context.Context, _ *counter, _ int) (int, error) { return 0, pause(ctx, time.Hour) }))
		for range count {
			w.start("wait", 0, runs.Forever)
		}
		if states := w.beginSession(d, queue.Session{Visit: 1}); len(states) != count {
			w.Errorf("the node sends %d of %d states", len(states), count)
		}
		for _, r := range d.asked() {
			if n := len(queue.EncodeRequest(r, time.Now())); n > bus.MaxPayload() {
				w.Errorf("a request has %d bytes, and the bus allows %d", n, bus.MaxPayload())
			}
		}
	})
}
