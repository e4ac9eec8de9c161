package program

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const work = cluster.Func[string, string]("work")

func configure() runner.Config {
	return Configure(Defaults(false), cluster.Config{Logger: slog.New(slog.DiscardHandler)})
}

// start runs a service in memory. stop is its first signal.
func start(t *testing.T, probes string, setup func(context.Context, *cluster.Node) error) (stop func(), result <-chan error) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		ended <- Program{Setup: setup, RunNode: RunMember}.run(ctx, configure(), probes)
	}()
	t.Cleanup(func() { <-ended })
	return stop, ended
}

// get returns the status and body of a page, or the error, as a text.
func get(client *http.Client, url string) string {
	res, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body) // A part of it fails the comparison.
	return res.Status[:4] + strings.TrimSpace(string(body))
}

func awaitPage(t *testing.T, addr, want string) {
	t.Helper()
	testkit.Eventually(t, addr+": "+want, func() bool { return get(http.DefaultClient, "http://"+addr) == want })
}

func TestRun_requestsFinishBeforeTheNodeDrains(t *testing.T) {
	t.Parallel()
	probes, addr := testkit.FreeAddr(t), testkit.FreeAddr(t)
	step := make(chan struct{})
	stop, result := start(t, probes, func(ctx context.Context, node *cluster.Node) error {
		<-step
		return HTTP(ctx, &http.Server{Addr: addr, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			<-step
			<-step
			if err := errors.Join(node.Err(), ctx.Err(), r.Context().Err()); err != nil {
				t.Errorf("during the last request: %v", err)
			}
			_, _ = io.WriteString(w, "done")
		})})
	})
	defer close(step)
	awaitPage(t, probes+"/readyz", "503 the setup of the service has not returned")
	awaitPage(t, probes+"/livez", "200 ok")
	step <- struct{}{}
	awaitPage(t, probes+"/readyz", "200 ok")
	answer := make(chan string, 1)
	go func() { answer <- get(http.DefaultClient, "http://"+addr) }()
	step <- struct{}{}
	stop()
	awaitPage(t, probes+"/readyz", "503 the service is stopping")
	step <- struct{}{}
	if got, err := <-answer, <-result; got != "200 done" || err != nil {
		t.Errorf("the request gets %q, and the service ends with %v", got, err)
	}
}

func TestHTTP_servesTLSAndReportsATakenPort(t *testing.T) {
	t.Parallel()
	other := httptest.NewTLSServer(nil)
	defer other.Close()
	addr := testkit.FreeAddr(t)
	start(t, "", func(ctx context.Context, _ *cluster.Node) error {
		if HTTP(ctx, &http.Server{Addr: other.Listener.Addr().String()}) == nil {
			t.Error("a taken port is no error")
		}
		return HTTP(ctx, &http.Server{Addr: addr, TLSConfig: other.TLS.Clone(), Handler: http.NotFoundHandler()})
	})
	testkit.Eventually(t, "an answer", func() bool { return strings.HasPrefix(get(other.Client(), "https://"+addr), "404") })
}

func TestRun_tellsRequestsAndTasksThatItStops(t *testing.T) {
	t.Parallel()
	type key struct{}
	addr, ended := testkit.FreeAddr(t), make(chan error, 1)
	stop, result := start(t, "", func(ctx context.Context, node *cluster.Node) error {
		srv := &http.Server{Addr: addr, BaseContext: func(net.Listener) context.Context { return context.WithValue(t.Context(), key{}, true) }}
		srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Context().Value(key{}) == nil {
				t.Error("the request lacks the values of BaseContext")
			}
			news := cluster.Topic[int]("news").Subscribe(r.Context(), node, "k")
			w.(http.Flusher).Flush()
			for _, err := range news {
				ended <- err
			}
		})
		return errors.Join(HTTP(ctx, srv), Go(ctx, func(ctx context.Context) error { <-cluster.Draining(ctx); return cluster.ErrMoved }))
	})
	testkit.Eventually(t, "a subscription", func() bool {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr, http.NoBody)
		answer, err := http.DefaultClient.Do(r)
		if err == nil {
			t.Cleanup(func() { _ = answer.Body.Close() })
		}
		return err == nil
	})
	stop()
	if end, err := <-ended, <-result; !errors.Is(end, cluster.ErrMoved) || err != nil {
		t.Errorf("the subscription has ended with %v, and the service with %v", end, err)
	}
}

func TestRun_tasksGetHalfOfTheGrace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stop, result := start(t, "", func(life context.Context, node *cluster.Node) error {
			slow, err := node.Spawn(life, "slow", work.Serve(func(ctx context.Context, _ string) (string, error) {
				time.Sleep(14 * time.Second)
				before := node.Err()
				time.Sleep(2 * time.Second)
				if before != nil || node.Err() == nil || life.Err() != nil {
					t.Errorf("the node says %v, and then %v; the ctx of the setup says %v", before, node.Err(), life.Err())
				}
				<-ctx.Done()
				return "", ctx.Err()
			}))
			return errors.Join(err, Go(life, func(ctx context.Context) error {
				<-ctx.Done()
				begun := time.Now()
				_, err := work.Call(life, slow, "")
				if time.Since(begun).Round(time.Second) != 30*time.Second {
					t.Errorf("the call ends after %v with %v, want the whole grace", time.Since(begun), err)
				}
				return context.Cause(ctx)
			}))
		})
		time.Sleep(time.Minute)
		stop()
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

func TestRun_results(t *testing.T) {
	t.Parallel()
	withTask := func(task func(context.Context) error) func(context.Context, *cluster.Node) error {
		return func(ctx context.Context, _ *cluster.Node) error { return Go(ctx, task) }
	}
	for name, tt := range map[string]struct {
		setup       func(context.Context, *cluster.Node) error
		needsSignal bool
		want        string
	}{
		"no setup":                {nil, true, ""},
		"setup fails":             {func(context.Context, *cluster.Node) error { return io.EOF }, false, "set up the service: EOF"},
		"signal in setup":         {func(ctx context.Context, _ *cluster.Node) error { <-ctx.Done(); return ctx.Err() }, true, ""},
		"setup blocks":            {func(context.Context, *cluster.Node) error { time.Sleep(3 * time.Minute); return nil }, true, "has not ended"},
		"task ends":               {withTask(func(context.Context) error { return nil }), true, ""},
		"task fails":              {withTask(func(context.Context) error { return io.EOF }), false, "has failed: EOF"},
		"task fails late":         {withTask(func(ctx context.Context) error { <-ctx.Done(); return io.EOF }), true, "has failed: EOF"},
		"task ignores ctx":        {withTask(func(context.Context) error { time.Sleep(3 * time.Minute); return nil }), true, "has not ended"},
		"program closes the node": {func(_ context.Context, n *cluster.Node) error { return n.Close() }, false, "has closed its node"},
		"operator drains": {func(ctx context.Context, n *cluster.Node) error {
			_, err := drain.Ask(ctx, n, n.ID().Node, drain.Request{By: "ann"})
			return err
		}, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				stop, result := start(t, "", tt.setup)
				time.Sleep(time.Minute)
				if isRunning := len(result) == 0; isRunning != tt.needsSignal {
					t.Errorf("it runs until the signal: %t", isRunning)
				}
				stop()
				err := <-result
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
				time.Sleep(time.Hour) // An abandoned task ends.
			})
		})
	}
}

func TestReadEnv_namesEachInvalidVariable(t *testing.T) {
	t.Parallel()
	vars := map[string]string{"TANDEM_LIMITS_DRAIN_GRACE": " 0\n", "TANDEM_JOIN_TIMEOUT": "2m"}
	getenv := func(name string) string { return usertext.Clean(vars[name]) }
	if env, err := readEnv(getenv, false); err != nil || env.node.DrainGrace != 0 || env.node.JoinTimeout != 2*time.Minute {
		t.Errorf("got %+v, %v", env, err)
	}
	vars = map[string]string{"TANDEM_LIMITS_DRAIN_GRACE": "30", "TANDEM_JOIN_TIMEOUT": "0", "TANDEM_LOG_LEVEL": "loud", "TANDEM_LIMITS_MAX_RUNS": "-1"}
	_, err := readEnv(getenv, false)
	for name := range vars {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%v does not name %s", err, name)
		}
	}
}
