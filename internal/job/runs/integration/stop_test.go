package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
)

var errNotYours = errors.New("it belongs to somebody else")

// orderOf returns the order of an owner who may cancel only their own work.
func orderOf(owner string, id identity.UUID) runs.Order {
	return runs.Order{ID: id.String(), Owner: owner, May: func(name string) error {
		if !journal.IsOwnedBy(name, owner) {
			return errNotYours
		}
		return nil
	}}
}

// A stuck is a call that lasts until it is canceled, and then cleans up for a while.
type stuck struct {
	context identity.UUID
	done    chan struct{} // Closed when the endpoint has returned.
}

const stick = cluster.Func[time.Duration, cluster.None]("stick")

// stick makes a call in ctx. Its endpoint runs on a new node.
func (f *farm) stick(ctx context.Context, cleanup time.Duration) *stuck {
	s := &stuck{done: make(chan struct{})}
	begun := make(chan struct{})
	p, err := f.cluster.Node("sticky").Spawn(f.Context(), "sticky", stick.Serve(func(ctx context.Context, cleanup time.Duration) (none cluster.None, _ error) {
		defer close(s.done)
		state, _ := cluster.Current(ctx)
		s.context = state.Context
		close(begun)
		<-ctx.Done()
		time.Sleep(cleanup)
		return none, context.Cause(ctx)
	}))
	f.cluster.check(err)
	go stick.Call(ctx, f.Node.Portal(p.ID()), cleanup)
	<-begun
	return s
}

func (s *stuck) hasEnded() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// submitAs queues a long job of owner in a batch.
func (f *farm) submitAs(owner string, batch identity.UUID) journal.Run {
	spec := jobSpec(longJob)
	spec.Batch = batch
	run, err := f.Starter().Queue(f.as(owner), "farm", spec)
	f.cluster.check(err)
	time.Sleep(time.Second / 2)
	return run
}

func TestStop_aBatchHidesNeitherAJobNorARun(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		job, run := identity.New(), f.submitLong()
		call := f.stick(f.Node.Internal(door.Key{}).As(f.Context(), "alice", job), 0)
		for id, want := range map[identity.UUID]string{job: runs.KindJob, run.ID: runs.KindRun} {
			decoy := f.submitAs("eve", id)
			s, err := f.Stop(f.as("bob"), runs.Order{ID: id.String()})
			if now := f.listed(decoy); err != nil || s.Kind != want || s.ID != id || now.IsOver() {
				f.Errorf("the cancel of a %s stops %v, %v; the run of the batch is %s", want, s, err, now.State)
			}
		}
		if !call.hasEnded() {
			f.Error("the job goes on")
		}
	})
}

func TestStop_anOwnerCancelsOnlyTheirOwnWork(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		batch, job := identity.New(), identity.New()
		alices, eves := f.submitAs("alice", batch), f.submitAs("eve", batch)
		call := f.stick(f.Node.Internal(door.Key{}).As(f.Context(), "alice", job), 0)
		actor, err := f.Node.Spawn(f.Context(), "eve")
		f.cluster.check(err)
		actors := f.stick(f.Node.Internal(door.Key{}).As(f.Context(), "eve", actor.ID().UUID), 0)
		for what, id := range map[string]identity.UUID{
			"a run": alices.ID, "a job": job, "a context": call.context, "an actor of her name": actor.ID().UUID, "a context of that actor": actors.context,
		} {
			if s, err := f.Stop(f.as("eve"), orderOf("eve", id)); !errors.Is(err, errNotYours) {
				f.Errorf("eve cancels %s: %v, %v", what, s, err)
			}
		}
		if s, err := f.Stop(f.as("eve"), orderOf("eve", batch)); err != nil || s.Runs != 1 || s.Run.ID != eves.ID {
			f.Errorf("eve cancels the batch: %v, %v", s, err)
		}
		if f.listed(alices).State != journal.RunRunning || call.hasEnded() || actors.hasEnded() {
			f.Error("eve has ended the work of others")
		}
		if s, err := f.Stop(f.as("alice"), orderOf("alice", call.context)); err != nil || !call.hasEnded() {
			f.Errorf("alice cancels the context of her job: %v, %v", s, err)
		}
	})
}

func TestStop_aLocalJobNeedsNoRegistrar(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.cluster.Isolate(f.Node)
		cancels := 0
		local := &runs.LocalJob{
			Work:     runs.Work{Kind: runs.KindJob, ID: identity.New(), Opener: identity.ActorID{Name: "alice"}},
			Cancel:   func(context.Context) (bool, error) { cancels++; return true, nil },
			MayBeRun: func() bool { return false },
		}
		for owner, want := range map[string]error{"alice": nil, "eve": errNotYours} {
			order := orderOf(owner, local.ID)
			order.Local = func(identity.UUID) *runs.LocalJob { return local }
			if _, err := f.Stop(f.as(owner), order); !errors.Is(err, want) {
				f.Errorf("%s gets %v, want %v", owner, err, want)
			}
		}
		if cancels != 1 {
			f.Errorf("the job was canceled %d times", cancels)
		}
	})
}

func TestStop_cancelsTheRunThatALocalJobHasJustStarted(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.submitLong()
		local := &runs.LocalJob{
			Work:     runs.Work{Kind: runs.KindJob, ID: run.ID},
			Cancel:   func(context.Context) (bool, error) { return true, nil },
			MayBeRun: func() bool { return true },
		}
		s, err := f.Stop(f.as("bob"), runs.Order{ID: run.ID.String(), Local: func(identity.UUID) *runs.LocalJob { return local }})
		if err != nil || s.Run.State != journal.RunCanceled {
			f.Errorf("the run is %q, %v", s.Run.State, err)
		}
	})
}

func TestStop_saysNotFoundOnlyIfEveryoneHasDeniedTheID(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		f.submitLong()
		want := func(when string, want error) {
			for _, id := range []string{identity.New().String(), "abcdef12"} {
				if _, err := f.Stop(f.as("bob"), runs.Order{ID: id}); !errors.Is(err, want) {
					f.Errorf("%s %s: %v, want %v", id, when, err, want)
				}
			}
		}
		want("while all answer", cluster.ErrNotFound)
		f.cluster.mu.Lock()
		f.cluster.unsure = "it has just started"
		f.cluster.mu.Unlock()
		want("while the history is in doubt", cluster.ErrUnreachable)
		f.cluster.mu.Lock()
		f.cluster.unsure = ""
		f.cluster.mu.Unlock()
		f.cluster.Isolate(a.node)
		want("while a node is silent", cluster.ErrUnreachable)
	})
}

// withoutLists stops the history, and goes on with the search for running work until stop is called.
func (f *farm) withoutLists() (stop func()) {
	f.cluster.stopHistory()
	stop, err := (&journal.Locator{Bus: f.cluster.bus(nil), Match: f.cluster.registry.Match}).Serve()
	f.cluster.check(err)
	return sync.OnceFunc(stop)
}

func TestStop_deniesNoRunWhileListsGetNoAnswer(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		defer f.withoutLists()()
		order := runs.Order{ID: identity.New().String()}
		if _, err := f.Stop(f.as("bob"), order); !errors.Is(err, runs.ErrMayBeRun) {
			f.Errorf("if no registrar listens: %v", err)
		}
		stop, err := f.cluster.bus(nil).Subscribe("tandem.default.api.ids", "", func(string, string, []byte) {})
		f.cluster.check(err)
		defer stop()
		if _, err := f.Stop(f.as("bob"), order); !errors.Is(err, runs.ErrMayBeRun) || errors.Is(err, cluster.ErrNotFound) {
			f.Errorf("if they do not answer: %v", err)
		}
	})
}

func TestStop_findsARunThatEndsDuringItsCancel(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run, err := f.Attacher().Begun(f.Context(), f.submit(jobSpec(1)))
		f.cluster.check(err)
		stop := f.withoutLists()
		defer stop()
		afterSearch := sync.OnceFunc(func() {
			stop()
			f.cluster.startHistory(storage.Config{})
			time.Sleep(time.Minute)
		})
		s, err := f.Stop(f.as("bob"), runs.Order{ID: run.ID.String(), May: func(string) error { afterSearch(); return nil }})
		if err != nil || !s.HadEnded || s.Run.State != journal.RunOK {
			f.Errorf("got %+v, %v", s, err)
		}
	})
}

func TestStop_saysEndingOnlyIfTheCancelHasArrived(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		stop := func(id identity.UUID) (runs.Stopped, error) {
			ctx, stop := context.WithTimeout(f.as("bob"), time.Second)
			defer stop()
			return f.Stop(ctx, runs.Order{ID: id.String()})
		}
		call := f.stick(f.as("alice"), 2*time.Second)
		if s, err := stop(call.context); err != nil || !s.IsEnding {
			f.Errorf("work that cleans up: %+v, %v", s, err)
		}
		<-call.done
		run := f.submitLong()
		f.cluster.Cut(f.Node, a.node)
		time.AfterFunc(time.Second/2, func() { f.cluster.Cut(nil, a.node) }) // The registrar would pass the cancel on.
		if s, err := stop(run.ID); !isKept(err) {
			f.Errorf("a run whose node does not get the cancel: %+v, %v", s, err)
		}
	})
}

func TestStop_doesNotTakeAnEndedRunForAJobWithTheSameDigits(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.submit(jobSpec(1))
		time.Sleep(time.Minute)
		order := runs.Order{ID: journal.Short(run.ID)}
		if s, err := f.Stop(f.as("bob"), order); err != nil || !s.HadEnded || !strings.HasSuffix(s.String(), "had ended already: ok") {
			f.Errorf("the run alone: %v, %v", s, err)
		}
		job := identity.New()
		copy(job[12:], run.ID[12:])
		f.stick(f.Node.Internal(door.Key{}).As(f.Context(), "alice", job), 0)
		if s, err := f.Stop(f.as("bob"), order); !errors.As(err, new(*journal.AmbiguousError)) {
			f.Errorf("with the job: %v, %v", s, err)
		}
	})
}

func TestStop_findsABatchByItsDigits(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		alices, eves := identity.New(), identity.New()
		copy(eves[12:], alices[12:])
		f.submitAs("alice", alices)
		f.submitAs("eve", eves)
		if s, err := f.Stop(f.as("bob"), runs.Order{ID: journal.Short(eves)}); !errors.As(err, new(*journal.AmbiguousError)) {
			f.Errorf("two batches: %v, %v", s, err)
		}
		if s, err := f.Stop(f.as("eve"), runs.Order{ID: journal.Short(eves), Owner: "eve"}); err != nil || s.ID != eves || s.Runs != 1 {
			f.Errorf("the batch of an owner: %v, %v", s, err)
		}
		unknown := runs.Order{ID: "abcdef12"}
		if _, err := f.Stop(f.as("bob"), unknown); !errors.Is(err, cluster.ErrNotFound) {
			f.Errorf("after a denial: %v", err)
		}
		f.cluster.batchDoubt.Store("it has just started")
		if _, err := f.Stop(f.as("bob"), unknown); !errors.Is(err, runs.ErrMayBeRun) || errors.Is(err, cluster.ErrNotFound) {
			f.Errorf("after a doubt: %v", err)
		}
	})
}

func TestStop_isInDoubtIfALocalRequestMayHaveStartedARun(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		local := &runs.LocalJob{
			Work:     runs.Work{Kind: runs.KindRequest, ID: identity.New()},
			Cancel:   func(context.Context) (bool, error) { return true, nil },
			MayBeRun: func() bool { return true },
		}
		order := runs.Order{ID: local.ID.String(), Local: func(identity.UUID) *runs.LocalJob { return local }}
		doubt := func(why string) {
			f.cluster.mu.Lock()
			defer f.cluster.mu.Unlock()
			f.cluster.unsure = why
		}
		doubt("it has just started")
		if s, err := f.Stop(f.as("bob"), order); !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "may have started a run") {
			f.Errorf("while the uncertainty lasts: %v, %v", s, err)
		}
		time.AfterFunc(2*time.Second, func() { doubt("") })
		if s, err := f.Stop(f.as("bob"), order); err != nil || s.Kind != runs.KindRequest {
			f.Errorf("if the uncertainty passes: %v, %v", s, err)
		}
	})
}

func TestStop_cancelsAWaitingRequestBesideASilentNode(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		id := identity.New()
		request, end, err := f.add("a").node.Internal(door.Key{}).BeginRequest(f.Context(), "alice", id)
		f.cluster.check(err)
		context.AfterFunc(request, end)
		f.cluster.Isolate(f.add("b").node)
		if s, err := f.Stop(f.as("bob"), runs.Order{ID: id.String()}); err != nil || s.Kind != runs.KindRequest {
			f.Errorf("got %v, %v", s, err)
		}
	})
}

func TestStart_leavesItsCancelForANodeThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		spec := jobSpec(longJob)
		p, err := f.Node.Find(f.Context(), f.submit(jobSpec(1)).Actor.Name)
		f.cluster.check(err)
		time.Sleep(time.Minute)
		f.cluster.Cut(a.node, f.Node) // The start arrives, and its answer is lost.
		id := identity.New()
		ctx, cancel := context.WithCancelCause(f.Node.Internal(door.Key{}).As(f.Context(), "alice", id))
		time.AfterFunc(time.Second, func() {
			cancel(&cluster.Canceled{Canceller: f.Node.ID(), Cause: errors.New("enough"), Wave: identity.New()})
		})
		if _, err := f.Starter().Start(ctx, p, spec); err == nil {
			f.Error("the start was answered")
		}
		f.cluster.Heal()
		time.Sleep(10 * time.Second)
		if run, err := f.Find(f.Context(), id.String()); err != nil || run.State != journal.RunCanceled || run.Reason != "enough" {
			f.Errorf("the run is %+v, %v", run, err)
		}
	})
}

func TestParseStates(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":               "",
		"queued":         "queued",
		"failed":         "canceled,deadline,error,lost",
		"ok,failed,lost": "canceled,deadline,error,lost,ok",
	} {
		if got, err := runs.ParseStates(text); got != want || err != nil {
			t.Errorf("ParseStates(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"done", "ok,", "Failed"} {
		if _, err := runs.ParseStates(text); err == nil || !strings.Contains(err.Error(), "and failed") {
			t.Errorf("ParseStates(%q): %v", text, err)
		}
	}
}
