//go:build unix

package client_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

type options = cluster.RunOptions

// A path is one of the ways by which a program reaches the queue.
type path struct {
	*world
	name, owner string
	named       func(string) *cluster.Portal
}

func TestRuns_behaveAlikeOnEveryPath(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	service := w.machine(t, "")
	wantIs(t, nodebackend.Attach(service), nil)
	for _, p := range []path{
		{w, "machine", "go", service.Named},
		{w, "in-process", "go", w.Node().Named},
		{w, "other-node", "go", w.machine(t, "").Named},
		{w, "https", "web", w.client(t, "web").Named},
	} {
		for name, test := range map[string]func(*testing.T){
			"values": p.values, "ends": p.ends, "refusals": p.refusals, "bad options": p.badOptions, "duplicates": p.duplicates,
			"lists": p.lists, "order": p.order, "chains": p.chains, "tree": p.tree, "schedules": p.schedules, "programs": p.programs, "python": p.python,
			"own cancel": p.ownCancel, "cancel outlasts its caller": p.cancelOutlastsItsCaller, "queue all": p.queueAll,
		} {
			t.Run(p.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t)
			})
		}
	}
}

// outcome queues a run, and waits for it.
func outcome[Arg, Ret any](t *testing.T, f cluster.Func[Arg, Ret], p *cluster.Portal, arg Arg, o options) (Ret, error) {
	t.Helper()
	return must(f.Queue(testkit.Soon(t), p, arg, o))(t).Wait(testkit.Soon(t))
}

func (p path) values(t *testing.T) {
	jobs := p.named("jobs")
	for _, v := range []any{nil, "", "<é\x1b\u2028>", uint64(math.MaxUint64), []any{}, map[string]any{}, map[string]any{"$tuple": []any{true}}} {
		if got := must(outcome(t, echo, jobs, v, options{}))(t); !reflect.DeepEqual(got, v) {
			t.Errorf("got %#v, want %#v", got, v)
		}
	}
	for _, data := range [][]byte{nil, {0, 0xff}, []byte(tagged.Magic + "more"), bytes.Repeat([]byte{0xfe}, 1<<20)} {
		if got := must(outcome(t, raw, jobs, data, options{}))(t); !bytes.Equal(got, data) {
			t.Errorf("got %.40q, want %.40q", got, data)
		}
	}
	wantAs[*cluster.BadMessage](t, errOf(outcome(t, cluster.Func[int, string](double), jobs, 1, options{})), "result")
	wantAs[*cluster.BadMessage](t, errOf(outcome(t, cluster.Func[string, int](double), jobs, "x", options{DeployWait: -1})), "argument")
}

func (p path) ends(t *testing.T) {
	jobs := p.named("jobs")
	equal(t, must(outcome(t, attempt, jobs, 3, options{Retries: 2, RetryDelay: time.Millisecond}))(t), 3)
	failure := wantAs[*cluster.RemoteError](t, errOf(outcome(t, attempt, jobs, 2, options{Retries: -1})), "jobs@")
	equal(t, failure.Message, "not yet")
	wantIs(t, errOf(outcome(t, hang, jobs, t.Name(), options{Timeout: 50 * time.Millisecond})), context.DeadlineExceeded)
	wantIs(t, errOf(outcome(t, double, jobs, 1, options{Delay: -time.Hour})), nil)
	wantIs(t, errOf(outcome(t, double, jobs, 1, options{At: time.Now().Add(-time.Hour)})), nil)
}

func (p path) refusals(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	wantIs(t, errOf(double.Queue(ctx, p.named("nobody"), 1, options{})), cluster.ErrNotFound)
	wantIs(t, errOf(keyOf.Queue(ctx, jobs, cluster.None{}, options{DeployWait: -1})), cluster.ErrNoEndpoint)
	wantIs(t, errOf(double.Queue(ctx, p.named(""), 1, options{})), cluster.ErrMisuse)
	wantAs[*cluster.BadMessage](t, errOf(echo.Queue(ctx, jobs, math.NaN(), options{})), "argument")
	large := wantAs[*cluster.TooLarge](t, errOf(raw.Queue(ctx, jobs, make([]byte, 3<<20), options{})), "pass a path")
	equal(t, large.Limit, 2<<20)

	own := must(double.Queue(ctx, jobs, 1, options{}))(t).ID()
	foreign := must(double.Queue(ctx, p.client(t, "not-"+p.name).Named("jobs"), 1, options{}))(t).ID()
	equal(t, must(must(double.FindRun(ctx, jobs, own))(t).Wait(ctx))(t), 2)
	for _, id := range []string{"", "../x", own[len(own)-8:], identity.New().String(), foreign} {
		wantIs(t, errOf(double.FindRun(ctx, jobs, id)), cluster.ErrNotFound)
	}
	wantIs(t, errOf(echo.FindRun(ctx, jobs, own)), cluster.ErrNotFound)
	wantIs(t, errOf(double.FindRun(ctx, p.named("sh"), own)), cluster.ErrNotFound)
}

func (p path) lists(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	later := options{Label: t.Name(), Delay: time.Hour}
	older, newer := must(double.Queue(ctx, jobs, 1, later))(t), must(double.Queue(ctx, jobs, 2, later))(t)
	must(double.Queue(ctx, jobs, 3, options{}))(t)
	must(echo.Queue(ctx, jobs, 4, later))(t)
	must(double.Queue(ctx, p.client(t, "beside-"+p.name).Named("jobs"), 5, later))(t)
	wantIs(t, older.Cancel(ctx, nil), nil)
	list := func(limit int, states ...string) (ids string) {
		for _, run := range must(double.Runs(ctx, jobs, cluster.RunFilter{Label: later.Label, States: states, Limit: limit}))(t) {
			ids += run.ID
		}
		return ids
	}
	equal(t, list(0), newer.ID()+older.ID())
	equal(t, list(1), newer.ID())
	equal(t, list(0, "running", "failed"), older.ID())
	for _, wrong := range []cluster.RunFilter{{Limit: -1}, {States: []string{"done"}}} {
		wantIs(t, errOf(double.Runs(ctx, jobs, wrong)), cluster.ErrMisuse)
	}
}

func (p path) badOptions(t *testing.T) {
	id := identity.New().String()
	for _, o := range []options{
		{Delay: 1, At: time.Now()},
		{Timeout: -1},
		{Retries: 1 << 20},
		{RetryOn: "always"},
		{LostAfter: time.Second},
		{Replace: true},
		{Label: "\xff"},
		{IdempotencyKey: strings.Repeat("k", 256)},
		{AfterAny: true},
		{After: []string{""}},
		{After: []string{id, id}},
		{After: []string{id, id}, AfterTree: true},
		{After: []string{id}},
	} {
		if _, err := double.Queue(testkit.Soon(t), p.named("jobs"), 1, o); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("%+v: got %v, want ErrMisuse", o, err)
		}
	}
}

func (p path) duplicates(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	unique := options{Unique: t.Name() + " 100% é", Delay: time.Hour}
	equal(t, must(double.Queue(ctx, jobs, 1, unique))(t).ID(), must(double.Queue(ctx, jobs, 2, unique))(t).ID())
	wantIs(t, errOf(echo.Queue(ctx, jobs, 1, unique)), cluster.ErrMisuse)

	keyed := options{IdempotencyKey: t.Name() + "\né "}
	first := must(double.Queue(ctx, jobs, 1, keyed))(t)
	must(first.Wait(ctx))(t)
	equal(t, must(double.Queue(ctx, jobs, 1, keyed))(t).ID(), first.ID())
	wantIs(t, errOf(double.Queue(ctx, jobs, 2, keyed)), cluster.ErrMisuse)
}

func (p path) order(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	first := must(hang.Queue(ctx, jobs, t.Name(), options{Group: t.Name()}))(t)
	testkit.Receive(t, "the first run", p.hanging(t.Name()))
	after := must(double.Queue(ctx, jobs, 2, options{After: []string{first.ID()}, AfterAny: true, Label: "é 1%"}))(t)
	wantIs(t, errOf(outcome(t, double, jobs, 1, options{Group: t.Name(), ExpiresIn: 50 * time.Millisecond})), context.DeadlineExceeded)
	info := must(after.Info(ctx))(t)
	equal(t, info.State+" "+info.Label, "queued é 1%")
	must(outcome(t, double, jobs, 1, options{Group: t.Name(), Replace: true}))(t)
	wantIs(t, errOf(first.Wait(ctx)), context.Canceled)
	equal(t, must(after.Wait(ctx))(t), 4)
}

func (p path) tree(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	wantIs(t, must(double.Queue(ctx, jobs, 1, options{}))(t).WaitTree(ctx), nil)
	wantAs[*cluster.RemoteError](t, must(fan.Queue(ctx, jobs, "", options{}))(t).WaitTree(ctx), "not yet")

	root := must(fan.Queue(cluster.OnBehalfOf(ctx, strings.Repeat("\né", 200)), jobs, t.Name(), options{}))(t)
	must(root.Wait(ctx))(t)
	handler := testkit.Receive(t, "the child", p.hanging(t.Name()))
	testkit.Eventually(t, "the progress of the child", func() bool {
		tree := must(root.Tree(ctx))(t)
		return len(tree) == 2 && tree[1].Parent == tree[0].ID && tree[1].Progress == worker.Progress{Done: 1, Total: 2}
	})
	brief, stop := context.WithTimeout(ctx, 50*time.Millisecond)
	defer stop()
	wantIs(t, root.WaitTree(brief), context.DeadlineExceeded)
	wantIs(t, handler.Err(), nil)

	wantIs(t, root.Cancel(cluster.OnBehalfOf(ctx, "zoë@example.com"), cluster.Kill(errors.New("stop"))), nil)
	equal(t, wantAs[*cluster.Canceled](t, context.Cause(handler), "zoë").Kill, true)
	equal(t, must(root.Tree(ctx))(t)[1].State, "canceled")
	canceled := wantAs[*cluster.Canceled](t, root.WaitTree(ctx), ": stop")
	equal(t, canceled.Canceller.Name, p.owner+"/zoë@example.com")
	wantIs(t, root.Cancel(ctx, nil), nil)
}

func (p path) schedules(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	s := cluster.Schedule{Cron: "@every 100h", Timezone: "Europe/Berlin", Overlap: "wait", Options: options{
		Retries: -1, RetryOn: "error,lost", RetryDelay: time.Second, Timeout: time.Minute, LostAfter: -1, Priority: 2, Label: "x",
	}}
	wantIs(t, double.Schedule(ctx, jobs, p.name, 21, s), nil)
	run := must(double.RunSchedule(ctx, jobs, p.name))(t)
	equal(t, must(run.Wait(ctx))(t), 42)
	wantIs(t, double.PauseSchedule(ctx, jobs, p.name, true), nil)
	all := slices.DeleteFunc(must(double.Schedules(ctx, jobs))(t), func(s cluster.ScheduleInfo) bool { return s.Name != p.name })
	if want := []cluster.ScheduleInfo{{Name: p.name, Schedule: s, Paused: true, LastRun: run.ID()}}; !reflect.DeepEqual(all, want) {
		t.Errorf("got %+v, want %+v", all, want)
	}
	wantIs(t, double.PauseSchedule(ctx, jobs, p.name, false), nil)
	wantIs(t, echo.Unschedule(ctx, jobs, p.name), cluster.ErrNotFound)
	wantIs(t, double.Unschedule(ctx, jobs, p.name), nil)
	wantIs(t, double.Unschedule(ctx, jobs, p.name), cluster.ErrNotFound)

	wantIs(t, double.Schedule(ctx, p.named("nobody"), "x", 1, s), cluster.ErrNotFound)
	wantIs(t, double.Schedule(ctx, jobs, "a/b", 1, s), cluster.ErrMisuse)
	wantIs(t, double.Schedule(ctx, jobs, "x", 1, cluster.Schedule{Cron: "often"}), cluster.ErrMisuse)
	wantIs(t, double.Schedule(ctx, jobs, "x", 1, cluster.Schedule{Cron: "@daily", Options: options{Group: "g"}}), cluster.ErrMisuse)
	wantAs[*cluster.TooLarge](t, raw.Schedule(ctx, jobs, "x", make([]byte, 8<<10), s), "load its data")
}

func (p path) programs(t *testing.T) {
	ctx, sh := testkit.Soon(t), p.named("sh")
	program := cluster.Program("")
	fails := cluster.Command{Args: []string{`cat; printf 'a\377'; printf b >&2; exit 3`}}
	wantFailure := func(out cluster.Output, err error) {
		t.Helper()
		wantAs[*cluster.RemoteError](t, err, "3")
		equal(t, string(out.Stdout)+"|"+string(out.Stderr), "a\xff|b")
		equal(t, out.ExitCode, 3)
	}
	wantFailure(program.Call(ctx, sh, fails))
	wantFailure(outcome(t, program, sh, fails, options{Retries: 1, RetryDelay: time.Millisecond}))
	wantIs(t, errOf(program.Call(ctx, sh, cluster.Command{Env: map[string]string{"A": "b"}})), cluster.ErrDenied)
	wantIs(t, errOf(program.Call(ctx, p.named("jobs"), fails)), cluster.ErrNoEndpoint)

	wantIs(t, program.Schedule(ctx, sh, "sh-"+p.name, cluster.Command{Args: []string{"echo hi"}}, cluster.Schedule{Cron: "@every 100h"}), nil)
	id := must(program.RunSchedule(ctx, sh, "sh-"+p.name))(t).ID()
	equal(t, string(must(must(program.FindRun(ctx, sh, id))(t).Wait(ctx))(t).Stdout), "hi\n")

	brief, stop := context.WithTimeout(ctx, 200*time.Millisecond)
	defer stop()
	wantIs(t, errOf(program.Call(brief, sh, cluster.Command{Args: []string{"sleep 1000"}})), context.DeadlineExceeded)

	long, stopLong := context.WithTimeout(t.Context(), 3*testkit.Timeout) // With the race detector, 32 MiB take long.
	defer stopLong()
	wantAs[*cluster.TooLarge](t, errOf(program.Call(long, sh, cluster.Command{Args: []string{"yes " + strings.Repeat("y", 1000)}})), "bytes")
}

func (p path) python(t *testing.T) {
	python, err := exec.LookPath(cmp.Or(os.Getenv("PYTHON"), "python3"))
	if err != nil {
		t.Skip(err)
	}
	const source = `import worker
def half(job, arg): return {"width": arg["width"] // 2}
def kind(job, arg: bytes): return type(arg).__name__
worker.serve(half, kind)`
	ctx, name := testkit.Soon(t), "python-"+p.name
	env := map[string]string{"PYTHONPATH": must(filepath.Abs("../worker"))(t)}
	workers := must(pool.Start(ctx, pool.Config{Command: []string{python, "-Bc", source}, Env: env, Workers: 1}, nil))(t)
	t.Cleanup(func() { wantIs(t, workers.Close(context.Background()), nil) })
	must(p.Node().Spawn(ctx, name, workers.Endpoints()...))(t)

	type picture struct {
		Width int `json:"width,omitempty"`
	}
	const half, kind = cluster.Func[picture, picture]("half"), cluster.Func[[]byte, string]("kind")
	equal(t, must(outcome(t, half, p.named(name), picture{8}, options{}))(t), picture{4})
	equal(t, wantAs[*cluster.RemoteError](t, errOf(outcome(t, half, p.named(name), picture{}, options{})), "width").Type, "KeyError")
	const wrong = cluster.Func[int, string](kind)
	wantAs[*cluster.BadMessage](t, errOf(outcome(t, wrong, p.named(name), 1, options{})), "must be bytes")
	_, err = wrong.Call(ctx, p.named(name), 1)
	equal(t, wantAs[*cluster.RemoteError](t, err, "must be bytes").Type, worker.CodeBadRequest)
	if p.name == "https" {
		wantAs[*cluster.BadMessage](t, err, "compare the argument")
	}
	equal(t, must(kind.Call(ctx, p.named(name), []byte{0xff}))(t), "bytes")
	equal(t, must(outcome(t, kind, p.named(name), []byte{0xff}, options{}))(t), "bytes")
}
