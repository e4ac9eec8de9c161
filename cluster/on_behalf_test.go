package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

const (
	toil     = cluster.Func[int, int]("toil")
	toilOpen = cluster.Task[int, int, int, int, int]("toil-open")
)

var errPressed = errors.New("pressed Stop")

// A toiler has work that lasts until it is canceled.
type toiler struct {
	*world
	web, host *cluster.Node // They may be one node.
	begun     chan cluster.State
	told      chan error
	calls     sync.WaitGroup
}

func (x *toiler) work(ctx context.Context, _ int) (int, error) {
	state, _ := cluster.Current(ctx)
	x.begun <- state
	<-ctx.Done()
	x.told <- context.Cause(ctx)
	return 0, context.Cause(ctx)
}

func (x *toiler) kind() cluster.Kind {
	allow := func(identity.ActorID) bool { return true }
	return cluster.Kind{Name: "toiler", Allow: allow, Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{toil.Serve(x.work)}, nil
	}}
}

// actor returns the portal that web has of a new actor on host.
func (x *toiler) actor() *cluster.Portal {
	opened := toilOpen.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
		x.wantNil(c.Started(ctx, 0))
		return x.work(ctx, 0)
	})
	return x.web.Portal(x.spawn(x.host, "toiler", toil.Serve(x.work), opened).ID())
}

// call begins a call of p, and returns the id of its context.
func (x *toiler) call(ctx context.Context, p *cluster.Portal) string {
	x.calls.Go(func() {
		if _, err := toil.Call(ctx, p, 0); !errors.Is(err, context.Canceled) && !errors.Is(err, errPressed) {
			x.Errorf("the call returns %v", err)
		}
	})
	return within(x.world, "the call begins", x.begun).Context.String()
}

// busy returns p when it does a call that names no user.
func (x *toiler) busy(p *cluster.Portal) *cluster.Portal {
	x.call(x.ctx(), p)
	return p
}

// waysToCancel returns each way to cancel work with errPressed in ctx.
func waysToCancel() map[string]func(ctx context.Context, x *toiler) error {
	// inScope cancels the ctx of a scope, as soon as the actor that start returns has work.
	inScope := func(start func(context.Context, *toiler, *cluster.Nursery) (*cluster.Portal, error)) func(context.Context, *toiler) error {
		return func(ctx context.Context, x *toiler) error {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			err := x.web.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
				p, err := start(ctx, x, nursery)
				x.wantNil(err)
				x.busy(p)
				cancel(errPressed)
				return nil
			})
			if errors.Is(err, errPressed) {
				return nil
			}
			return err
		}
	}
	return map[string]func(context.Context, *toiler) error{
		"Portal.Cancel": func(ctx context.Context, x *toiler) error { return x.busy(x.actor()).Cancel(ctx, errPressed) },
		"entity": func(ctx context.Context, x *toiler) error {
			return x.busy(x.web.Entity("toiler", "7")).Cancel(ctx, errPressed)
		},
		"CancelAll": func(ctx context.Context, x *toiler) error {
			x.busy(x.actor())
			_, err := x.web.CancelAll(ctx, "toiler", errPressed)
			return err
		},
		"CancelID of an actor": func(ctx context.Context, x *toiler) error {
			_, err := x.web.CancelID(ctx, x.busy(x.actor()).ID().UUID.String(), errPressed)
			return err
		},
		"StopID of a call": func(ctx context.Context, x *toiler) error {
			_, err := x.web.StopID(ctx, x.call(x.ctx(), x.actor()), cluster.Kill(errPressed))
			return err
		},
		"ctx of a call": func(ctx context.Context, x *toiler) error {
			ctx, cancel := context.WithCancelCause(ctx)
			x.call(ctx, x.actor())
			cancel(errPressed)
			return nil
		},
		"Parent.Cancel": func(ctx context.Context, x *toiler) error {
			_, err := toilOpen.Open(x.ctx(), x.actor(), 0, func(_ context.Context, c *cluster.Parent[int, int, int], _ int) error {
				c.Cancel(ctx, errPressed)
				return nil
			})
			return err // The opener still knows its own cancel.
		},
		"ctx of a nursery that spawns": inScope(func(ctx context.Context, x *toiler, nursery *cluster.Nursery) (*cluster.Portal, error) {
			return nursery.Spawn(ctx, "toiler", toil.Serve(x.work))
		}),
		"ctx of a nursery that starts": inScope(func(ctx context.Context, x *toiler, nursery *cluster.Nursery) (*cluster.Portal, error) {
			return nursery.Start(ctx, "started", x.kind(), cluster.Place{})
		}),
		"ctx of a nursery that starts on a named node": inScope(func(ctx context.Context, x *toiler, nursery *cluster.Nursery) (*cluster.Portal, error) {
			return nursery.Start(ctx, "started", x.kind(), cluster.Place{Node: x.host.ID().Node.Name})
		}),
		"Nursery.Cancel": func(ctx context.Context, x *toiler) error {
			return x.web.Nursery(ctx, func(ctx context.Context, nursery *cluster.Nursery) error {
				x.call(ctx, x.actor())
				nursery.Cancel(errPressed)
				return nil
			})
		},
		"ctx of a stream": func(ctx context.Context, x *toiler) error {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			_, err := toilOpen.Open(ctx, x.actor(), 0, func(context.Context, *cluster.Parent[int, int, int], int) error {
				cancel(errPressed)
				return nil
			})
			if errors.Is(err, errPressed) {
				return nil
			}
			return err
		},
		"an actor of the canceller's nursery": func(ctx context.Context, x *toiler) error {
			return x.web.Nursery(x.ctx(), func(scope context.Context, nursery *cluster.Nursery) error {
				p, err := nursery.Spawn(scope, "toiler", toil.Serve(x.work))
				x.wantNil(err)
				return x.busy(p).Cancel(ctx, errPressed) // It is no failure of the nursery.
			})
		},
		"ctx of a singleton": func(ctx context.Context, x *toiler) error {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			err := x.web.Singleton(ctx, "toiler", func(ctx context.Context) error {
				p, err := x.web.Spawn(ctx, "toiler", toil.Serve(x.work))
				x.wantNil(err)
				x.busy(p)
				cancel(errPressed)
				return nil
			})
			if errors.Is(err, errPressed) {
				return nil
			}
			return err
		},
	}
}

func TestOnBehalfOf_namesTheUserInEveryCancel(t *testing.T) {
	t.Parallel()
	for name, cancel := range waysToCancel() {
		for _, host := range []string{"web", "other"} {
			t.Run(name+" on "+host, func(t *testing.T) {
				t.Parallel()
				inBubble(t, func(w *world) {
					x, spans := &toiler{world: w, begun: make(chan cluster.State, 1), told: make(chan error, 1)}, tracetest.NewInMemoryExporter()
					cfg := cluster.Config{Name: host, Owner: "shop", Kinds: []cluster.Kind{x.kind()}, TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))}
					x.host = w.with(cfg)
					x.web = x.host
					if host != "web" {
						cfg.Name, cfg.Kinds = "web", nil
						x.web = w.with(cfg)
					}
					w.reporting(func(r *reporter) {
						w.wantNil(cancel(cluster.OnBehalfOf(w.ctx(), "vera"), x))
						wantCanceller(r, within(w, "the work is told", x.told), spans)
					})
					w.await("the calls end", &x.calls)
				})
			})
		}
	}
}

// wantCanceller checks that the cause, the history and the traces name the user.
func wantCanceller(r *reporter, cause error, spans *tracetest.InMemoryExporter) {
	r.Helper()
	const want = "shop/vera@web"
	c, ok := errors.AsType[*cluster.Canceled](cause)
	if !ok || c.Canceller.String() != want || c.Reason() != errPressed.Error() {
		r.Fatalf("the work reads %q, want the canceller %s", cause, want)
	}
	r.explains(c.Wave, func(x *journal.Explanation) error {
		if x.Origin.String() != want {
			return fmt.Errorf("the history has the canceller %v", x.Origin)
		}
		if len(x.Path) == 0 || slices.ContainsFunc(x.Path, func(s journal.Step) bool { return s.By.String() != want }) {
			return errors.New("the steps of the cancel do not begin at the user")
		}
		return nil
	})
	r.eventually(func() error {
		if !slices.ContainsFunc(spans.GetSpans(), func(s tracetest.SpanStub) bool {
			return slices.Contains(s.Attributes, telemetry.KeyCancelOrigin.String(want))
		}) {
			return errors.New("no span names the user")
		}
		return nil
	})
}

// The end of an idle actor is routine, and leaves the history early, unless a user has asked for it.
func TestOnBehalfOf_makesAnEndNoRoutine(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("web")
		w.reporting(func(r *reporter) {
			for _, user := range []string{"", "vera"} {
				p := w.spawn(n, "idle")
				w.wantNil(p.Cancel(cluster.OnBehalfOf(w.ctx(), user), nil))
				r.eventually(func() error {
					if !slices.ContainsFunc(r.events(), func(e journal.Event) bool {
						return e.Kind == journal.ActorCanceled && e.Actor.Equal(p.ID()) && e.IsRoutineEnd() == (user == "")
					}) {
						return fmt.Errorf("the history lacks the end for the user %q", user)
					}
					return nil
				})
			}
		})
	})
}

func TestOnBehalfOf_staysWithTheCodeOfThatUser(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n, vera := w.node("web"), cluster.OnBehalfOf(w.ctx(), "vera")
		wantNoUser := func(ctx context.Context) {
			p := w.spawn(n, "victim")
			w.wantNil(p.Cancel(ctx, nil))
			if c, ok := errors.AsType[*cluster.Canceled](p.Wait(ctx)); !ok || c.Canceller.Name == "go/vera" {
				t.Errorf("the actor was %v", c)
			}
		}
		callee := w.spawn(n, "callee", toil.Serve(func(ctx context.Context, _ int) (int, error) {
			wantNoUser(ctx)
			return 0, nil
		}))
		_, err := toil.Call(vera, callee, 0)
		w.wantNil(err)
		shared := cluster.Shared[int, int]{Open: func(ctx context.Context, _ int, use func(context.Context, int) error) error {
			wantNoUser(ctx)
			return use(ctx, 0)
		}}
		w.wantNil(shared.Use(vera, 0, func(context.Context, int, bool) error { return nil }))
	})
}

// An overrun and the close of a node interrupt the opener, which then sends the cancel with its own ctx.
func TestOnBehalfOf_blamesNoUserForAnInterruptedStream(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		told := make(chan error, 1)
		p := w.spawn(w.node("web"), "flood", toilOpen.Serve(func(ctx context.Context, c *cluster.Child[int, int, int], _ int) (int, error) {
			err := c.Started(ctx, 0)
			for i := 0; i < 3 && err == nil; i++ {
				err = c.Send(ctx, i)
			}
			<-ctx.Done()
			told <- context.Cause(ctx)
			return 0, context.Cause(ctx)
		}))
		vera := cluster.OnBehalfOf(w.ctx(), "vera")
		_, err := toilOpen.Open(vera, p.WithBuffer(cluster.Buffer{Size: 1}), 0, func(ctx context.Context, _ *cluster.Parent[int, int, int], _ int) error {
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.As(err, new(*cluster.Overrun)) {
			t.Fatalf("Open returns %v, want an overrun", err)
		}
		if c, ok := errors.AsType[*cluster.Canceled](within(w, "the work is told", told)); !ok || c.Canceller.Name != "web" {
			t.Errorf("the work was %v, want the canceller web", c)
		}
	})
}
