package program

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

type setupFunc = func(context.Context, *cluster.Node) error

// stopAfter runs a service in a bubble, signals it after 10 seconds, and returns its result and how long its stop took.
func stopAfter(t *testing.T, setup setupFunc) (took time.Duration, err error) {
	t.Helper()
	stop, result := start(t, "", setup)
	time.Sleep(10 * time.Second)
	stop()
	begun := time.Now()
	err = <-result
	took = time.Since(begun)
	time.Sleep(time.Hour) // What was abandoned ends.
	return took, err
}

func wantResult(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// sending returns a setup that calls send with an actor whose endpoint is handle, before the signal or after it.
func sending(isLate bool, handle func(context.Context, string) (string, error), send func(context.Context, *cluster.Node, *cluster.Portal) error) setupFunc {
	return func(life context.Context, node *cluster.Node) error {
		to, err := node.Spawn(life, "receiver", work.Serve(handle))
		return errors.Join(err, Go(life, func(ctx context.Context) error {
			if isLate {
				<-ctx.Done()
				ctx = life
			}
			return send(ctx, node, to)
		}))
	}
}

func TestRun_onlyWhatTheStopLosesIsAFailure(t *testing.T) {
	t.Parallel()
	refuse := func(context.Context, string) (string, error) { return "", errors.New("it is not your turn") }
	hang := func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", ctx.Err() }
	one := func(ctx context.Context, _ *cluster.Node, to *cluster.Portal) error { return work.Send(ctx, to, "") }
	three := func(ctx context.Context, _ *cluster.Node, to *cluster.Portal) error {
		return errors.Join(work.Send(ctx, to, ""), work.Send(ctx, to, ""), work.Send(ctx, to, ""))
	}
	toNoEndpoint := func(ctx context.Context, _ *cluster.Node, to *cluster.Portal) error {
		return cluster.Func[string, string]("other").Send(ctx, to, "")
	}
	ofWrongType := func(ctx context.Context, _ *cluster.Node, to *cluster.Portal) error {
		return cluster.Func[[]int, string]("work").Send(ctx, to, []int{1})
	}
	toNobody := func(ctx context.Context, node *cluster.Node, _ *cluster.Portal) error {
		return work.Send(ctx, node.Named("nobody"), "")
	}
	inNursery := func(ctx context.Context, node *cluster.Node, to *cluster.Portal) error {
		return node.Nursery(ctx, func(ctx context.Context, _ *cluster.Nursery) error { return work.Send(ctx, to, "") })
	}
	withdrawn := func(ctx context.Context, node *cluster.Node, to *cluster.Portal) error {
		ctx, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		_ = inNursery(ctx, node, to) // It times out.
		return nil
	}
	// failingHook ends an actor whose hook fails, before the signal or between it and the drain.
	failingHook := func(isLate bool) setupFunc {
		hook := func(ctx context.Context, _ string) (string, error) {
			return "", cluster.OnEnd(ctx, func(context.Context, error) error { return io.EOF })
		}
		return sending(isLate, hook, func(ctx context.Context, _ *cluster.Node, to *cluster.Portal) error {
			_, err := work.Call(ctx, to, "")
			_ = to.Cancel(ctx, nil) // It may return the failure of the hook.
			time.Sleep(time.Second)
			return err
		})
	}
	for name, tt := range map[string]struct {
		setup setupFunc
		want  string
	}{
		"a handler fails before the signal":         {sending(false, refuse, one), ""},
		"a handler fails in the stop":               {sending(true, refuse, one), ""},
		"the handlers of a batch fail in the stop":  {sending(true, refuse, three), ""},
		"a message is dropped before the signal":    {sending(false, refuse, toNoEndpoint), ""},
		"a message is refused in the stop":          {sending(true, refuse, toNoEndpoint), `send "other" to receiver`},
		"a message cannot be read in the stop":      {sending(true, refuse, ofWrongType), `send "work" to receiver`},
		"a message finds no actor":                  {sending(false, refuse, toNobody), `send "work" to nobody`},
		"a message outlasts the grace":              {sending(false, hang, one), `send "work" to receiver`},
		"the stop cancels the nursery of a message": {sending(false, hang, inNursery), `send "work" to receiver`},
		"the program withdraws a message":           {sending(true, hang, withdrawn), ""},
		"a hook fails before the signal":            {failingHook(false), ""},
		"a hook fails before the drain":             {failingHook(true), "receiver: OnEnd: EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				_, err := stopAfter(t, tt.setup)
				wantResult(t, err, tt.want)
			})
		})
	}
}

func TestHTTP_aHandlerThatStillRunsIsAFailure(t *testing.T) {
	t.Parallel()
	var states atomic.Int64
	addr, begun := testkit.FreeAddr(t), make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cfg := configure()
	cfg.DrainGrace = 0
	setup := func(ctx context.Context, _ *cluster.Node) error {
		err := HTTP(ctx, &http.Server{
			Addr: addr, ConnState: func(net.Conn, http.ConnState) { states.Add(1) },
			Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(begun); <-t.Context().Done() }),
		})
		go get(http.DefaultClient, "http://"+addr)
		go func() { <-begun; stop() }()
		return err
	}
	wantResult(t, Program{Setup: setup, RunNode: RunMember}.run(ctx, cfg, ""), "a handler of service.HTTP has not ended")
	if states.Load() == 0 {
		t.Error("the server's own ConnState was not called")
	}
}

func TestDefer_runsNewestFirstAfterTheHooks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		second func(context.Context) error
		setup  error
		want   string
	}{
		"all succeed":     {func(ctx context.Context) error { return ctx.Err() }, nil, ""},
		"the setup fails": {func(ctx context.Context) error { return ctx.Err() }, io.EOF, "set up the service: EOF"},
		"one fails":       {func(context.Context) error { return io.EOF }, nil, "has failed: EOF"},
		"one panics":      {func(context.Context) error { panic("oops") }, nil, "oops"},
		"one times out":   {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, nil, "deadline exceeded"},
		"one hangs":       {func(context.Context) error { time.Sleep(time.Minute); return nil }, nil, "has not returned within 10s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				steps := make(chan string, 3)
				_, err := stopAfter(t, func(ctx context.Context, node *cluster.Node) error {
					saver, err := node.Spawn(ctx, "saver", work.Serve(func(ctx context.Context, _ string) (string, error) {
						return "", cluster.OnEnd(ctx, func(context.Context, error) error { time.Sleep(time.Second); steps <- "hook"; return nil })
					}))
					if err == nil {
						_, err = work.Call(ctx, saver, "")
					}
					return errors.Join(err, tt.setup,
						Defer(ctx, func(context.Context) error { steps <- "oldest"; return nil }),
						Defer(ctx, tt.second),
						Defer(ctx, func(context.Context) error { steps <- "newest"; return nil }))
				})
				wantResult(t, err, tt.want)
				if got := []string{<-steps, <-steps, <-steps}; !slices.Equal(got, []string{"hook", "newest", "oldest"}) {
					t.Errorf("the order is %q", got)
				}
			})
		})
	}
}

func TestGo_aSingletonIsHandedOverInTheDrain(t *testing.T) {
	t.Parallel()
	type runFunc = func(ctx context.Context, node *cluster.Node, singleton func(context.Context) error) error
	var hasFinished atomic.Bool
	for name, run := range map[string]runFunc{
		"plainly": func(ctx context.Context, _ *cluster.Node, singleton func(context.Context) error) error {
			return singleton(ctx)
		},
		"with a deadline": func(ctx context.Context, _ *cluster.Node, singleton func(context.Context) error) error {
			ctx, stop := context.WithTimeout(ctx, time.Hour)
			defer stop()
			return singleton(ctx)
		},
		"supervised": func(ctx context.Context, node *cluster.Node, singleton func(context.Context) error) error {
			return node.Supervise(ctx, cluster.Supervision{}, func(_ context.Context, n *cluster.Nursery) error { n.Go(singleton); return nil })
		},
		"before other work": func(ctx context.Context, node *cluster.Node, singleton func(context.Context) error) error {
			err := singleton(ctx)
			time.Sleep(2 * time.Second)
			hasFinished.Store(node.Err() != cluster.ErrClosed) // A drain only matches it.
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var handled atomic.Int64
				took, err := stopAfter(t, func(life context.Context, node *cluster.Node) error {
					slow, err := node.Spawn(life, "slow", work.Serve(func(context.Context, string) (string, error) {
						time.Sleep(4 * time.Second)
						handled.Add(1)
						return "", nil
					}))
					body := func(ctx context.Context) error {
						_, err := node.Spawn(ctx, "leader", work.Serve(func(context.Context, string) (string, error) { return "", nil }))
						for range 5 {
							err = errors.Join(err, work.Send(ctx, slow, ""))
						}
						<-ctx.Done()
						return errors.Join(err, context.Cause(ctx))
					}
					return errors.Join(err,
						Go(life, func(ctx context.Context) error {
							return run(ctx, node, func(ctx context.Context) error { return node.Singleton(ctx, "leader", body) })
						}),
						Go(life, func(ctx context.Context) error { // A last request, which needs the singleton.
							<-ctx.Done()
							time.Sleep(8 * time.Second)
							_, err := work.Call(life, node.Named("leader"), "")
							return err
						}))
				})
				if err != nil || handled.Load() != 5 || took > 14*time.Second {
					t.Errorf("%d of 5 messages were handled, and the service has ended after %v with %v", handled.Load(), took, err)
				}
				if name == "before other work" && !hasFinished.Load() {
					t.Error("the node has closed before the task had finished")
				}
			})
		})
	}
}

func TestGo_aTaskCanFinishAfterItsSingletonHasAnsweredTheDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, err := stopAfter(t, func(life context.Context, node *cluster.Node) error {
			return Go(life, func(ctx context.Context) error {
				err := node.Singleton(ctx, "leader", func(ctx context.Context) error {
					cluster.KeepAlive(ctx) // It ends with the function, so the drain cannot cancel that first.
					<-cluster.Draining(ctx)
					return nil
				})
				time.Sleep(5 * time.Second)
				return errors.Join(err, context.Cause(life))
			})
		})
		wantResult(t, err, "")
	})
}

func TestGo_workBesideASingletonCanStillCallEntities(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var saves atomic.Int64
		cart := cluster.Kind{Name: "cart", Allow: cluster.AllowAll, Serve: func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
			add := work.Serve(func(context.Context, string) (string, error) { return "", nil })
			return []cluster.Endpoint{add}, cluster.OnEnd(ctx, func(context.Context, error) error { saves.Add(1); return nil })
		}}
		cfg := configure()
		cfg.Program.Kinds = []cluster.Kind{cart}
		setup := func(life context.Context, node *cluster.Node) error {
			return Go(life, func(ctx context.Context) error {
				var group sync.WaitGroup
				defer group.Wait()
				group.Go(func() {
					_ = node.Singleton(ctx, "leader", func(ctx context.Context) error { <-ctx.Done(); return nil })
				})
				<-ctx.Done()
				time.Sleep(2 * time.Second)
				_, err := work.Call(life, node.Entity("cart", "ann"), "")
				return err
			})
		}
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		if err := (Program{Setup: setup, RunNode: RunMember}).run(ctx, cfg, ""); err != nil || saves.Load() != 1 {
			t.Errorf("%d carts have saved, and the service has ended with %v", saves.Load(), err)
		}
	})
}

func TestGo_aSingletonObeysOtherCancels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error, 2)
		_, err := stopAfter(t, func(life context.Context, node *cluster.Node) error {
			return Go(life, func(ctx context.Context) error {
				body := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
				limited, stop := context.WithTimeout(ctx, time.Second)
				defer stop()
				ended <- node.Singleton(limited, "first", body)
				canceled, cancel := context.WithCancelCause(ctx)
				time.AfterFunc(time.Second, func() { cancel(io.EOF) })
				ended <- node.Singleton(canceled, "second", body)
				return nil
			})
		})
		if first, second := <-ended, <-ended; !errors.Is(first, context.DeadlineExceeded) || !errors.Is(second, io.EOF) || err != nil {
			t.Errorf("the singletons have ended with %v and %v, and the service with %v", first, second, err)
		}
	})
}

func TestGo_aSingletonThatOutlastsTheGraceEndsWithTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, err := stopAfter(t, func(life context.Context, node *cluster.Node) error {
			return Go(life, func(ctx context.Context) error {
				return node.Singleton(ctx, "busy", func(ctx context.Context) error {
					defer cluster.KeepAlive(ctx)()
					<-ctx.Done()
					return ctx.Err()
				})
			})
		})
		wantResult(t, err, "")
	})
}
