//go:build unix

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/tied"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// machines returns a node that asks a server to carry out its requests, and one with a backend and a manager of its own.
func (w *world) machines(t *testing.T, owner string) []*cluster.Node {
	t.Helper()
	plain, service := w.machine(t, owner), w.machine(t, owner)
	wantIs(t, nodebackend.Attach(service), nil)
	m := must(manager.New(service, manager.Limits{}, slog.New(slog.DiscardHandler)))(t)
	t.Cleanup(func() { m.Stop(cluster.ErrClosed); m.Wait() })
	return []*cluster.Node{plain, service}
}

func wantLine(t *testing.T, err error, owner string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "add the line "+owner+" to the file keys/owners") {
		t.Errorf("got %v, want a refusal with the line to add", err)
	}
}

func (w *world) allowOwner(t *testing.T, owner string) {
	t.Helper()
	wantIs(t, os.WriteFile(filepath.Join(w.dir, "keys", "owners"), []byte("*\n"+owner+"\n"), 0o600), nil)
}

func TestNames_Q39AMachineActsAsALoginOnlyWithTheWordOfAnAdmin(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	alice, later := w.client(t, "alice").Named("jobs"), options{Delay: time.Hour}
	nodes := w.machines(t, "alice")
	want := func(want error) {
		for i, n := range nodes {
			hers := must(double.Queue(ctx, alice, 1, later))(t)
			nightly := echo.Serve(func(context.Context, any) (any, error) { return 0, nil }).WithSchedule(cluster.Schedule{Cron: "0 0 29 2 *"})
			for _, err := range []error{
				errOf(double.Queue(ctx, n.Named("jobs"), 1, later)),
				errOf(double.QueueAll(ctx, n.Named("jobs"), []cluster.NewRun[int]{{Arg: 1}, {Arg: 2}})),
				errOf(cluster.Program("").Call(ctx, n.Named("sh"), cluster.Command{Args: []string{"true"}})),
				must(double.FindRun(ctx, n.Named("jobs"), hers.ID()))(t).Cancel(ctx, nil),
				errOf(n.Spawn(ctx, fmt.Sprint("nightly", i), nightly)),
			} {
				wantIs(t, err, want)
				if want != nil {
					wantLine(t, err, "alice")
				}
			}
			equal(t, must(hers.Info(ctx))(t).State == "canceled", want == nil)
		}
	}
	want(cluster.ErrDenied)
	equal(t, len(must(double.Runs(ctx, alice, cluster.RunFilter{}))(t)), len(nodes))
	w.allowOwner(t, "alice")
	want(nil)
}

func TestNames_Q39AMachineActsAsALoginUntilItsJobEnds(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	alice := w.client(t, "alice")
	w.client(t, "go") // The server's own runs are now those of a login, although no token starts them.
	for i, n := range w.machines(t, "worker") {
		name, handlers := fmt.Sprint("parent", i), make(chan context.Context, 1)
		must(n.Spawn(ctx, name, double.Serve(func(ctx context.Context, arg int) (int, error) {
			handlers <- context.WithoutCancel(ctx)
			unwanted, err := double.Queue(ctx, n.Named("jobs"), 0, options{Delay: time.Hour})
			if err != nil {
				return 0, err
			}
			child, err := double.Queue(ctx, n.Named("jobs"), arg, options{})
			err = errors.Join(err, unwanted.Cancel(ctx, nil), errOf(cluster.Program("").Call(ctx, n.Named("sh"), cluster.Command{Args: []string{"true"}})))
			if err != nil {
				return 0, err
			}
			return child.Wait(ctx)
		})))(t)
		for _, p := range []*cluster.Portal{alice.Named(name), w.Node().Named(name)} {
			run := must(double.Queue(ctx, p, 2, options{}))(t)
			equal(t, must(run.Wait(ctx))(t), 4)
			ended := testkit.Receive(t, "the handler", handlers)
			wantIs(t, errOf(double.Queue(ended, n.Named("jobs"), 1, options{})), cluster.ErrDenied)
		}
	}
}

func TestNames_Q39ACancelOfAWaitingRunNamesNoLoginWithoutProof(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	hers := must(double.Queue(ctx, w.client(t, "alice").Named("jobs"), 1, options{Delay: time.Hour}))(t)
	machine := w.machine(t, "alice")
	cancel := queue.Cancel{ID: identity.New(), Run: runOf(t, w.Node(), hers.ID()).ID, By: identity.ActorID{Name: "alice/vera", UUID: identity.New()}}
	must(queue.ClientOf(machine.Internal(door.Key{}).Journal()).Cancel(ctx, cancel))(t)
	equal(t, must(hers.Info(ctx))(t).Canceller.Name, "unverified:alice/vera")
}

// runOf returns the record of the run with that id, as n finds it.
func runOf(t *testing.T, n *cluster.Node, id string) (run journal.Run) {
	t.Helper()
	testkit.Retry(t, func() (err error) {
		run, err = runs.Client{Node: n}.Find(testkit.Soon(t), id)
		return err
	})
	return run
}

// wantCanceller waits for the end of the run with that id.
func (w *world) wantCanceller(t *testing.T, id, want string) {
	t.Helper()
	var run journal.Run
	testkit.Eventually(t, "the end of the run", func() bool {
		run = runOf(t, w.Node(), id)
		return run.IsOver()
	})
	equal(t, run.Canceller.Name, want)
}

func TestNames_M9_aCancelOfARunningRunNamesNoLoginWithoutProof(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	alice, machine := w.client(t, "alice").Named("jobs"), w.machine(t, "alice")
	atManager := func(n *cluster.Node, name string) func(journal.Run) error {
		return func(run journal.Run) error {
			return errOf(runs.CancelRun.Call(n.Internal(door.Key{}).As(ctx, name, identity.New()), n.Internal(door.Key{}).Service(run.Node, runs.Service), runs.Cancellation{ID: run.ID}))
		}
	}
	atWork := func(n *cluster.Node, ctx context.Context, cause error) func(journal.Run) error {
		return func(run journal.Run) error { return errOf(n.StopID(ctx, run.ID.String(), cause)) }
	}
	invented := &cluster.Canceled{Canceller: identity.ActorID{Name: "alice", UUID: identity.New(), Node: w.Node().ID().Node}}
	for i, c := range []struct {
		cancel func(journal.Run) error
		want   string
	}{
		{atManager(machine, "alice"), "unverified:alice"},
		{atManager(machine, "cleanup"), "cleanup"},
		{atManager(w.Node(), "alice"), "alice"},
		{atWork(machine, cluster.OnBehalfOf(ctx, "vera"), nil), "unverified:alice/vera"},
		{atWork(machine, ctx, invented), "unverified:alice"},
		{atWork(w.Node(), w.Node().Internal(door.Key{}).As(ctx, "alice", identity.New()), nil), "alice"},
	} {
		key := fmt.Sprint("run", i)
		hers := must(hang.Queue(ctx, alice, key, options{}))(t)
		testkit.Receive(t, "the handler", w.hanging(key))
		var run journal.Run
		testkit.Eventually(t, "the start of the run", func() bool {
			run = runOf(t, w.Node(), hers.ID())
			return run.State == journal.RunRunning
		})
		wantIs(t, c.cancel(run), nil)
		w.wantCanceller(t, hers.ID(), c.want)
	}
}

func TestNames_Q39AMachinePassesOnTheCancellerOfItsJob(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	alice, machine := w.client(t, "alice"), w.machines(t, "worker")[1]
	w.client(t, "bob")
	jobs := must(parent.Provide(machine))(t)
	wantIs(t, tied.Provide(machine), nil)
	running, children := parent.Job{ID: identity.New(), Node: machine.ID().Node.Name}, make(chan string, 2)
	must(machine.Spawn(ctx, "parent", double.Serve(func(ctx context.Context, _ int) (int, error) {
		jobs.Add(ctx, running.ID) // It stays, so that a watch may also come after the end of the job.
		for i, o := range []options{{Delay: time.Hour}, {}} {
			child, err := hang.Queue(ctx, machine.Named("jobs"), fmt.Sprint("child", i), o)
			if err != nil {
				return 0, err
			}
			children <- child.ID()
		}
		<-ctx.Done()
		return 0, context.Cause(ctx)
	})))(t)
	root := must(double.Queue(ctx, alice.Named("parent"), 1, options{}))(t)
	ids := []string{testkit.Receive(t, "the waiting run", children), testkit.Receive(t, "the running run", children)}
	testkit.Receive(t, "its handler", w.hanging("child1"))
	must(runs.Client{Node: w.Node()}.Cancel(w.Node().Internal(door.Key{}).As(ctx, "bob", identity.New()), runOf(t, w.Node(), root.ID()), ""))(t)
	w.wantCanceller(t, root.ID(), "bob")
	for _, id := range ids {
		call := tied.Call{Run: runOf(t, machine, id), Job: running}
		testkit.Eventually(t, "the cancel by the watch", func() bool {
			call.WatchAt(machine, machine.ID().Node)() // Its end makes it look at the job.
			run := runOf(t, w.Node(), id)
			return run.IsOver()
		})
		w.wantCanceller(t, id, "bob")
	}
}

func TestNames_M9_nodesRefuseTheNameOfALoginFromAMachine(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	alice, machine := w.client(t, "alice"), w.machine(t, "worker")
	private := must(pool.Start(ctx, pool.Config{
		Command: []string{"true"}, Protocol: pool.Lines, Workers: 1, Allow: []string{"alice"},
		CheckCaller: func(ctx context.Context) error { return grant.CheckCaller(ctx, machine) },
	}, nil))(t)
	t.Cleanup(func() { wantIs(t, private.Close(context.Background()), nil) })
	must(machine.Spawn(ctx, "private", private.Endpoints()...))(t)
	must(cluster.Program("").Call(ctx, alice.Named("private"), cluster.Command{}))(t)

	other := w.machine(t, "other")
	asAlice := func() context.Context { return other.Internal(door.Key{}).As(ctx, "alice", identity.New()) }
	call := func() error {
		return errOf(job.ExecOf(job.DefaultEndpoint).Open(asAlice(), must(other.Find(ctx, "private"))(t), job.ExecArgs{},
			func(context.Context, *cluster.Parent[[]byte, job.Output, job.Exit], cluster.None) error { return nil }))
	}
	wantLine(t, call(), "alice")
	atServer := other.Internal(door.Key{}).Service(w.Node().ID().Node, runs.Service)
	request := runs.StartRequest{ID: identity.New(), Actor: must(other.Find(ctx, "jobs"))(t).ID(), Spec: job.Spec{Endpoint: string(double), Arg: []byte("1"), Unattended: runs.Forever}}
	for _, err := range []error{errOf(runs.StartRun.Call(asAlice(), atServer, request)), errOf(runs.QueueRun.Call(asAlice(), atServer, request))} {
		wantIs(t, queue.FromNode(err), cluster.ErrDenied)
	}
	w.allowOwner(t, "alice")
	wantIs(t, call(), nil)
}
