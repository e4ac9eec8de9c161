package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An attempt is one way in which a context can go, and what was seen of it.
type attempt struct {
	end, body, child, asker string
	at                      time.Duration // When the opener's ctx ends.

	returned, result bool  // The endpoint has ended, and with a result.
	failure, answer  error // What the body and the endpoint returned.
}

// A wrapped is a ctx of the program's own.
type wrapped struct{ context.Context }

// ends are how the ctx of an opener can end.
var ends = map[string]func(ctx context.Context, after time.Duration) context.Context{
	"plain": func(ctx context.Context, after time.Duration) context.Context {
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(after, cancel)
		return ctx
	},
	"cause": func(ctx context.Context, after time.Duration) context.Context {
		ctx, cancel := context.WithCancelCause(ctx)
		time.AfterFunc(after, func() { cancel(errEnd) })
		return ctx
	},
	"deadline": func(ctx context.Context, after time.Duration) context.Context {
		ctx, cancel := context.WithTimeout(ctx, after)
		context.AfterFunc(ctx, cancel)
		return ctx
	},
	"deadline with a cause": func(ctx context.Context, after time.Duration) context.Context {
		ctx, cancel := context.WithTimeoutCause(ctx, after, errEnd)
		context.AfterFunc(ctx, cancel)
		return ctx
	},
	"of an ancestor": func(ctx context.Context, after time.Duration) context.Context {
		ctx, cancel := context.WithCancel(ctx)
		time.AfterFunc(after, cancel)
		ctx, release := context.WithTimeout(wrapped{ctx}, time.Hour)
		context.AfterFunc(ctx, release)
		return wrapped{ctx}
	},
}

// bodies are what a block can return, when its time is over or its ctx done.
var bodies = map[string]func(ctx context.Context, c *parent) error{
	"nil":     func(context.Context, *parent) error { return nil },
	"ctx.Err": func(ctx context.Context, _ *parent) error { return ctx.Err() },
	"cause":   func(ctx context.Context, _ *parent) error { return context.Cause(ctx) },
	"own":     func(ctx context.Context, _ *parent) error { return fmt.Errorf("x: %w", errors.Join(errOwn, ctx.Err())) },
	"result":  func(ctx context.Context, c *parent) error { _, err := c.Result(ctx); return err },
	"send":    func(ctx context.Context, c *parent) error { return c.Send(ctx, "x") },
	"another cancel": func(ctx context.Context, _ *parent) error {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return ctx.Err()
	},
}

// answers are what an endpoint can return, when its time is over or its ctx done.
var answers = map[string]func(ctx context.Context) error{
	"result":  func(context.Context) error { return nil },
	"ctx.Err": func(ctx context.Context) error { return ctx.Err() },
	"own":     func(ctx context.Context) error { return errors.Join(cluster.ErrBusy, ctx.Err()) },
	"EOF":     func(context.Context) error { return io.EOF },
	"cancel":  func(context.Context) error { return context.Canceled },
	"timeout": func(context.Context) error { return fmt.Errorf("query: %w", context.DeadlineExceeded) },
	"panic":   func(context.Context) error { panic("oh") },
	"exit":    func(context.Context) error { runtime.Goexit(); return nil },
}

// attempts are all combinations: the endpoint starts after a second, and the block ends
// after three, the endpoint after five, unless they are interrupted.
func attempts() (all []*attempt) {
	for end := range ends {
		for body := range bodies {
			for child := range answers {
				for _, asker := range []string{"", "opener", "third"} {
					for _, at := range []time.Duration{0, 500, 2000, 4000, 60_000} {
						all = append(all, &attempt{end: end, body: body, child: child, asker: asker, at: at * time.Millisecond})
					}
				}
			}
		}
	}
	return all
}

// serve is the endpoint.
func (a *attempt) serve(ctx context.Context, c *child) (string, error) {
	defer func() { a.returned = true }()
	begun := time.Now()
	sleep(ctx, time.Second)
	if err := c.Started(ctx, 0); err != nil {
		return "", err
	}
	sleep(ctx, 5*time.Second-time.Since(begun))
	a.answer = answers[a.child](ctx)
	a.result = a.answer == nil
	return "done", a.answer
}

// open opens it and returns what came of that.
func (a *attempt) open(ctx context.Context, p *cluster.Portal, arg int) (ret string, err error) {
	return stream.Open(ctx, p, arg, func(ctx context.Context, c *parent, _ int) error {
		if a.asker == "opener" {
			c.Cancel(ctx, nil)
		}
		sleep(ctx, 2*time.Second)
		a.failure = bodies[a.body](ctx, c)
		return a.failure
	})
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (a *attempt) String() string {
	return fmt.Sprintf("%s after %v, body %s, endpoint %s, canceled by %q", a.end, a.at, a.body, a.child, a.asker)
}

// check returns what is wrong with the outcome of a.
func (a *attempt) check(ctx context.Context, ret string, err error, took time.Duration) string {
	asked := a.asker == "opener"
	canceled, _ := errors.AsType[*cluster.Canceled](err)
	who := "actor" // Itself.
	if a.asker == "third" {
		who = "k"
	}
	switch {
	case !a.returned && a.at > 0:
		return "the endpoint goes on"
	case err == nil && ret == "" && !asked:
		return "neither a result nor an error"
	case ret != "" && (err != nil || !a.result):
		return "a result that there is not"
	case took == a.at && a.body != "own" && !errors.Is(err, context.Cause(ctx)):
		return "not what has ended the opener's ctx"
	case errors.Is(a.failure, errOwn) && !errors.Is(err, errOwn):
		return "the failure of the block is lost"
	case errors.Is(a.answer, cluster.ErrBusy) && !errors.Is(err, cluster.ErrBusy):
		return "the failure of the endpoint is lost"
	case canceled != nil && canceled.Canceller.Name != who && !asked:
		return "canceled by somebody who did not ask"
	}
	return ""
}

func TestOpen_aTenthOfAllEnds(t *testing.T) {
	testkit.SkipIfShort(t)
	tryEnds(t, 10)
}

func TestLongOpen_everyEnd(t *testing.T) {
	testkit.Long(t)
	tryEnds(t, 1)
}

// tryEnds checks that however a context ends, the opener gets what the documentation says, and the same from an
// actor of its own node as from one of another. It picks every nth attempt, in a random order.
func tryEnds(t *testing.T, nth int) {
	all := attempts()
	seed := seeds(1)[0]
	t.Log("seed", seed)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	all = all[:len(all)/nth]
	inBubble(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		k := w.node("k")
		outcomes := make([][2]string, len(all))
		for i, n := range []*cluster.Node{a, b} {
			serve := stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) { return all[arg].serve(ctx, c) })
			w.spawn(a, "victim", serve)
			w.spawn(a, "actor", serve)
			actor := w.find(n, "actor")
			victim := w.find(n, "victim")
			killer := w.find(k, "victim")
			time.AfterFunc(2500*time.Millisecond, func() {
				if err := killer.Cancel(w.Context(), nil); err != nil {
					t.Error(err)
				}
			})
			var wg sync.WaitGroup
			for arg, try := range all {
				*try = attempt{end: try.end, body: try.body, child: try.child, asker: try.asker, at: try.at}
				p := actor
				if try.asker == "third" {
					p = victim
				}
				ctx := ends[try.end](w.ctx(), try.at)
				if try.at == 0 {
					<-ctx.Done()
				}
				wg.Go(func() {
					begun := time.Now()
					ret, err := try.open(ctx, p, arg)
					if wrong := try.check(ctx, ret, err, time.Since(begun)); wrong != "" {
						t.Errorf("%v, on node %v: %q, %v: %s", try, n.ID(), ret, err, wrong)
					}
					outcomes[arg][i] = strings.ReplaceAll(fmt.Sprintf("%q, %v", ret, err), "canceled by b", "canceled by a")
				})
			}
			wg.Wait()
		}
		for arg, got := range outcomes {
			if got[0] != got[1] {
				t.Errorf("%v: %s on its node, %s on another", all[arg], got[0], got[1])
			}
		}
	})
}
