package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// E-01: one receive at a time or one loop, on either side; the parent leaves
// after ten, and the tenth reply is in flight.
func TestStream_E01_tenRoundsInEveryStyle(t *testing.T) {
	next := func(loop bool, c reader) func(ctx context.Context, each func(v int) bool) error {
		return func(ctx context.Context, each func(v int) bool) error {
			if loop {
				for v, err := range c.All(ctx) {
					if err != nil || !each(v) {
						return err
					}
				}
				return nil
			}
			for {
				v, err := receive(ctx, c)
				if err == errEnd || err == nil && !each(v) {
					return nil
				}
				if err != nil {
					return err
				}
			}
		}
	}
	for style := range 4 {
		t.Run(fmt.Sprintf("style %d", style), func(t *testing.T) {
			eachDialog(t, func(*world) dialog {
				return dialog{
					child: func(ctx context.Context, c *feedChild) (string, error) {
						n := 0
						var sent error
						err := next(style&1 == 0, c)(ctx, func(v int) bool {
							n++
							sent = c.Send(ctx, 2*v)
							return sent == nil
						})
						return fmt.Sprint(n), errors.Join(err, sent)
					},
					parent: func(ctx context.Context, c *feedParent) error {
						n := 0
						sent := c.Send(ctx, n)
						err := next(style&2 == 0, c)(ctx, func(v int) bool {
							if v != 2*n {
								sent = fmt.Errorf("reply %d to %d", v, n)
							}
							n++
							sent = errors.Join(sent, c.Send(ctx, n))
							return sent == nil && n < 9
						})
						return errors.Join(err, sent)
					},
				}
			}, func(w *world, e ending) {
				if e.ret != "10" || e.err != nil || e.cause != nil || !e.parent.Returned || !e.child.Returned {
					w.Errorf("got %v", e)
				}
			})
		})
	}
}

// wantYo checks that a dialog ended well.
func wantYo(w *world, e ending) {
	w.Helper()
	if e.ret != "yo" || e.err != nil || e.cause != nil || e.result != nil || !e.parent.Returned || e.parent.CancelCalled || !e.child.Returned {
		w.Errorf("got %v, want yo", e)
	}
}

// E-03, E-04, E-05, E-07, E-09: each side closes its direction, both at once;
// a closed direction stays closed on its side, nothing more of it is on the
// wire, and the other goes on.
func TestStream_E03_E04_E05_E07_E09_closing(t *testing.T) {
	shut := func(ctx context.Context, c sender) error {
		err := errors.Join(c.Send(ctx, 0), c.CloseSend(ctx), c.CloseSend(ctx))
		for range 2 {
			if again := c.Send(ctx, 1); !errors.Is(again, cluster.ErrClosed) {
				err = errors.Join(err, fmt.Errorf("send after the close: %w", again))
			}
		}
		return err
	}
	for _, first := range []string{"parent", "child", "both"} {
		t.Run(first, func(t *testing.T) {
			eachDialog(t, func(w *world) dialog {
				readThenShut := func(ctx context.Context, c interface {
					sender
					reader
				}, me string,
				) (err error) {
					if me == first || first == "both" {
						err = shut(ctx, c)
					}
					for range 2 {
						got, end := collect(ctx, c)
						err = errors.Join(err, end)
						if len(got) > 1 || !slices.IsSorted(got) {
							w.Errorf("%s read %v, want only what came before the close", me, got)
						}
					}
					if me != first && first != "both" {
						err = errors.Join(err, shut(ctx, c))
					}
					return err
				}
				return dialog{
					child: func(ctx context.Context, c *feedChild) (string, error) {
						return "yo", readThenShut(ctx, c, "child")
					},
					parent: func(ctx context.Context, c *feedParent) error { return readThenShut(ctx, c, "parent") },
				}
			}, wantYo)
		})
	}
}

// E-08: a stream of an ended context gives what ended it, else ErrClosed.
func TestStream_E08_streamOfAnEndedContext(t *testing.T) {
	for name, tt := range map[string]struct {
		end   func(ctx context.Context, c *feedParent, p *cluster.Portal)
		serve error
		want  error
	}{
		"result":   {nil, nil, cluster.ErrClosed},
		"failure":  {nil, cluster.ErrBusy, cluster.ErrBusy},
		"canceled": {func(ctx context.Context, c *feedParent, _ *cluster.Portal) { c.Cancel(ctx, errOwn) }, nil, context.Canceled},
		"killed":   {func(ctx context.Context, _ *feedParent, p *cluster.Portal) { _ = p.Cancel(ctx, nil) }, nil, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				w.spawn(a, "actor", feed.Serve(func(ctx context.Context, c *feedChild, _ int) (string, error) {
					if err := c.Started(ctx, 0); err != nil || tt.end == nil {
						return "yo", errors.Join(err, tt.serve)
					}
					return "", asleep(ctx)
				}))
				p := w.find(b, "actor")
				_, _ = feed.Open(w.ctx(), p, 0, func(ctx context.Context, c *feedParent, _ int) error {
					if tt.end != nil {
						tt.end(ctx, c, p)
					}
					_, ended := c.Result(w.ctx())
					_, subscribed := c.Subscribe()
					_, read := collect(w.ctx(), c)
					if ended == nil && read == nil {
						read = cluster.ErrClosed // A clean end.
					}
					for what, err := range map[string]error{
						"Send": c.Send(w.ctx(), 1), "CloseSend": c.CloseSend(w.ctx()), "Subscribe": subscribed, "All": read,
					} {
						if !errors.Is(err, tt.want) || (ended != nil && !errors.Is(err, ended)) {
							w.Errorf("%s: %v, want %v of %v", what, err, tt.want, ended)
						}
					}
					return ended
				})
			})
		})
	}
}

// E-10, E-14: a graceful end delivers everything, then the result, which never
// gets into the stream, whoever reads.
func TestStream_E10_E14_everythingThenTheResult(t *testing.T) {
	for subscribers := range 3 {
		eachDialog(t, func(w *world) dialog {
			return dialog{
				child: func(ctx context.Context, c *feedChild) (string, error) {
					return "yo", errors.Join(sendTo(ctx, c, 5), c.CloseSend(ctx))
				},
				parent: func(ctx context.Context, c *feedParent) error {
					readers := []reader{c}
					for range subscribers {
						u, err := c.Subscribe()
						if err != nil {
							w.Errorf("subscribe: %v", err)
						}
						readers = append(readers, u)
					}
					if ret, err := c.Result(ctx); ret != "yo" || err != nil {
						w.Errorf("Result() = %q, %v", ret, err)
					}
					for i, r := range readers {
						got, err := collect(ctx, r)
						if !slices.Equal(got, below(5)) || err != nil {
							w.Errorf("reader %d: %v, %v", i, got, err)
						}
						if got, err := collect(ctx, r); got != nil || err != nil {
							w.Errorf("reader %d after the end: %v, %v", i, got, err)
						}
					}
					return nil
				},
			}
		}, wantYo)
	}
}

// E-15: a parent that does not read waits for the result; however much is
// streamed meanwhile is discarded. E-16: so it does when it has closed its own direction.
func TestStream_E15_E16_resultWaitDrains(t *testing.T) {
	t.Parallel()
	for _, n := range []int{10, 1000} {
		inBubble(t, func(w *world) {
			begin := time.Now()
			e := dialog{
				child: func(ctx context.Context, c *feedChild) (string, error) {
					time.Sleep(time.Second)
					return "yo", sendTo(ctx, c, n)
				},
				parent: func(ctx context.Context, c *feedParent) error { return c.CloseSend(ctx) },
			}.run(w)
			wantYo(w, e)
			if d := time.Since(begin); d != time.Second {
				w.Errorf("Open took %v, want 1s", d)
			}
		})
	}
}

// E-18, E-29: one goroutine reads, another sends, on both sides of several
// contexts of one link: each direction keeps its order, and the end comes last.
func TestStream_E18_E29_fullDuplexKeepsOrder(t *testing.T) {
	const n = 500
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		duplex := func(ctx context.Context, c interface {
			sender
			reader
		},
		) error {
			var sent error
			var wg sync.WaitGroup
			wg.Go(func() { sent = errors.Join(sendTo(ctx, c, n), c.CloseSend(ctx)) })
			got, err := collect(ctx, c)
			wg.Wait()
			if !slices.Equal(got, below(n)) {
				err = errors.Join(err, fmt.Errorf("%d values, want all in order", len(got)))
			}
			return errors.Join(err, sent)
		}
		blocks := cluster.Buffer{Size: 16, Overrun: cluster.OverrunBlocks}
		w.spawn(a, "actor", feed.Serve(func(ctx context.Context, c *feedChild, _ int) (string, error) {
			return "yo", errors.Join(c.Started(ctx, 0), duplex(ctx, c))
		}).WithBuffer(blocks))
		p := w.find(b, "actor").WithBuffer(blocks)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				ret, err := feed.Open(w.ctx(), p, 0, func(ctx context.Context, c *feedParent, _ int) error { return duplex(ctx, c) })
				if ret != "yo" || err != nil {
					w.Errorf("got %q, %v", ret, err)
				}
			})
		}
		wg.Wait()
	})
}

// E-25: replies come between unsolicited items, and both directions go on.
func TestStream_E25_repliesAmongUnsolicitedItems(t *testing.T) {
	const rounds = 50
	eachDialog(t, func(w *world) dialog {
		blocks := cluster.Buffer{Overrun: cluster.OverrunBlocks}
		return dialog{
			childBuf: blocks, parentBuf: blocks,
			child: func(ctx context.Context, c *feedChild) (string, error) {
				var free error
				var wg sync.WaitGroup
				running, stop := context.WithCancel(ctx)
				wg.Go(func() {
					for i := 1; free == nil; i++ {
						free = c.Send(running, -i)
					}
				})
				var err error
				for v, e := range c.All(ctx) {
					if err = e; err == nil {
						err = c.Send(ctx, 2*v)
					}
				}
				stop()
				wg.Wait()
				return "yo", err
			},
			parent: func(ctx context.Context, c *feedParent) error {
				unsolicited := 0
				until := func(done func(v int) bool) error {
					for v, err := range c.All(ctx) {
						if err != nil || done(v) {
							return err
						}
						if unsolicited++; v != -unsolicited {
							return fmt.Errorf("item %d, want %d", v, -unsolicited)
						}
					}
					return errEnd
				}
				for i := range rounds {
					if err := errors.Join(c.Send(ctx, i), until(func(v int) bool { return v == 2*i })); err != nil {
						return err
					}
				}
				if err := until(func(int) bool { return unsolicited >= rounds }); err != nil {
					return err
				}
				return c.CloseSend(ctx)
			},
		}
	}, wantYo)
}

// E-26: the reader of an open stream is canceled and started again, again and
// again: each value is seen once, in order, and the stream survives.
func TestStream_E26_readerIsRespawned(t *testing.T) {
	t.Parallel()
	const n = 500
	eachDialog(t, func(w *world) dialog {
		return dialog{
			parentBuf: cluster.Buffer{Size: 8, Overrun: cluster.OverrunBlocks},
			child:     func(ctx context.Context, c *feedChild) (string, error) { return "yo", sendTo(ctx, c, n) },
			parent: func(ctx context.Context, c *feedParent) error {
				got, lives := []int(nil), 0
				for ended := false; !ended; lives++ {
					life, end := context.WithCancelCause(ctx)
					left, enough := rand.IntN(n/10), make(chan struct{})
					var wg sync.WaitGroup
					wg.Go(func() { // It ends itself, or goes on reading until another ends it.
						defer end(errEnd)
						ended = true
						for v, err := range c.All(life) {
							ended = err != errOwn
							if err != nil {
								return
							}
							got = append(got, v)
							if left == 0 {
								close(enough)
							}
							if left--; left < 0 && lives%2 == 0 {
								end(errOwn)
							}
						}
					})
					wg.Go(func() {
						if wait(life, enough) == nil {
							end(errOwn)
						}
					})
					wg.Wait()
				}
				if !slices.Equal(got, below(n)) || lives < 2 {
					w.Errorf("%d readers have seen %d values, want each of %d once", lives, len(got), n)
				}
				return nil
			},
		}
	}, wantYo)
}
