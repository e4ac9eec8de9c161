package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// inBubble runs test over the fabric in memory, in virtual time.
func inBubble(t *testing.T, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, isBubble: true}
		defer w.close()
		test(w)
	})
}

// linked opens a context from b on an actor of a, calls act in its block, and
// returns how both sides ended.
func linked(w *world, a, b *cluster.Node, act func()) (parentErr, childErr error) {
	w.Helper()
	return linkedBy(w, a, b, func(*parent) { act() })
}

func linkedBy(w *world, a, b *cluster.Node, act func(c *parent)) (parentErr, childErr error) {
	w.Helper()
	ends := make(chan error, 1)
	w.spawn(a, "actor", serveDouble(), stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
		defer func() { ends <- context.Cause(ctx) }()
		return started(ctx, c, arg)
	}))
	_, parentErr = stream.Open(w.ctx(), w.find(b, "actor"), 0, func(ctx context.Context, c *parent, _ int) error {
		act(c)
		<-ctx.Done()
		return ctx.Err()
	})
	return parentErr, within(w, "the end of the child", ends)
}

// H-19, H-20: whichever side gives the link up, and whether its word gets
// through or not, the other does not wait; and the next context works.
func TestLinks_H20_oneSideLosesTheLink(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(a, b *cluster.Node){
		"child":  func(a, b *cluster.Node) { a.LoseLink(b) },
		"parent": func(a, b *cluster.Node) { b.LoseLink(a) },
		"both":   func(a, b *cluster.Node) { a.LoseLink(b); b.LoseLink(a) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				parentErr, childErr := linked(w, a, b, func() { lose(a, b) })
				for side, err := range map[string]error{"parent": parentErr, "child": childErr} {
					if !errors.As(err, new(*cluster.LinkLost)) {
						t.Errorf("%s: %v, want LinkLost", side, err)
					}
				}
				synctest.Wait() // Both know that the other has given up.
				stillServes(w, w.find(b, "actor"))
			})
		})
	}
}

// A task that outlives its link still counts, until it ends.
func TestLinks_lostTasksCountUntilTheyEnd(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxTasks: 1}), w.node("b")
		up, release := make(chan struct{}), make(chan struct{})
		w.spawn(a, "actor", serveDouble(), block.Serve(func(context.Context, cluster.None) (cluster.None, error) {
			close(up)
			<-release
			return cluster.None{}, nil
		}))
		p := w.find(b, "actor")
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := block.Call(w.ctx(), p, cluster.None{}); !errors.As(err, new(*cluster.LinkLost)) {
				t.Errorf("the lost call: %v", err)
			}
		})
		within(w, "the call", up)
		a.LoseLink(b)
		b.LoseLink(a)
		wg.Wait()
		synctest.Wait() // Both know that the other has given up.
		if _, err := double.Call(w.ctx(), p, 1); !errors.Is(err, cluster.ErrBusy) {
			t.Errorf("one more task: %v, want ErrBusy", err)
		}
		close(release)
	})
}

// A link that nothing needs is forgotten, and made anew when somebody does.
func TestLinks_idleLinkComesBack(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", serveDouble())
		p := w.find(b, "actor")
		for _, pause := range []time.Duration{0, time.Second, 10 * time.Second, time.Minute, 10 * time.Minute} {
			time.Sleep(pause)
			stillServes(w, p)
		}
	})
}

// What cannot be sent for want of room ends with an error, and nobody waits for
// it.
func TestLinks_fullControlLaneHangsNobody(t *testing.T) {
	if testing.Short() {
		t.Skip("sends hundreds of megabytes")
	}
	w := &world{T: t, url: startNATS(t)}
	a, b := w.node("a"), w.node("b")
	fail := cluster.Func[[]byte, []byte]("fail")
	serve := fail.Serve(func(context.Context, []byte) ([]byte, error) { return nil, errors.New("no") })
	w.spawn(a, "there", serve)
	w.spawn(b, "back", serve)
	there, back := w.find(b, "there"), w.find(a, "back")
	big := make([]byte, 900<<10)
	var hung, calls atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		for p, arg := range map[*cluster.Portal][]byte{there: big, back: nil} {
			wg.Go(func() {
				for range 10 { // Eight at a time are more than the lane holds.
					ctx, cancel := context.WithTimeout(w.ctx(), testTimeout/2)
					_, err := fail.Call(ctx, p, arg)
					cancel()
					calls.Add(1)
					if errors.As(err, new(*cluster.TooSlow)) || errors.Is(err, context.DeadlineExceeded) {
						hung.Add(1)
					}
				}
			})
		}
	}
	wg.Wait()
	if n := hung.Load(); n > 0 {
		t.Errorf("%d of %d calls hung", n, calls.Load())
	}
	w.close()
}

// C-18, C-36: a cancel that comes while Open drains is bounded like any other,
// and an actor that ignores its cancel does not hold Close up for ever.
func TestLinks_C36_stubbornTasksAreBounded(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		release := make(chan struct{})
		p := w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 1)
			<-release
			return "", err
		}))
		_, err := stream.Open(w.ctx(), w.find(b, "actor"), 1, func(ctx context.Context, c *parent, _ int) error {
			time.AfterFunc(time.Second, func() { c.Cancel(context.WithoutCancel(ctx), nil) })
			return nil
		})
		if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || slow.Actor.Name != "actor" {
			t.Errorf("Open: %v, want TooSlow", err)
		}
		if err := p.Cancel(w.ctx(), nil); err != nil {
			t.Errorf("cancel of the actor: %v", err)
		}
		if err := a.Close(); !errors.As(err, new(*cluster.TooSlow)) {
			t.Errorf("Close: %v, want TooSlow", err)
		}
		close(release)
		w.forget(a)
	})
}

// H-08: whoever learns from a method that the context is lost finds ctx done, and
// why.
func TestLinks_H08_ctxIsDoneBeforeTheErrorIsSeen(t *testing.T) {
	eachFabric(t, func(w *world) {
		many := sim.Often(2000)
		a, b := w.node("a"), w.node("b")
		causes := make(chan error, many)
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
			if err := c.Started(ctx, arg); err != nil {
				return "", err
			}
			for _, err := range c.All(ctx) {
				causes <- context.Cause(ctx)
				return "", err
			}
			return "", nil
		}))
		p := w.find(b, "actor")
		var up, down sync.WaitGroup
		for range many {
			up.Add(1)
			down.Go(func() {
				_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, _ *parent, _ int) error {
					up.Done()
					<-ctx.Done()
					return ctx.Err()
				})
				if !errors.As(err, new(*cluster.LinkLost)) {
					t.Errorf("opener: %v, want LinkLost", err)
				}
			})
		}
		w.await("the openings", &up)
		a.LoseLink(b)
		down.Wait()
		for range many {
			if cause := within(w, "the end of a task", causes); !errors.As(cause, new(*cluster.LinkLost)) {
				t.Fatalf("beside the error, the cause is %v, want LinkLost", cause)
			}
		}
	})
}

func TestMaxTasks_oneAfterTheOther(t *testing.T) { callOneAfterTheOther(t, 1000) }

func TestLongMaxTasks_oneAfterTheOther(t *testing.T) { callOneAfterTheOther(t, 10_000*testkit.Long(t)) }

// callOneAfterTheOther checks that a caller who waits for each answer needs only one task: the
// endpoint's task is free before its result is sent.
func callOneAfterTheOther(t *testing.T, rounds int) {
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxTasks: 1}), w.node("b")
		fail := cluster.Func[bool, cluster.None]("fail")
		w.spawn(a, "actor", serveDouble(), fail.Serve(func(ctx context.Context, fails bool) (cluster.None, error) {
			if fails {
				return cluster.None{}, errOwn
			}
			ctx.Done() // Now a local call has sides, too.
			return cluster.None{}, nil
		}))
		for _, p := range []*cluster.Portal{w.find(a, "actor"), w.find(b, "actor")} {
			for i := range rounds {
				if _, err := double.Call(w.ctx(), p, i); err != nil {
					w.Fatalf("call %d: %v", i, err)
				}
				fails := i%2 == 0
				if _, err := fail.Call(w.ctx(), p, fails); errors.Is(err, cluster.ErrBusy) || (err != nil) != fails {
					w.Fatalf("call %d, which is to fail (%v): %v", i, fails, err)
				}
			}
		}
	})
}

// Also when the answers have to wait for room, behind streams that take all there is.
func TestLongMaxTasks_oneAfterTheOtherOnABusyLink(t *testing.T) {
	testkit.LongOrRace(t)
	pour := cluster.Task[cluster.None, cluster.None, cluster.None, []byte, cluster.None]("pour")
	inBubble(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxTasks: 3}), w.node("b")
		w.spawn(a, "actor", serveDouble(), pour.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], _ cluster.None) (cluster.None, error) {
			load := make([]byte, 64<<10)
			for err := c.Started(ctx, cluster.None{}); ; err = c.Send(ctx, load) {
				if err != nil {
					return cluster.None{}, err
				}
			}
		}))
		p := w.find(b, "actor")
		ctx, stop := context.WithCancelCause(w.ctx())
		var up, readers sync.WaitGroup
		up.Add(2)
		defer readers.Wait()
		defer stop(errOwn)
		for range 2 {
			readers.Go(func() {
				_, err := pour.Open(ctx, p.WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks}), cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, cluster.None], _ cluster.None) error {
					up.Done()
					for _, err := range c.All(ctx) {
						if err != nil {
							return err
						}
					}
					return nil
				})
				if !errors.Is(err, errOwn) {
					w.Errorf("the stream: %v", err)
				}
			})
		}
		up.Wait()
		for i := range sim.Often(500) {
			if _, err := double.Call(w.ctx(), p, i); err != nil {
				w.Fatalf("call %d: %v", i, err)
			}
		}
	})
}

// A task counts toward the limit until its answer is on its way, so a peer that reads nothing cannot make the node hold
// more.
func TestLongMaxTasks_answersThatWaitCount(t *testing.T) {
	testkit.LongOrRace(t)
	const most = 100
	text := strings.Repeat("x", 16<<10)
	ask := cluster.Func[cluster.None, string]("ask")
	for name, failure := range map[string]error{"results": nil, "errors": errors.New(text)} {
		t.Run(name, func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{Config: cluster.Config{MaxTasks: most}}, func(t *testing.T, c *simcluster.Cluster) {
				a, b := c.Node("a"), c.Node("b")
				p := spawnOn(t, a, b, ask.Serve(func(context.Context, cluster.None) (string, error) { return text, failure }))
				c.Stall(b)
				var callers sync.WaitGroup
				for range 10 { // A burst may be refused before it has filled the link.
					for range 5 * most {
						callers.Go(func() {
							if got, err := ask.Call(t.Context(), p, cluster.None{}); err == nil && (failure != nil || got != text) {
								t.Errorf("got a result of %d bytes", len(got))
							}
						})
					}
					synctest.Wait()
				}
				if got := a.Stats(); got.Contexts != most || got.Tasks != most {
					t.Errorf("%d contexts and %d tasks wait for a peer that does not read, want %d", got.Contexts, got.Tasks, most)
				}
				c.Release(b)
				callers.Wait()
			})
		})
	}
}
