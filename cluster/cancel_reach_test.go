package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
)

// C-28: who is not on the other side cannot cancel a context, though it knows its
// ID: the request is acknowledged, and nothing happens. C-10: so is one for a
// context that has ended.
func TestCancel_C10_C28_onlyByTheOtherSide(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		d := newDuet(w, yo)
		stranger := w.node("stranger")
		request := func(c *parent, from *cluster.Node) {
			before := from.Stats().Late
			from.Raw(d.a, &actorcontext.Message{
				Kind: actorcontext.Cancel, Context: c.ContextID(),
				Payload: fault.Marshal(&cluster.Canceled{Canceller: d.b.ID()}, d.b.ID()),
			})
			w.eventually(func() error {
				if from.Stats().Late == before { // It has no context that the ack could be for.
					return fmt.Errorf("%v has no ack", from.ID())
				}
				return nil
			})
		}
		d.open(func(ctx context.Context, c *parent) error {
			request(c, stranger)
			if ctx.Err() != nil {
				w.Error("the stranger's cancel was obeyed")
			}
			return c.Send(ctx, "go on")
		})
		if d.ret != "yo" || d.err != nil {
			w.Errorf("Open: %q, %v, want yo", d.ret, d.err)
		}
		d.wantViews(allWell, untouched)
		request(d.handle, d.b)
	})
}

// C-29: a cancel goes out though who asks for it has been canceled, and who is
// being ended with all it does.
func TestCancel_C29_cannotBeCanceled(t *testing.T) {
	t.Parallel()
	const kill = cluster.Func[cluster.None, cluster.None]("kill")
	eachFabric(t, func(w *world) {
		d := newDuet(w, started)
		killer := w.node("killer")
		up, told := make(chan struct{}), make(chan error, 1)
		w.spawn(killer, "killer", kill.Serve(func(ctx context.Context, _ cluster.None) (cluster.None, error) {
			p, err := killer.WaitFor(ctx, "actor")
			close(up)
			<-ctx.Done()
			if err == nil {
				err = p.Cancel(ctx, nil) // By a task that is itself canceled, with its whole actor.
			}
			told <- err
			return cluster.None{}, err
		}))
		pk := w.find(d.b, "killer")
		var calls sync.WaitGroup
		calls.Go(func() {
			_, err := kill.Call(d.ctx(), pk, cluster.None{})
			if c, ok := errors.AsType[*cluster.Canceled](err); !ok || c.Canceller.Name != "b" {
				w.Errorf("the killer's caller: %v", err)
			}
		})
		d.open(func(ctx context.Context, c *parent) error {
			within(w, "the killer's start", up)
			if err := pk.Cancel(ctx, nil); err != nil {
				w.Errorf("cancel of the killer: %v", err)
			}
			return idle(ctx, c)
		})
		calls.Wait()
		d.wantCanceled("Open", d.err, "killer")
		if err := within(w, "the killer's cancel", told); err != nil {
			w.Errorf("the killer's cancel: %v", err)
		}
	})
}

// C-29, K-05: my own, too, on a ctx that is done.
func TestCancel_C29_withADoneCtx(t *testing.T) {
	done, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ofActor := range []bool{false, true} {
		eachFabric(t, func(w *world) {
			d := newDuet(w, started)
			d.open(func(ctx context.Context, c *parent) error {
				if ofActor {
					return errors.Join(d.actor.Cancel(done, nil), idle(ctx, c))
				}
				c.Cancel(done, nil)
				return nil
			})
			if ofActor {
				d.wantCanceled("Open", d.err, "b")
				d.wantViews(raisedMine, unwindingAll)
			} else {
				d.wantNothing()
				d.wantViews(absorbed, unwinding)
			}
		})
	}
}

// C-30: a cancel overtakes ten thousand messages, also when the child's buffer is
// full and the sender waits.
func TestCancel_C30_jumpsTheQueue(t *testing.T) {
	const messages = 10_000
	for name, buffer := range map[string]cluster.Buffer{
		"pending": {Size: 2 * messages},
		"full":    {Size: 8, Overrun: cluster.OverrunBlocks},
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				d := &duet{world: w, a: w.node("a"), b: w.node("b"), ends: make(chan childEnd, 1)}
				read := 0
				d.serve(func(ctx context.Context, c *child, arg int) (string, error) {
					_, err := started(ctx, c, arg) // Reads nothing before the cancel,
					for _, e := range c.All(ctx) { // and then gets to know of it first.
						if e == nil {
							read++
						}
					}
					return "", err
				}, buffer)
				sent := 0
				d.open(func(ctx context.Context, c *parent) (err error) {
					var sender sync.WaitGroup
					filled := make(chan struct{})
					sender.Go(func() {
						for ; err == nil && sent < messages; sent++ {
							if sent == 8 && buffer.Overrun == cluster.OverrunBlocks {
								close(filled)
							}
							err = c.Send(ctx, "x")
						}
					})
					if buffer.Overrun == cluster.OverrunBlocks {
						within(w, "the full buffer", filled)
						c.Cancel(ctx, nil)
						sender.Wait()
					} else {
						sender.Wait()
						c.Cancel(ctx, nil)
					}
					return err
				})
				d.wantNothing()
				if read > 0 {
					w.Errorf("the child read %d of %d messages before it saw the cancel", read, sent)
				}
				end := within(w, "the end of the task", d.ends)
				if c := d.wantCanceled("the child's cause", end.cause, "b"); c.Hop != 1 {
					w.Errorf("the child's cause: %+v", c)
				}
				if s := d.handle.State(); viewOf(s) != absorbed {
					w.Errorf("parent's view: %+v", viewOf(s))
				}
			})
		})
	}
}

// C-31: a consumer that leaves ends its producer, which cleans up first; the
// consumer gets no error, and reading later ends at once, without a value.
func TestCancel_C31_consumerLeaves(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		clean := false
		d := newDuet(w, func(ctx context.Context, c *child, arg int) (string, error) {
			err := c.Started(ctx, arg)
			for i := 0; err == nil; i++ {
				err = c.Send(ctx, i)
			}
			clean = true
			return "", err
		})
		d.actor = d.actor.WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks})
		d.open(func(ctx context.Context, c *parent) error {
			defer c.Cancel(ctx, nil)
			for i, err := range c.All(ctx) {
				if err != nil || i == 100 {
					return err
				}
			}
			return errors.New("the producer ended")
		})
		d.wantNothing()
		d.wantViews(absorbed, unwinding)
		if !clean {
			w.Error("the producer did not clean up")
		}
		for v, err := range d.handle.All(d.ctx()) {
			if told(err) != "actor canceled by b" {
				w.Errorf("read after the block: %v, %v, want only my own cancel", v, err)
			}
		}
	})
}

// C-34: somebody's cancel that passes through a context with another actor, in
// either nesting, ends that other's task, too, and waits for it.
func TestCancel_C34_foreignCancelThroughASibling(t *testing.T) {
	const both = cluster.Task[int, int, string, int, string]("both")
	for _, inner := range []string{"k1", "k2"} { // k1 cancels itself.
		t.Run(inner+" inside", func(t *testing.T) {
			eachFabric(t, func(w *world) {
				p := w.node("p")
				n1 := w.node("n1")
				n2 := w.node("n2")
				up := make(chan struct{})
				w.spawn(n1, "k1", both.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
					err := c.Started(ctx, arg)
					within(w, "both blocks", up)
					ctx, cancel := context.WithCancel(ctx)
					cancel()
					return "", errors.Join(err, ctx.Err())
				}))
				end := make(chan cluster.State, 1)
				w.spawn(n2, "k2", both.Serve(func(ctx context.Context, c *child, arg int) (string, error) {
					defer func() { end <- c.State() }()
					return started(ctx, c, arg)
				}))
				outer := map[string]string{"k1": "k2", "k2": "k1"}[inner]
				handles := make(map[string]*parent)
				_, err := both.Open(w.ctx(), w.find(p, outer), 1, func(ctx context.Context, c *parent, _ int) error {
					handles[outer] = c
					_, err := both.Open(ctx, w.find(p, inner), 1, func(ctx context.Context, c *parent, _ int) error {
						handles[inner] = c
						close(up)
						return idle(ctx, c)
					})
					return err
				})
				if told(err) != "k1 canceled by k1" {
					w.Errorf("outside: %v, want k1's cancel", err)
				}
				select {
				case s := <-end:
					if s.Canceller.Name != "p" {
						w.Errorf("k2's view: %+v", viewOf(s))
					}
				default:
					w.Error("k2's task runs on")
				}
				want := view{state: "ended", asked: true, acked: true, canceller: "p", endedBy: "p", cause: "k2 canceled by p", by: "k2 canceled by p"}
				if got := viewOf(handles["k2"].State()); got != want {
					w.Errorf("the context with k2:\n%+v, want\n%+v", got, want)
				}
				want = view{state: "ended", canceller: "k1", endedBy: "k1", cause: "k1 canceled by k1", by: "k1 canceled by k1"}
				if got := viewOf(handles["k1"].State()); got != want {
					w.Errorf("the context with k1:\n%+v, want\n%+v", got, want)
				}
			})
		})
	}
}
