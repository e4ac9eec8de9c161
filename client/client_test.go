//go:build unix

package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

func TestClient_calls(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.client(t, "web")
	ctx, jobs := testkit.Soon(t), c.Named("jobs")
	equal(t, must(double.Call(ctx, jobs, 2))(t), 4)
	equal(t, string(must(raw.Call(ctx, jobs, []byte("\x00\xff")))(t)), "\x00\xff")
	equal(t, len(must(raw.Call(ctx, jobs, nil))(t)), 0)
	for _, key := range []string{"", "a/b: 100%", strings.Repeat("é", 200)} {
		equal(t, must(keyOf.Call(ctx, c.Entity("room", key), cluster.None{}))(t), key)
	}
	equal(t, wantAs[*cluster.RemoteError](t, errOf(attempt.Call(ctx, jobs, 2)), "jobs@").Message, "not yet")
	wantAs[*cluster.BadMessage](t, errOf(cluster.Func[string, int](double).Call(ctx, jobs, "x")), "argument")
	wantIs(t, errOf(cluster.Func[cluster.None, int](stream).Call(ctx, jobs, cluster.None{})), cluster.ErrWrongKind)

	call, cancel := context.WithCancelCause(cluster.OnBehalfOf(ctx, "ann"))
	ended, why := make(chan error), errors.New("enough")
	go func() { ended <- errOf(hang.Call(call, jobs, "cancel")) }()
	handler := testkit.Receive(t, "the call", w.hanging("cancel"))
	cancel(why)
	wantIs(t, <-ended, why)
	equal(t, wantAs[*cluster.Canceled](t, context.Cause(handler), "enough").Origin().Canceller.Name, "web/ann")

	run := must(hang.Queue(ctx, jobs, "run", options{}))(t)
	go func() { ended <- errOf(run.Wait(ctx)) }()
	go func() { ended <- errOf(hang.Call(ctx, jobs, "close")) }()
	handler = testkit.Receive(t, "the call", w.hanging("close"))
	wantIs(t, c.Close(), nil)
	wantIs(t, <-ended, cluster.ErrClosed)
	wantIs(t, <-ended, cluster.ErrClosed)
	wantIs(t, handler.Err(), context.Canceled)
	wantIs(t, testkit.Receive(t, "the run", w.hanging("run")).Err(), nil)
}

func TestClient_rightsAndFailover(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t), testkit.Soon(t)
	token := must(w.LoginToken(ctx, "web"))(t)
	for _, wrong := range []string{"web~wrong", "x" + token, must(w.JoinToken(ctx))(t)} {
		c := connect(t, client.Config{URL: w.URL(), Token: wrong})
		wantIs(t, errOf(double.Queue(ctx, c.Named("jobs"), 1, options{})), cluster.ErrDenied)
	}

	proxy := testkit.NewProxy(t, strings.TrimPrefix(w.URL(), "https://"))
	jobs := connect(t, client.Config{URL: proxy.Addr, Token: token}).Named("jobs")
	run := must(double.Queue(ctx, jobs, 1, options{}))(t)
	must(run.Info(ctx))(t) // On a busy machine, the first request may go on without the list of servers.
	proxy.Close()
	equal(t, must(run.Wait(ctx))(t), 2)

	must(double.FindRun(ctx, w.machine(t, "web").Named("jobs"), run.ID()))(t)
	machine := w.machine(t, "shop")
	stranger := w.machine(t, "token-1") // Machines may not work for that owner.
	for n, want := range map[*cluster.Node]error{machine: nil, stranger: cluster.ErrDenied} {
		wantIs(t, errOf(double.Schedules(ctx, n.Named("jobs"))), want)
		wantIs(t, errOf(double.Runs(ctx, n.Named("jobs"), cluster.RunFilter{})), want)
		wantIs(t, nodebackend.Attach(n), nil)
		wantIs(t, errOf(double.Schedules(ctx, n.Named("jobs"))), want)
		wantIs(t, errOf(double.Runs(ctx, n.Named("jobs"), cluster.RunFilter{})), want)
	}
}

func TestClient_withoutAServer(t *testing.T) {
	t.Parallel()
	c := connect(t, client.Config{URL: "http://" + testkit.FreeAddr(t), Token: "web~x"})
	ctx, jobs := t.Context(), c.Named("jobs")
	for _, err := range []error{
		errOf(stream.Open(ctx, jobs, cluster.None{}, nil)), jobs.Cancel(ctx, nil), jobs.Wait(ctx), errOf(jobs.MarshalJSON()), errOf(jobs.MarshalCBOR()),
		errOf(double.Queue(ctx, c.Entity("room", "a").WithArg(1), 1, options{})), errOf(double.Call(ctx, c.Entity("room", "a").WithArg(1), 1)),
		errOf(double.Call(ctx, new(client.Client).Named("jobs"), 1)), errOf(client.New(client.Config{URL: "ftp://"})),
	} {
		wantIs(t, err, cluster.ErrMisuse)
	}
	brief, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	wantIs(t, errOf(double.Queue(brief, jobs, 1, options{})), cluster.ErrUnreachable)
}

func TestNew_findsTheClusterAsTheCommandDoes(t *testing.T) {
	for _, name := range []string{"GATEWAY", "CLUSTER", "TOKEN", "TOKEN_FILE", "KEYS", "USE"} {
		t.Setenv("TANDEM_"+name, "")
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	wantIs(t, errOf(client.New(client.Config{})), cluster.ErrUnreachable)

	w := newWorld(t)
	call := func() error { return errOf(double.Call(testkit.Soon(t), connect(t, client.Config{}).Named("jobs"), 1)) }
	token := must(w.LoginToken(t.Context(), "web"))(t)
	wantIs(t, logins.Update(func(all *logins.Saved) error {
		all.Current, all.Clusters["ours"] = "ours", logins.Cluster{Gateway: w.URL(), Token: token}
		return nil
	}), nil)
	wantIs(t, call(), nil)
	t.Setenv("TANDEM_GATEWAY", w.URL()) // It gets no saved token.
	wantIs(t, call(), cluster.ErrDenied)
	t.Setenv("TANDEM_TOKEN", token)
	wantIs(t, call(), nil)
}

func TestQueue_aFullQueueIsBusy_butNoRefusalOfTheHandler(t *testing.T) {
	t.Parallel()
	full := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		api.Problem(&queue.RefusedError{Refusal: queue.Full, Why: "the queue is full"}).Write(w)
	}))
	defer full.Close()
	c := connect(t, client.Config{URL: full.URL, Token: "web~x"})
	n := must(cluster.Start(t.Context(), cluster.Config{}))(t)
	defer func() { wantIs(t, n.Close(), nil) }()
	p := must(n.Spawn(t.Context(), "relay", double.Serve(func(ctx context.Context, arg int) (int, error) {
		return 0, errOf(double.Queue(ctx, c.Named("jobs"), arg, options{}))
	})))(t)
	_, err := double.Call(t.Context(), p, 1)
	wantIs(t, err, cluster.ErrBusy)
	equal(t, p.Refused(err, cluster.ErrBusy), false)
}
