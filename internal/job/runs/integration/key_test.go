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
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

func keyed(spec job.Spec) job.Spec {
	spec.SetKey("alice", "k", []journal.Hash{{1}})
	return spec
}

// actorOn returns the portal from n to the actor of m.
func (f *farm) actorOn(n *cluster.Node, m *machine) *cluster.Portal {
	all, err := n.QueryAll(f.Context(), "farm")
	f.cluster.check(err)
	for _, p := range all {
		if p.ID().Node == m.node.ID().Node {
			return p
		}
	}
	f.Fatal("the node has no actor")
	return nil
}

func TestQueue_repeatsAStartInDoubt(t *testing.T) {
	t.Parallel()
	for _, spec := range []job.Spec{jobSpec(1), keyed(jobSpec(1))} {
		inFarm(t, manager.Limits{}, func(f *farm) {
			f.add("a").Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
			f.submit(jobSpec(0))
			f.cluster.Cut(nil, f.Node)
			time.AfterFunc(40*time.Second, f.cluster.Heal)
			run, err := f.Starter().Queue(f.as("alice"), "farm", spec)
			f.cluster.check(err)
			f.verdict(run)
			f.hasRun(2, true)
		})
	}
}

func TestClaim_thatIsStoredHoldsItsKeyForItsRun(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		spec, id := keyed(jobSpec(0)), identity.New()
		f.cluster.stopHistory()
		s := storage.Open(f.files)
		claim := &journal.Claim{Key: spec.Key, Request: spec.Request, Run: id, Owner: "alice", Attempt: identity.New()}
		f.cluster.check(errors.Join(s.Write(f.Context(), []*storage.Entry{{Claim: claim}}), s.Close()))
		f.restart()
		p := f.actorOn(f.Node, f.add("a"))
		_, queued := f.Starter().Queue(f.as("alice"), "farm", spec)
		_, started := f.Starter().Start(f.as("alice"), p, spec)
		for _, err := range []error{queued, started} {
			if !errors.Is(err, runs.ErrKeyInDoubt) || !strings.Contains(err.Error(), id.String()) {
				f.Errorf("another id gets %v, want to learn the id of the claim", err)
			}
		}
		run, err := f.Starter().Queue(f.Node.Internal(door.Key{}).As(f.Context(), "alice", id), "farm", spec)
		if err != nil || run.ID != id || f.verdict(run) != "ok" {
			f.Errorf("got %+v, %v, want a success of run %v", run, err, id)
		}
		f.hasRun(1, true)
	})
}

// spawnHesitant returns an actor on m that takes two seconds to accept a job, or to refuse it if isBusy is set.
func (f *farm) spawnHesitant(m *machine, isBusy bool) *cluster.Portal {
	p, err := m.node.Spawn(f.Context(), "farm", cluster.Task[int, cluster.None, int, int, int]("job").Serve(func(ctx context.Context, c *counter, n int) (int, error) {
		if err := pause(ctx, 2*time.Second); err != nil {
			return 0, err
		}
		if isBusy {
			return 0, cluster.ErrBusy
		}
		return n, c.Started(ctx, cluster.None{})
	}))
	f.cluster.check(err)
	return f.Node.Portal(p.ID())
}

func TestStart_W2_refusedRunLeavesItsIDAndKeyFree(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		other, ctx := f.actorOn(f.Node, f.add("b")), f.as("alice")
		if _, err := f.Starter().Start(ctx, f.spawnHesitant(f.add("a"), true), keyed(jobSpec(0))); !errors.Is(err, cluster.ErrBusy) {
			f.Fatalf("the start gets %v", err)
		}
		if list, err := f.List(f.Context(), journal.RunQuery{Limit: 10}); err != nil || len(list.Runs) > 0 {
			f.Errorf("the list has %+v, %v", list.Runs, err)
		}
		run, err := f.Starter().Start(ctx, other, keyed(jobSpec(0)))
		if err != nil || f.verdict(run) != "ok" || f.listed(run).Node.Name != "b" {
			f.Errorf("at another node, the start gets %+v, %v", run, err)
		}
	})
}

func TestStart_W2_canceledRunStaysAlthoughItHasNotBegun(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		p, id := f.spawnHesitant(f.add("a"), false), identity.New()
		var starting sync.WaitGroup
		defer starting.Wait()
		starting.Go(func() {
			if _, err := f.Starter().Start(f.Node.Internal(door.Key{}).As(f.Context(), "alice", id), p, jobSpec(0)); err == nil {
				f.Error("the start has succeeded")
			}
		})
		time.Sleep(time.Second / 2)
		run := f.listed(journal.Run{ID: id})
		f.cluster.Fault(f.Node, nil, transport.Fault{Delay: 100 * time.Millisecond}) // The node could be faster than the cancel.
		const want = "canceled by bob@client: enough"
		got, err := f.Cancel(f.as("bob"), run, "enough")
		if err != nil || !strings.HasPrefix(got.Verdict(), want) || f.listed(run).State != got.State {
			f.Errorf("the cancel returns %q, %v", got.Verdict(), err)
		}
	})
}

func TestStart_W3_repeatWaitsUntilTheRunHasBegunOrIsReturned(t *testing.T) {
	t.Parallel()
	for isBusy, want := range map[bool]string{false: "a", true: "b"} {
		inFarm(t, manager.Limits{}, func(f *farm) {
			other := f.actorOn(f.Node, f.add("b"))
			p := f.spawnHesitant(f.add("a"), isBusy)
			var starting sync.WaitGroup
			defer starting.Wait()
			starting.Go(func() { _, _ = f.Starter().Start(f.as("alice"), p, keyed(jobSpec(0))) })
			time.Sleep(time.Second / 2)
			run, err := f.Starter().Start(f.as("alice"), other, keyed(jobSpec(0)))
			if err != nil || run.Node.Name != want || run.Begun.IsZero() {
				f.Errorf("the repeat gets %+v, %v, want a run that has begun on %s", run, err, want)
			}
		})
	}
}

func TestStart_aCrashAtAnyMomentBlocksNoKey(t *testing.T) {
	t.Parallel()
	for _, victim := range []string{"gateway", "node"} {
		for after := time.Duration(0); after < 60*time.Millisecond; after += 9 * time.Millisecond {
			inFarm(t, manager.Limits{}, func(f *farm) {
				a, b := f.add("a"), f.add("b")
				gateway, spec := f.cluster.Node("gateway"), keyed(jobSpec(0))
				first, second := f.actorOn(gateway, a), f.actorOn(f.Node, b)
				time.Sleep(3 * time.Second)
				for _, way := range [][2]*cluster.Node{{gateway, a.node}, {a.node, nil}, {nil, a.node}} {
					f.cluster.Fault(way[0], way[1], transport.Fault{Delay: 10 * time.Millisecond})
				}
				var wg sync.WaitGroup
				defer wg.Wait()
				wg.Go(func() {
					_, _ = runs.Starter{Node: gateway}.Start(gateway.Internal(door.Key{}).As(f.Context(), "alice", identity.New()), first, spec)
				})
				time.Sleep(after)
				f.cluster.Kill(map[string]*cluster.Node{"gateway": gateway, "node": a.node}[victim])
				time.Sleep(time.Second)
				if victim == "node" {
					f.cluster.ReportGone(a.node)
				}
				run, err := f.Starter().Start(f.as("alice"), second, spec)
				f.cluster.check(err)
				time.Sleep(90 * time.Second)
				run, err = f.Find(f.Context(), run.ID.String())
				if err != nil || !run.IsOver() || len(f.started()) > 1 {
					f.Errorf("the %s crashes after %v: the run is %q, %v, and has begun %d times", victim, after, run.Verdict(), err, len(f.started()))
				}
			})
		}
	}
}

func TestRepeated_W3_listsTheRunOfASilentNodeAsUnknown(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a, spec := f.add("a"), keyed(jobSpec(longJob))
		f.onBegin = func() { f.cluster.Isolate(a.node) }
		first, err := f.Starter().Start(f.as("alice"), f.actorOn(f.Node, a), spec)
		f.cluster.check(err)
		run, ok, err := f.Starter().Repeated(f.as("alice"), "farm", spec)
		if !ok || run.ID != first.ID || run.State != journal.RunUnknown {
			f.Errorf("got %+v, %v, want run %v as unknown", run, err, first.ID)
		}
		f.cluster.Heal()
		time.Sleep(time.Minute)
		if run, err = f.Find(f.Context(), run.ID.String()); err != nil || runs.IsInDoubt(&run) || run.Begun.IsZero() {
			f.Errorf("when the node is back, the run is %+v, %v", run, err)
		}
	})
}

func TestStart_anIDBeginsOnOneNode(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		ctx := f.as("alice")
		var wg sync.WaitGroup
		for _, m := range []*machine{f.add("a"), f.add("b")} {
			p := f.actorOn(f.Node, m)
			wg.Go(func() {
				if _, err := f.Starter().Start(ctx, p, keyed(jobSpec(0))); err != nil {
					f.Error(err)
				}
			})
		}
		wg.Wait()
		f.hasRun(1, true)
	})
}

func TestStart_aRepeatFindsWorkThatHasFailedBeforeItsBegin(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		fail := func(context.Context, *counter, int) (int, error) { return 0, errors.New("half done") }
		_, err := f.add("a").node.Spawn(f.Context(), "shaky", cluster.Task[int, cluster.None, int, int, int]("job").Serve(fail))
		f.cluster.check(err)
		p, err := f.Node.Find(f.Context(), "shaky")
		f.cluster.check(err)
		_, first := f.Starter().Start(f.as("alice"), p, keyed(jobSpec(0)))
		if run, err := f.Starter().Start(f.as("alice"), p, keyed(jobSpec(0))); first == nil || err != nil || run.State != journal.RunFailed {
			f.Errorf("after %v, the repeat gets %q, %v", first, run.Verdict(), err)
		}
	})
}

func TestID_ofOtherWorkGivesARunNoPowerOverThat(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, err := f.add("a").node.Spawn(f.Context(), "stubborn", cluster.Func[int, int]("job").Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			time.Sleep(2 * time.Second)
			return 0, context.Cause(ctx)
		}))
		f.cluster.check(err)
		actor, err := f.Node.Spawn(f.Context(), "bystander")
		f.cluster.check(err)
		alices := identity.New()
		f.stick(f.Node.Internal(door.Key{}).As(f.Context(), "alice", alices), 0)
		for kind, id := range map[string]identity.UUID{runs.KindJob: alices, runs.KindActor: actor.ID().UUID} {
			run, err := f.Starter().Queue(f.Node.Internal(door.Key{}).As(f.Context(), "eve", id), "stubborn", jobSpec(0))
			f.cluster.check(err)
			time.Sleep(time.Second)
			for _, kill := range []bool{false, true} {
				ctx, stop := context.WithTimeout(f.as("eve"), time.Second/4)
				_, _ = runs.Client{Node: f.Node, Kill: kill}.Stop(ctx, orderOf("eve", id))
				stop()
			}
			f.verdict(run)
			if s, err := f.Stop(f.as("bob"), runs.Order{ID: id.String()}); err != nil || s.Kind != kind {
				f.Errorf("after the run has ended, a cancel of the %s gives %v, %v", kind, s, err)
			}
		}
	})
}

func TestID_ofAnotherOwnersRunShowsNoOutput(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.startJob(longJob)
		run.By = "eve" // As the history says if it has lacked the first run.
		_, err := f.Attacher().Peek(f.Context(), run, runs.View{}, runs.Reader{})
		if !errors.As(err, new(*runs.UnknownError)) {
			f.Errorf("got %v, want an unknown run", err)
		}
	})
}
