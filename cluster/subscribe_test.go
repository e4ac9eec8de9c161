package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// subscribers subscribes n times.
func subscribers(w *world, c *feedParent, n int) []reader {
	w.Helper()
	all := make([]reader, n)
	for i := range all {
		u, err := c.Subscribe()
		if err != nil {
			w.Fatalf("subscriber %d: %v", i, err)
		}
		all[i] = u
	}
	return all
}

// E-20: ten subscribers and the original reader each get all of it, in order.
func TestSubscribe_E20_everyoneGetsEverything(t *testing.T) {
	n := sim.Often(1000)
	for _, buffer := range []cluster.Buffer{{Size: n}, {Size: n, Overrun: cluster.OverrunDrops}, {Size: n, Overrun: cluster.OverrunBlocks}} {
		eachDialog(t, func(w *world) dialog {
			subscribed := make(chan struct{})
			return dialog{
				parentBuf: buffer,
				child: func(ctx context.Context, c *feedChild) (string, error) {
					return "yo", errors.Join(wait(ctx, subscribed), sendTo(ctx, c, n))
				},
				parent: func(ctx context.Context, c *feedParent) error {
					var wg sync.WaitGroup
					for i, r := range append(subscribers(w, c, 10), c) {
						wg.Go(func() {
							if got, err := collect(ctx, r); !slices.Equal(got, below(n)) || err != nil {
								w.Errorf("reader %d: %d values, %v, want all %d in order", i, len(got), err, n)
							}
						})
					}
					close(subscribed)
					wg.Wait()
					return nil
				},
			}
		}, wantYo)
	}
}

// Who subscribes in the middle gets what nobody has taken and what follows; a
// reader of the stream itself does, too, and loses nothing.
func TestSubscribe_E20_inTheMiddle(t *testing.T) {
	t.Parallel()
	eachDialog(t, func(w *world) dialog {
		return dialog{
			child: func(ctx context.Context, c *feedChild) (string, error) { return "yo", sendTo(ctx, c, 20) },
			parent: func(ctx context.Context, c *feedParent) error {
				for range 5 {
					if _, err := receive(ctx, c); err != nil {
						return err
					}
				}
				for i, r := range append(subscribers(w, c, 2), c) {
					if got, err := collect(ctx, r); !slices.Equal(got, below(20)[5:]) || err != nil {
						w.Errorf("reader %d: %v, %v, want all from 5", i, got, err)
					}
				}
				return nil
			},
		}
	}, wantYo)
}

// E-21: a subscriber who is behind gets a Lagged and is put at the oldest that
// is kept; the quick one misses nothing. Either may be the original reader.
func TestSubscribe_E21_slowSubscriber(t *testing.T) {
	const size, n = 8, 100
	for _, slowIsOriginal := range []bool{false, true} {
		eachDialog(t, func(w *world) dialog {
			return dialog{
				parentBuf: cluster.Buffer{Size: size, Overrun: cluster.OverrunBlocks},
				child:     func(ctx context.Context, c *feedChild) (string, error) { return "yo", sendTo(ctx, c, n) },
				parent: func(ctx context.Context, c *feedParent) error {
					slow, quick := subscribers(w, c, 1)[0], reader(c)
					if slowIsOriginal {
						slow, quick = quick, slow
					}
					lags := 0
					next := 0
					at := 0
					for v, err := range quick.All(ctx) {
						if next++; err != nil || v != next-1 {
							return fmt.Errorf("the quick one got %d, %w, want %d", v, err, next-1)
						}
						if next%(2*size) != 0 {
							continue
						}
						lag, err := receive(ctx, slow)
						if missed, ok := errors.AsType[*cluster.Lagged](err); !ok || missed.Missed != uint64(next-size-at) || lag != 0 {
							w.Errorf("the slow one got %d, %v behind %d of %d, want a Lagged", lag, err, at, next)
						}
						if v, err := receive(ctx, slow); v != next-size || err != nil {
							w.Errorf("behind the gap the slow one got %d, %v, want %d", v, err, next-size)
						}
						at, lags = next-size+1, lags+1
						if lags == 4 {
							break // The slow one has had enough.
						}
					}
					rest, err := collect(ctx, quick)
					if !slices.Equal(append(below(next), rest...), below(n)) {
						w.Errorf("the quick one has %v behind %d", rest, next)
					}
					return err
				},
			}
		}, func(w *world, e ending) {
			wantYo(w, e)
			if lagged := e.b.Stats().Lagged; lagged != 8+3*15 {
				w.Errorf("%d messages are counted as missed, want 53", lagged)
			}
		})
	}
}

// E-22: the reader who pulls for everybody is canceled: another takes over,
// nothing is lost, and nobody hangs. An idle one costs nothing: in the bubble,
// time would not go on.
func TestSubscribe_E22_pullingReaderIsCanceled(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		wantYo(w, dialog{
			child: func(ctx context.Context, c *feedChild) (string, error) {
				for i := range 4 {
					time.Sleep(time.Second)
					if err := c.Send(ctx, i); err != nil {
						return "", err
					}
				}
				return "yo", nil
			},
			parent: func(ctx context.Context, c *feedParent) error {
				first, cancel := context.WithCancelCause(ctx)
				begin := time.Now()
				var wg sync.WaitGroup
				for i, r := range append(subscribers(w, c, 3), c) {
					scope, want := ctx, below(4)
					if i == 0 {
						scope, want = first, below(2)
					}
					wg.Go(func() {
						var got []int
						var err error
						for v, e := range r.All(scope) {
							err = e
							if e == nil {
								got = append(got, v)
								if d := time.Since(begin); d != time.Duration(v+1)*time.Second {
									w.Errorf("reader %d got %d after %v", i, v, d)
								}
							}
						}
						if !slices.Equal(got, want) || err != context.Cause(scope) {
							w.Errorf("reader %d: %v, %v, want %v", i, got, err, want)
						}
					})
					synctest.Wait() // The first one pulls.
				}
				time.Sleep(2500 * time.Millisecond)
				cancel(errOwn)
				wg.Wait()
				return nil
			},
		}.run(w))
	})
}

// E-23: after the end a subscription fails, with what ended the context or with
// ErrClosed, and leaves nothing behind; before what was left is read, it does not.
func TestSubscribe_E23_afterTheEnd(t *testing.T) {
	for _, failure := range []error{nil, cluster.ErrBusy} {
		for _, early := range []bool{false, true} {
			eachDialog(t, func(w *world) dialog {
				return dialog{
					child: func(ctx context.Context, c *feedChild) (string, error) {
						return "yo", errors.Join(c.Send(ctx, 0), c.CloseSend(ctx), failure)
					},
					parent: func(_ context.Context, c *feedParent) error {
						_, ended := c.Result(w.ctx())
						var r reader = c
						if early {
							r = subscribers(w, c, 1)[0]
						}
						if got, err := collect(w.ctx(), r); !slices.Equal(got, below(1)) || !errors.Is(err, ended) {
							w.Errorf("read %v, %v", got, err)
						}
						if ended == nil {
							ended = cluster.ErrClosed
						}
						for range 2 {
							if u, err := c.Subscribe(); u != nil || !errors.Is(err, ended) {
								w.Errorf("subscribe: %v, %v, want %v", u, err, ended)
							}
						}
						return nil
					},
				}
			}, func(w *world, e ending) {
				if (e.err == nil) != (failure == nil) || !errors.Is(e.err, failure) {
					w.Errorf("got %v, want %v", e, failure)
				}
			})
		}
	}
}

// E-19: a close by a third goroutine ends 22 readers of the stream, whoever of
// them waits and however, with equal counts.
func TestSubscribe_E19_closeEndsEveryReader(t *testing.T) {
	t.Parallel()
	const n = 50
	eachDialog(t, func(w *world) dialog {
		subscribed := make(chan struct{})
		return dialog{
			child: func(ctx context.Context, c *feedChild) (string, error) {
				err := errors.Join(wait(ctx, subscribed), sendTo(ctx, c, n))
				closed := make(chan error)
				go func() { closed <- c.CloseSend(ctx) }()
				err = errors.Join(err, <-closed)
				_, end := receive(ctx, c) // Not before the readers have ended.
				if end != errEnd {
					err = errors.Join(err, end)
				}
				return "yo", err
			},
			parent: func(ctx context.Context, c *feedParent) error {
				var wg sync.WaitGroup
				for i, r := range append(subscribers(w, c, 21), c) {
					wg.Go(func() {
						if got, err := collect(ctx, r); !slices.Equal(got, below(n)) || err != nil {
							w.Errorf("reader %d: %d values, %v", i, len(got), err)
						}
					})
				}
				close(subscribed)
				wg.Wait()
				return nil
			},
		}
	}, wantYo)
}

// Goroutines that share one reader, some of whom are canceled at any time, see
// every message once, and none waits while there is one.
func TestSubscribe_E26_sharedReaders(t *testing.T) {
	const n = 300
	for _, buffer := range []cluster.Buffer{{Size: n}, {Size: n, Overrun: cluster.OverrunDrops}, {Size: 5, Overrun: cluster.OverrunBlocks}} {
		for _, subscribed := range []bool{false, true} {
			eachDialog(t, func(w *world) dialog {
				return dialog{
					parentBuf: buffer,
					child:     func(ctx context.Context, c *feedChild) (string, error) { return "yo", sendTo(ctx, c, n) },
					parent: func(ctx context.Context, c *feedParent) error {
						if subscribed && buffer.Overrun != cluster.OverrunBlocks { // Whose ring of five would lag.
							subscribers(w, c, 1)
						}
						got := readTogether(ctx, w, c, 8)
						slices.Sort(got)
						if !slices.Equal(got, below(n)) {
							w.Errorf("%d values were seen, want each of %d once", len(got), n)
						}
						return nil
					},
				}
			}, wantYo)
		}
	}
}

// readTogether lets goroutines share r until its end. Each is canceled and
// replaced now and then, but for a last one that stays.
func readTogether(ctx context.Context, w *world, r reader, goroutines int) (got []int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			for lives, ended := sim.Often(1000), false; !ended; lives-- {
				life, end := context.WithCancelCause(ctx)
				var pair sync.WaitGroup
				pair.Go(func() {
					defer end(nil)
					some, err := collect(life, r)
					mu.Lock()
					defer mu.Unlock()
					got = append(got, some...)
					if ended = err != errOwn; err != nil && ended {
						w.Errorf("a reader ended with %v", err)
					}
				})
				if lives > 0 {
					pair.Go(func() {
						for range rand.IntN(50) {
							runtime.Gosched()
						}
						end(errOwn)
					})
				}
				pair.Wait()
			}
		})
	}
	wg.Wait()
	return got
}

// A message, or the end, wakes one of those who wait; if that one is canceled by
// then, another gets it.
func TestSubscribe_E22_wakeUpIsPassedOn(t *testing.T) {
	const canceled = 8
	for _, end := range []bool{false, true} {
		for range 20 {
			inBubble(t, func(w *world) {
				first, cancel := context.WithCancelCause(w.ctx())
				waiting := make(chan struct{})
				wantYo(w, dialog{
					here: true,
					child: func(ctx context.Context, c *feedChild) (ret string, err error) {
						<-waiting
						if end {
							err = c.CloseSend(ctx)
						} else {
							err = c.Send(ctx, 1)
						}
						cancel(errOwn) // Before those who waited first have looked.
						_, _ = receive(ctx, c)
						return "yo", err
					},
					parent: func(ctx context.Context, c *feedParent) error {
						var wg sync.WaitGroup
						var values atomic.Int64
						for i := range canceled + 1 {
							scope := ctx
							if i < canceled {
								scope = first
							} else {
								synctest.Wait() // The others wait, and are woken first.
							}
							wg.Go(func() {
								v, err := receive(scope, c)
								if err != nil && err != errOwn && err != errEnd {
									w.Errorf("reader %d: %v", i, err)
								}
								values.Add(int64(v))
								if v == 1 || err == errEnd {
									_ = c.CloseSend(ctx) // The child may return, and the rest is told.
								}
							})
						}
						synctest.Wait()
						close(waiting)
						wg.Wait()
						if !end && values.Load() != 1 {
							w.Errorf("the value was seen %d times", values.Load())
						}
						return nil
					},
				}.run(w))
			})
		}
	}
}

// As many messages as readers wait for, one each: every one of them gets one,
// also if they have come to share the stream with a subscriber meanwhile.
func TestSubscribe_E26_oneForEveryoneWhoWaits(t *testing.T) {
	t.Parallel()
	const readers = 5
	for i := range 4 {
		here, subscribed := i&1 > 0, i&2 > 0
		inBubble(t, func(w *world) {
			wantYo(w, dialog{
				here: here,
				child: func(ctx context.Context, c *feedChild) (string, error) {
					if _, err := receive(ctx, c); err != nil {
						return "", err
					}
					err := sendTo(ctx, c, readers)
					_, _ = collect(ctx, c) // Until all have got theirs.
					return "yo", err
				},
				parent: func(ctx context.Context, c *feedParent) error {
					var wg sync.WaitGroup
					for range readers {
						wg.Go(func() {
							if _, err := receive(ctx, c); err != nil {
								w.Errorf("a reader got %v", err)
							}
						})
					}
					synctest.Wait()
					var quick sync.WaitGroup
					if subscribed {
						u := subscribers(w, c, 1)[0]
						quick.Go(func() {
							if got, err := collect(ctx, u); !slices.Equal(got, below(readers)) || err != nil {
								w.Errorf("the subscriber got %v, %v", got, err)
							}
						})
						synctest.Wait()
					}
					err := c.Send(ctx, 0)
					wg.Wait()
					err = errors.Join(err, c.CloseSend(ctx))
					quick.Wait()
					return err
				},
			}.run(w))
		})
	}
}

// Many subscribers come, read, and are canceled, at any time: what each one sees
// has no hole but those it is told of, and no repetition; who stays sees all.
func TestSubscribe_E21_E22_manyComeAndGo(t *testing.T) {
	const n = 400
	for _, buffer := range []cluster.Buffer{{Size: n}, {Size: 7, Overrun: cluster.OverrunBlocks}, {Size: 7, Overrun: cluster.OverrunDrops}, {Size: 1, Overrun: cluster.OverrunDrops}} {
		seed := seeds(1)[0]
		t.Run(fmt.Sprintf("%d %v", buffer.Size, buffer.Overrun), func(t *testing.T) {
			t.Logf("seed %d", seed)
			eachDialog(t, func(w *world) dialog {
				rnd := rand.New(rand.NewPCG(seed, 0))
				return dialog{
					parentBuf: buffer,
					child:     func(ctx context.Context, c *feedChild) (string, error) { return "yo", sendTo(ctx, c, n) },
					parent: func(ctx context.Context, c *feedParent) error {
						var wg sync.WaitGroup
						wg.Go(func() { seesAll(ctx, w, c, 0, n) })
						for range 30 {
							u, err := c.Subscribe()
							if errors.Is(err, cluster.ErrClosed) { // The end was read already.
								break
							}
							if err != nil {
								return err
							}
							yields := rnd.IntN(200)
							scope, cancel := context.WithCancelCause(ctx)
							wg.Go(func() {
								defer cancel(nil)
								seesAll(scope, w, u, -1, n)
							})
							if yields%3 > 0 { // The others stay.
								wg.Go(func() {
									for range yields {
										runtime.Gosched()
									}
									cancel(errOwn)
								})
							}
						}
						wg.Wait()
						return nil
					},
				}
			}, wantYo)
		})
	}
}

// seesAll checks what a reader sees from first on, or if that is negative, from
// anywhere, until it is canceled or at the end, n.
func seesAll(ctx context.Context, w *world, r reader, first, n int) {
	next := first
	for v, err := range r.All(ctx) {
		if missed, ok := errors.AsType[*cluster.Lagged](err); ok {
			if next >= 0 {
				next += int(missed.Missed)
			}
			continue
		}
		if err != nil {
			if err != errOwn {
				w.Errorf("a reader ended with %v", err)
			}
			return
		}
		if next >= 0 && v != next {
			w.Errorf("a reader saw %d, want %d", v, next)
		}
		next = v + 1
	}
	if next >= 0 && next != n {
		w.Errorf("a reader's stream ended before %d, want %d", next, n)
	}
}
