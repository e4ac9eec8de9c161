package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
)

const lightly = cluster.Func[[]byte, []byte]("lightly")

// spawnLocal spawns an actor that runs serve. Calls of it from n begin without sides.
func (w *world) spawnLocal(n *cluster.Node, serve func(context.Context) ([]byte, error)) *cluster.Portal {
	w.Helper()
	p := w.spawn(n, "actor", lightly.Serve(func(ctx context.Context, arg []byte) ([]byte, error) {
		if len(arg) > 0 {
			_ = fmt.Sprint(ctx) // Loggers do this. It must not race.
			return arg, nil
		}
		return serve(ctx)
	}))
	if _, err := lightly.Call(w.ctx(), p, []byte("echo")); err != nil { // The node learns that nobody traces.
		w.Fatal(err)
	}
	return p
}

func isLocalCall(ctx context.Context) bool { return fmt.Sprintf("%T", ctx) == "*driver.LocalCall" }

// A runningCall is a call whose endpoint has not used its ctx yet.
type runningCall struct {
	*world
	node   *cluster.Node
	portal *cluster.Portal
	cancel context.CancelCauseFunc
}

// meanwhile is what may happen to a call.
var meanwhile = map[string]func(runningCall) any{
	"nothing":         func(runningCall) any { return nil },
	"caller cancels":  func(c runningCall) any { c.cancel(errors.New("enough")); return nil },
	"actor canceled":  func(c runningCall) any { return c.portal.Cancel(c.ctx(), errors.New("enough")) },
	"deadline passes": func(runningCall) any { <-time.After(20 * time.Millisecond); return nil },
	"grace passes":    func(c runningCall) any { <-time.After(time.Second); return c.node.Stats() },
	"counted":         func(c runningCall) any { return c.node.Stats() },
	"node closes":     func(c runningCall) any { c.forget(c.node); return c.node.Close() },
	"one too many":    func(c runningCall) any { _, err := lightly.Call(c.ctx(), c.portal, []byte("echo")); return err },
}

// lastly is how its endpoint may end.
var lastly = map[string]func(context.Context) ([]byte, error){
	"returns":   func(context.Context) ([]byte, error) { return []byte("result"), nil },
	"too large": func(context.Context) ([]byte, error) { return make([]byte, 2<<20), nil },
	"fails":     func(context.Context) ([]byte, error) { return nil, errors.New("out of order") },
	"panics":    func(context.Context) ([]byte, error) { panic("out of order") },
	"exits":     func(context.Context) ([]byte, error) { runtime.Goexit(); return nil, nil },
	"polls":     func(ctx context.Context) ([]byte, error) { return nil, ctx.Err() },
	"waits":     func(ctx context.Context) ([]byte, error) { <-ctx.Done(); return nil, context.Cause(ctx) },
	"looks":     func(ctx context.Context) ([]byte, error) { return []byte(seenIn(ctx)), nil },
}

// seenIn returns all that ctx tells an endpoint.
func seenIn(ctx context.Context) string {
	self, _ := cluster.Self(ctx)
	deadline, _ := ctx.Deadline()
	err, cause := ctx.Err(), context.Cause(ctx)
	s, ok := cluster.Current(ctx)
	return fmt.Sprintln(self, time.Until(deadline), err, cause, ok, s.Side, s.Me, s.Peer, s.Endpoint, s.State, s.Canceller, s.Returned)
}

// story makes a call, and returns what everybody has seen of it. A trace gives it sides from the start.
func story(t *testing.T, isLocal bool, happen func(runningCall) any, end func(context.Context) ([]byte, error)) (told string) {
	t.Helper()
	inBubble(t, func(w *world) {
		n := w.with(cluster.Config{Name: "a", MaxTasks: 1, MaxMessage: 1 << 20, CancelGrace: 200 * time.Millisecond})
		running := make(chan context.Context, 1)
		goOn := make(chan struct{})
		outcome := make(chan string, 1)
		p := w.spawnLocal(n, func(ctx context.Context) ([]byte, error) {
			running <- ctx
			<-goOn
			return end(ctx)
		})
		ctx, cancel := context.WithCancelCause(w.ctx())
		ctx, stop := context.WithTimeout(ctx, 10*time.Millisecond)
		defer stop()
		if !isLocal {
			ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{}.WithTraceID(trace.TraceID{1}).WithSpanID(trace.SpanID{1}))
		}
		go func() {
			result, err := lightly.Call(ctx, p, nil)
			outcome <- fmt.Sprintf("%s, %T: %[2]v", result, err)
		}()
		inner := within(w, "the start", running)
		if isLocalCall(inner) != isLocal {
			w.Errorf("the ctx of the endpoint is a %T", inner)
		}
		synctest.Wait()
		seen := happen(runningCall{w, n, p, cancel})
		synctest.Wait()
		close(goOn)
		got := within(w, "the end", outcome)
		synctest.Wait()
		told = strings.Join([]string{fmt.Sprint(seen), got, seenIn(inner)}, "\n")
	})
	return regexp.MustCompile(`[0-9a-f-]{36}`).ReplaceAllString(told, "ID")
}

func TestLocalCall_isLikeACallWithSides(t *testing.T) {
	for what, happen := range meanwhile {
		for how, end := range lastly {
			t.Run(what+"/"+how, func(t *testing.T) {
				if got, want := story(t, true, happen, end), story(t, false, happen, end); got != want {
					t.Errorf("without sides:\n%s\nwith sides:\n%s", got, want)
				}
			})
		}
	}
}

// Calls get their sides at any moment, and none slips past the cancel of its actor.
func TestLocalCall_racesWithLooksAndCancels(t *testing.T) {
	eachFabric(t, func(w *world) {
		n, ctx := w.node("a"), w.ctx()
		for round := range 50 {
			p := w.spawnLocal(n, func(ctx context.Context) ([]byte, error) {
				for ctx.Err() == nil {
					runtime.Gosched()
				}
				return nil, ctx.Err()
			})
			var callers sync.WaitGroup
			for caller := range 4 {
				callers.Go(func() {
					for left := round; ; left-- { // The last call is empty, and waits.
						arg := strings.Repeat(string(rune('a'+caller)), left)
						got, err := lightly.Call(ctx, p, []byte(arg))
						if errors.As(err, new(*cluster.Canceled)) || errors.Is(err, cluster.ErrNotFound) {
							return
						}
						if err != nil || string(got) != arg {
							w.Errorf("got %q and %v, want %q", got, err, arg)
							return
						}
					}
				})
			}
			for range round {
				n.Stats()
				runtime.Gosched()
			}
			if err := p.Cancel(ctx, nil); err != nil {
				w.Error(err)
			}
			w.await("the end of the calls", &callers)
		}
	})
}

func TestLocalCall_sharesNoBytes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		kept := []byte("kept")
		p := w.spawnLocal(w.node("a"), func(context.Context) ([]byte, error) { return kept, nil })
		for _, arg := range [][]byte{nil, kept} {
			got, err := lightly.Call(w.ctx(), p, arg)
			clear(got)
			if err != nil || string(kept) != "kept" {
				w.Errorf("%q is left, with error %v", kept, err)
			}
		}
	})
}

// The caller of an inline endpoint cannot cancel it, so the timer of the endpoint must.
func TestLocalCall_inlineEndpointHasItsDeadline(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		p := w.spawn(w.node("a"), "actor", lightly.Serve(func(ctx context.Context, _ []byte) ([]byte, error) {
			for ctx.Err() == nil {
				<-time.After(time.Millisecond)
			}
			return nil, ctx.Err()
		}).Inline())
		for range 3 {
			ctx, stop := context.WithTimeout(w.ctx(), 10*time.Millisecond)
			begun := time.Now()
			if _, err := lightly.Call(ctx, p, nil); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) > 61*time.Millisecond {
				w.Errorf("got %v after %v of virtual time, want the deadline a heartbeat late at most", err, time.Since(begun))
			}
			stop()
		}
	})
}

// A portal with options calls through sides, which copy large values at other points than a LocalCall does.
func TestLocalCall_withSidesSharesNoBytes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		kept, arg := make([]byte, 8<<20), make([]byte, 8<<20)
		p := w.spawn(w.node("a"), "actor", lightly.Serve(func(_ context.Context, arg []byte) ([]byte, error) {
			arg[0] = 1
			return kept, nil
		}))
		got, err := lightly.Call(w.ctx(), p.WithCancelGrace(time.Minute), arg)
		if err != nil {
			w.Fatal(err)
		}
		if arg[0] != 0 {
			w.Error("the endpoint has changed the caller's argument")
		}
		got[0] = 1
		if kept[0] != 0 {
			w.Error("the caller has changed the endpoint's result")
		}
	})
}
