package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// offerAttempt gives the manager a run with a retry, and lets it begin.
func (w *world) offerAttempt(spec job.Spec) *dispatcher {
	d := w.offerSpec(spec, func(d *dispatcher) { d.run.Retries = 1 })
	time.Sleep(2 * time.Second)
	return d
}

func TestAttempt_R15EndsOnlyWhenTheDispatcherSaysSo(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{Timeout: 5 * time.Second}})
		d.change(func() { d.isAway = true })
		d.heard()
		w.is(d.run, "running")
		if listed := w.manager.Runs()[0]; listed.IsOver() {
			w.Errorf("the run is listed as %s", listed.State)
		}
		if run, err := w.Cancel(w.as("bob"), d.run, ""); !errors.Is(err, cluster.ErrUnreachable) {
			w.Errorf("its cancel returns %q, %v; want ErrUnreachable", run.State, err)
		}
		d.change(func() { d.isAway = false })
		if _, ended := d.heard(); len(ended) != 1 || !ended[0].NoRetry {
			w.Errorf("after that cancel, the ends are %+v", ended)
		}
		w.is(d.run, "deadline: not done within 5s")
	})
}

func TestAttempt_R15IsNotOpenAgainForAReaderThatHasSeenItsEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("5")})
		d.change(func() { d.isAway = true })
		time.Sleep(10 * time.Second)
		w.is(d.run, "running")
		seen := d.run
		seen.State, seen.Kept = journal.RunOK, true
		time.AfterFunc(time.Second, func() { d.change(func() { d.isAway = false }) })
		if end, err := w.Attacher().Await(w.Context(), seen, 0); err != nil || end.Run.State != journal.RunOK || end.Result == nil {
			w.Errorf("got %s with the result %q, %v; want the end", end.Run.State, end.Result, err)
		}
	})
}

func TestAttempt_R15HasNoEmptyResultWhileItsNodeLacksTheDecision(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("5")})
		d.change(func() { d.isAway = true })
		time.Sleep(10 * time.Second)
		seen := d.run
		seen.State, seen.Kept = journal.RunOK, true
		for _, patience := range []time.Duration{0, time.Hour} {
			begun := time.Now()
			end, err := w.Attacher().Await(w.Context(), seen, patience)
			if err != nil || end.Run.State != journal.RunOK || end.Result == nil && !end.NoResult {
				w.Errorf("got %s with the result %q, %v; want the result, or that it is missing", end.Run.State, end.Result, err)
			}
			if time.Since(begun) >= time.Hour {
				w.Error("a reader waits for the decision, although it knows the end")
			}
		}
		d.change(func() { d.isAway = false })
	})
}

func TestAttempt_R15EndsOnlyWhenItsWorkIsGone(t *testing.T) {
	t.Parallel()
	s := new(shim)
	for want, options := range map[string][]Option{journal.RunCanceled: {s.install}, journal.RunLost: nil} {
		inWorld(t, Limits{}, func(w *world) {
			w.actor, _ = w.far.Spawn(w.Context(), "slow", task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
				s.isBusy.Store(true)
				defer s.isBusy.Store(false)
				<-ctx.Done()
				time.Sleep(30 * time.Second)
				return 0, context.Cause(ctx)
			}))
			d := w.offerAttempt(job.Spec{Endpoint: "tidy", Arg: []byte("0")})
			w.manager.Stop(errors.New("maintenance"))
			goesOn := s.isBusy.Load()
			_, ended := d.heard()
			if len(ended) != 1 || ended[0].Run.State != want {
				w.Fatalf("the ends are %+v, want one that is %s", ended, want)
			}
			if end := ended[0]; end.NoRetry || (end.RetryIn == exitPause) != goesOn {
				w.Errorf("the end is %+v, want a retry that waits for the exit of the process: %t", end, goesOn)
			}
			time.Sleep(30 * time.Second)
		}, options...)
	}
}

func TestAttempt_thatIsAbandonedNamesItsCancel(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.actor, _ = w.far.Spawn(w.Context(), "slow", task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
			<-ctx.Done()
			time.Sleep(30 * time.Second)
			return 0, context.Cause(ctx)
		}))
		d := w.offerAttempt(job.Spec{Endpoint: "tidy", Arg: []byte("0")})
		omar := identity.ActorID{Name: "omar", UUID: identity.New()}
		w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: d.run.ID, By: omar, Reason: "wrong file"}}})
		w.manager.Stop(errors.New("maintenance"))
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.Canceller != omar || !strings.HasSuffix(ended[0].Run.Reason, "(wrong file)") {
			w.Errorf("the ends are %+v, want a lost one that names the cancel", ended)
		}
		time.Sleep(30 * time.Second)
	})
}

func TestAttempt_R16SaysWhetherARetryMayFollow(t *testing.T) {
	t.Parallel()
	nothing := func(*world, journal.Run) {}
	send := func(in job.Input) func(*world, journal.Run) {
		return func(w *world, run journal.Run) { _ = w.Attacher().Send(w.Context(), run, in) }
	}
	cancel := func(w *world, run journal.Run) { w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: run.ID}}}) }
	data := job.Input{Value: []byte("1")}
	for name, tt := range map[string]struct {
		arg                string
		on                 runopt.RetryOn
		act                func(*world, journal.Run)
		noRetry, isDrained bool
	}{
		"a drain":          {"1000", 0, nothing, false, true},
		"a cancel":         {"1000", 0, cancel, true, false},
		"a bad request":    {`"many"`, 0, nothing, true, false},
		"input":            {"1000", 0, send(data), true, true},
		"announced input":  {"1000", runopt.OnAny, send(data), true, true},
		"the end of input": {"1000", 0, send(job.Input{End: true}), true, true},
		"the end of none":  {"1000", runopt.OnAny, send(job.Input{End: true}), false, true},
	} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte(tt.arg), Options: runopt.Options{RetryOn: tt.on}})
			tt.act(w, d.run)
			w.manager.Stop(errors.New("maintenance"))
			if _, ended := d.heard(); len(ended) != 1 || ended[0].NoRetry != tt.noRetry || ended[0].Run.Drained != tt.isDrained {
				w.Errorf("after %s, the ends are %+v", name, ended)
			}
		})
	}
}

func TestAttempt_ofRelease070WaitsForNoInputAfterALoss(t *testing.T) {
	t.Parallel()
	for kind, want := range map[runopt.Kind]bool{runopt.NoKind: true, runopt.Work: false} {
		inWorld(t, Limits{}, func(w *world) {
			spec := job.Spec{Options: runopt.Options{Retries: new(1), RetryOn: runopt.OnLost}}
			r := &run{output: new(output), assignment: &assignment{run: journal.Run{Attempt: 2, Retries: 1}}}
			r.assignment.waiting.Kind = kind
			w.manager.mu.Lock()
			defer w.manager.mu.Unlock()
			w.manager.prepareAttempt(r, &spec)
			delete(w.manager.attempts, r.logID)
			if spec.NoInput != want {
				w.Errorf("for the kind %v, NoInput is %t", kind, spec.NoInput)
			}
		})
	}
}

func TestTake_beginsNoAttemptBesideALostOne(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("15")})
		d.change(func() {
			d.isAssigned = false
			d.run.Attempt = 2
			d.run.Moves += queue.ReturnVersionStep + 1
		})
		subqueue := queue.Subqueue{Actor: "math", Owner: "alice"}
		w.notify(queue.Notice{Offers: []queue.Offer{{Subqueue: subqueue, Runs: 1, Endpoints: []string{"count"}, Actor: w.actor.ID()}}})
		second := queue.Return{Run: d.run.ID, Version: d.run.Moves, IsEarly: true}
		if returned, ended := d.heard(); !slices.Equal(returned, []queue.Return{second}) || len(ended) > 0 {
			w.Errorf("while the first attempt works, the node returns %v, and the ends are %+v", returned, ended)
		}
		w.notify(queue.Notice{Expected: d.unbegun()})
		if returned, ended := d.heard(); !slices.Equal(returned, []queue.Return{second, second}) || len(ended) != 1 || ended[0].Run.Attempt == 2 {
			w.Errorf("the node returns %v, and the ends are %+v", returned, ended)
		}
	})
}

func TestProgress_reachesReadersListsAndTheEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("5")})
		r, _ := w.manager.find(d.run.ID)
		time.AfterFunc(time.Second, func() {
			for n := range int64(50) {
				w.manager.setProgress(r, journal.Progress{Done: n + 1, Text: "secret"})
				time.Sleep(time.Millisecond)
			}
		})
		var got []journal.Progress
		reader := runs.Reader{Progress: func(p journal.Progress) error { got = append(got, p); return nil }}
		_, err := w.Attacher().Attach(w.Context(), d.run, runs.View{OnlyEnd: true}, reader)
		if err != nil || len(got) != 1 || got[0] != (journal.Progress{Done: 50, Text: "secret"}) {
			w.Errorf("the reader gets %v, %v; want only the latest", got, err)
		}
		_, ended := d.heard()
		for _, run := range append(w.manager.Runs(), ended[0].Run) {
			if p := run.Progress; p == nil || *p != (journal.Progress{Done: 50}) {
				w.Errorf("of a private run, the registrars get %v", p)
			}
		}
	})
}

func TestAttempt_R15leavesTheNodeWhenItIsRetried(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(job.Spec{Endpoint: "burst", Arg: []byte("2")}, func(d *dispatcher) { d.run.Retries, d.retries = 1, true })
		d.heard()
		if listed := w.manager.Runs(); len(listed) > 0 {
			w.Errorf("the node lists %+v", listed)
		}
		id := runs.LogID(&d.run)
		r, err := findOutput(w.Context(), w.manager, runs.Attachment{ID: id})
		if err != nil {
			w.Fatal(err)
		}
		if got := textOf(w.manager, r, 100); string(got) != "1\n2\n" {
			w.Errorf("the output of the attempt is %q", got)
		}
		if got := w.manager.Output(id, 100); got != nil {
			w.Errorf("a run with the id of that log gets %q", got)
		}
	})
}

// If the sender were refused earlier, it would find no next attempt to take its input.
func TestSend_R16waitsForTheDecisionAboutARetry(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const outage = 5 * time.Second
		d := w.offerAttempt(job.Spec{Endpoint: "count", Arg: []byte("100"), Options: runopt.Options{Timeout: 3 * time.Second}})
		d.change(func() { d.isAway, d.retries = true, true })
		time.Sleep(4 * time.Second)
		time.AfterFunc(outage, func() { d.change(func() { d.isAway = false }) })
		sent := time.Now()
		isTaken, err := runs.SendToRun.Call(w.Context(), w.service(), runs.InputRequest{ID: d.run.ID, Input: job.Input{Value: []byte("1")}})
		w.must(err)
		if took := time.Since(sent); isTaken || took < outage {
			w.Errorf("the answer is %t after %v, want false after the outage", isTaken, took)
		}
	})
}

func TestSend_R16forbidsNoRepeatWithInputThatComesTooLate(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		stopped := make(chan struct{})
		w.actor, _ = w.far.Spawn(w.Context(), "slow", task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
			<-ctx.Done()
			close(stopped)
			time.Sleep(2 * time.Second)
			return 0, context.Cause(ctx)
		}))
		d := w.offerAttempt(job.Spec{Endpoint: "tidy", Arg: []byte("0"), Options: runopt.Options{Timeout: 3 * time.Second, RetryOn: runopt.OnAny}})
		<-stopped
		time.Sleep(time.Second)
		isTaken, err := runs.SendToRun.Call(w.Context(), w.service(), runs.InputRequest{ID: d.run.ID, Input: job.Input{Value: []byte("1")}})
		w.must(err)
		isNoted := slices.ContainsFunc(requestsOf[*queue.Exchange](d), func(x *queue.Exchange) bool { return x.Input != nil })
		if isTaken || isNoted {
			w.Errorf("the input is taken: %t, and the queue has heard of it: %t", isTaken, isNoted)
		}
	})
}

func TestSend_R16forbidsNoRepeatWithInputForAHandlerThatIsSlowToEnd(t *testing.T) {
	slow := task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
		<-ctx.Done()
		time.Sleep(time.Minute)
		return 0, context.Cause(ctx)
	})
	atBothNodes(t, slow, func(w *world, host *cluster.Node) {
		spec := tidy
		spec.RetryOn = runopt.OnAny
		d := w.offerAttempt(spec)
		_ = host.Portal(w.actor.ID()).Cancel(w.Context(), cluster.ErrMoved)
		time.Sleep(20 * time.Second) // The call has given up on the handler.
		_, _ = runs.SendToRun.Call(w.Context(), w.service(), runs.InputRequest{ID: d.run.ID, Input: job.Input{Value: []byte("1")}})
		if slices.ContainsFunc(requestsOf[*queue.Exchange](d), func(x *queue.Exchange) bool { return x.Input != nil }) {
			w.Errorf("on %v, the queue has heard of input that nobody reads", host.ID())
		}
	})
}

func TestSend_R16tellsTheQueueFirstIfALostRunIsRepeated(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerAttempt(job.Spec{Endpoint: "sum", Arg: []byte("1"), Options: runopt.Options{RetryOn: runopt.OnAny}})
		send := func(value string) error {
			_, err := runs.SendToRun.Call(w.Context(), w.service(), runs.InputRequest{ID: d.run.ID, Input: job.Input{Value: []byte(value)}})
			return err
		}
		d.change(func() { d.isAway = true })
		if err := send("300"); err == nil || !strings.Contains(err.Error(), "has not got the input") {
			w.Errorf("without the queue: got %v, want a refusal", err)
		}
		d.change(func() { d.isAway = false })
		w.must(send("20"))
		d.change(func() { d.isAway = true }) // Further input does not need it.
		w.must(send("4000"))
		d.change(func() { d.isAway = false })
		w.must(w.Attacher().Send(w.Context(), d.run, job.Input{End: true}))
		if _, end := w.read(d.run, runs.View{}, time.Minute); string(end.Result) != "4021" {
			w.Errorf("the sum is %s, want 4021", end.Result)
		}
	})
}
