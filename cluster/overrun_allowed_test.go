package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// allowed are buffers that may fall behind by n messages.
func allowed(n int) []cluster.Buffer {
	return []cluster.Buffer{{Size: n}, {Size: n, Overrun: cluster.OverrunDrops}, {Overrun: cluster.OverrunBlocks}, {Size: 1, Overrun: cluster.OverrunBlocks}}
}

// F-07: beyond that, what is lost is said where it is missing, and counted. The
// rest arrives.
func TestStream_F07_lossIsExplicit(t *testing.T) {
	t.Parallel()
	const size, n = 680, 880
	for _, begun := range []int{0, 10} {
		eachDialog(t, func(w *world) dialog {
			read := make(chan struct{})
			return dialog{
				parentBuf: cluster.Buffer{Size: size, Overrun: cluster.OverrunDrops},
				child: func(ctx context.Context, c *feedChild) (string, error) {
					if err := errors.Join(sendTo(ctx, c, begun), wait(ctx, read)); err != nil {
						return "", err
					}
					for v := range n {
						if err := c.Send(ctx, begun+v); err != nil {
							return "", err
						}
					}
					return "yo", nil
				},
				parent: func(ctx context.Context, c *feedParent) error {
					for v := range begun {
						if got, err := receive(ctx, c); got != v || err != nil {
							w.Errorf("got %d, %v, want %d", got, err, v)
						}
					}
					close(read)
					if _, err := c.Result(ctx); err != nil {
						return err
					}
					_, err := receive(ctx, c)
					if lag, ok := errors.AsType[*cluster.Lagged](err); !ok || lag.Missed != n-size {
						w.Errorf("at the gap: %v, want a Lagged of %d", err, n-size)
					}
					got, err := collect(ctx, c)
					if want := below(begun + n)[begun+n-size:]; !slices.Equal(got, want) {
						w.Errorf("behind the gap: %d values, want the last %d", len(got), len(want))
					}
					return err
				},
			}
		}, func(w *world, e ending) {
			wantYo(w, e)
			if n := e.b.Stats().Lagged; n != 200 || e.parent.Missed != 200 {
				w.Errorf("%d messages are counted as missed: %+v", n, e.parent)
			}
		})
	}
}

// F-08: leave to fall behind, given to a node, an endpoint or a portal, holds
// although the stream is used only 0.7 s later. The nearest one counts, for its side
// only (F-16).
func TestStream_F08_F16_slowStart(t *testing.T) {
	t.Parallel()
	const n = 200
	big, small := cluster.Buffer{Size: n}, cluster.Buffer{Size: 2}
	for name, tt := range map[string]struct {
		d    dialog
		full bool
	}{
		"node":                {d: dialog{cfg: cluster.Config{Buffer: big}}},
		"node blocks":         {d: dialog{cfg: cluster.Config{Buffer: cluster.Buffer{Overrun: cluster.OverrunBlocks}}}},
		"endpoint and portal": {d: dialog{cfg: cluster.Config{Buffer: small}, childBuf: big, parentBuf: big}},
		"small endpoint":      {d: dialog{cfg: cluster.Config{Buffer: big}, childBuf: small}, full: true},
		"small portal":        {d: dialog{cfg: cluster.Config{Buffer: big}, parentBuf: small}, full: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				duplex := func(ctx context.Context, c interface {
					sender
					reader
				},
				) (err error) {
					var wg sync.WaitGroup
					wg.Go(func() { err = errors.Join(sendTo(ctx, c, n), c.CloseSend(ctx)) })
					time.Sleep(700 * time.Millisecond)
					got, failure := collect(ctx, c)
					wg.Wait()
					if failure == nil && !slices.Equal(got, below(n)) {
						w.Errorf("%d values, want %d", len(got), n)
					}
					return errors.Join(err, failure)
				}
				tt.d.child = func(ctx context.Context, c *feedChild) (string, error) { return "yo", duplex(ctx, c) }
				tt.d.parent = func(ctx context.Context, c *feedParent) error { return duplex(ctx, c) }
				e := tt.d.run(w)
				if !tt.full {
					wantYo(w, e)
				} else if o, ok := errors.AsType[*cluster.Overrun](e.err); !ok || o.Capacity != 2 {
					w.Errorf("got %v, want an Overrun of 2", e.err)
				}
			})
		})
	}
}

// F-10: the queue is full, the sender goes on, the parent cancels: it is served
// at once, what waits is discarded, counted and said once, and nobody is told of
// an Overrun.
func TestStream_F10_cancelWhileTheQueueIsFull(t *testing.T) {
	t.Parallel()
	for _, slowParent := range []bool{true, false} {
		for _, buffer := range allowed(100)[1:3] {
			inBubble(t, func(w *world) {
				book := new(testkit.Log)
				push := func(ctx context.Context, c sender) (err error) {
					for i := 0; err == nil; i++ {
						err = c.Send(ctx, i)
						time.Sleep(time.Millisecond)
					}
					return err
				}
				e := dialog{
					cfg:       cluster.Config{Logger: book.Logger()},
					parentBuf: buffer, childBuf: buffer,
					child: func(ctx context.Context, c *feedChild) (string, error) {
						if slowParent {
							return "", push(ctx, c)
						}
						return deaf(ctx, c)
					},
					parent: func(ctx context.Context, c *feedParent) error {
						if !slowParent {
							var wg sync.WaitGroup
							wg.Go(func() { _ = push(ctx, c) })
							defer wg.Wait()
						}
						time.Sleep(time.Second)
						begin := time.Now()
						c.Cancel(ctx, errOwn)
						_, err := c.Result(w.ctx())
						if d := time.Since(begin); d > 10*time.Millisecond || !errors.As(err, new(*cluster.Canceled)) {
							w.Errorf("after the cancel Result took %v and returned %v", d, err)
						}
						return nil
					},
				}.run(w)
				if e.err != nil || !e.parent.CancelAcked || e.child.EndedBy.Name != "b" || errors.As(e.cause, new(*cluster.Overrun)) {
					w.Errorf("got %v, want my own cancel absorbed", e)
				}
				slow := map[bool]*cluster.Node{true: e.b, false: e.a}[slowParent]
				want := uint64(100)
				if buffer.Size == 0 {
					want = 64
				}
				told := records(book, "discarded")
				if n := slow.Stats().Discarded; n != want || len(told) != 1 || !strings.Contains(told[0], fmt.Sprintf("messages=%d ", n)) {
					w.Errorf("slow parent %v, %v: %d messages discarded, want %d, log %q", slowParent, buffer, n, want, told)
				}
				if warnings := records(book, "level=WARN"); len(warnings) > 0 {
					w.Errorf("slow parent %v, %v: an ordinary cancel warns: %q", slowParent, buffer, warnings)
				}
			})
		}
	}
}

// F-12: who leaves with a full queue holds nobody up; what is left is counted.
func TestStream_F12_exitWithAFullQueue(t *testing.T) {
	const n = 100
	for _, slowParent := range []bool{true, false} {
		for _, buffer := range allowed(n)[:2] {
			eachDialog(t, func(w *world) dialog {
				return dialog{
					parentBuf: buffer, childBuf: buffer,
					child: func(ctx context.Context, c *feedChild) (string, error) {
						if slowParent {
							return "yo", sendTo(ctx, c, n)
						}
						w.eventually(func() error {
							if u := c.State().Unread; u != n {
								return fmt.Errorf("%d messages wait, want %d", u, n)
							}
							return nil
						})
						return "yo", nil
					},
					parent: func(ctx context.Context, c *feedParent) error {
						if !slowParent {
							return sendTo(ctx, c, n)
						}
						_, err := c.Result(ctx)
						return err
					},
				}
			}, func(w *world, e ending) {
				wantYo(w, e)
				slow := map[bool]*cluster.Node{true: e.b, false: e.a}[slowParent]
				if left := slow.Stats().Discarded; left != n || e.parent.Unread+e.child.Unread != 0 {
					w.Errorf("%d messages are counted as discarded, want %d; %d, %d wait", left, n, e.parent.Unread, e.child.Unread)
				}
			})
		}
	}
}

// F-19: credit: at none left Send waits, until its ctx is done or the reader has
// made room. Only messages of the stream cost credit: a Stop, a Return and a
// Cancel do not. Without asking for it, nobody gets it.
func TestStream_F19_creditMakesTheSenderWait(t *testing.T) {
	t.Parallel()
	const size, n = 4, 1000
	inBubble(t, func(w *world) {
		e := dialog{
			parentBuf: cluster.Buffer{Size: size, Overrun: cluster.OverrunBlocks},
			child: func(ctx context.Context, c *feedChild) (string, error) {
				if err := sendTo(ctx, c, size); err != nil {
					return "", err
				}
				begin := time.Now()
				short, cancel := context.WithTimeoutCause(ctx, time.Second, errOwn)
				defer cancel()
				if err := c.Send(short, -1); err != errOwn || time.Since(begin) != time.Second {
					w.Errorf("Send without credit: %v after %v", err, time.Since(begin))
				}
				for v := range n {
					if err := c.Send(ctx, size+v); err != nil {
						return "", err
					}
				}
				return "yo", c.CloseSend(ctx) // Perhaps without credit.
			},
			parent: func(ctx context.Context, c *feedParent) error {
				time.Sleep(2 * time.Second)
				if u := c.State().Unread; u != size {
					w.Errorf("%d messages wait, want %d", u, size)
				}
				for want := range size + n {
					if want%100 == 0 {
						time.Sleep(time.Second)
					}
					if got, err := receive(ctx, c); got != want || err != nil {
						return fmt.Errorf("got %d, %w, want %d", got, err, want)
					}
				}
				return nil
			},
		}.run(w)
		wantYo(w, e)
		if s := e.b.Stats(); s.Overruns+s.Lagged+s.Discarded+s.LostLinks != 0 {
			w.Errorf("%+v", s)
		}
	})
}

// With all defaults, a sender waits for a slow reader, whatever the size of its messages.
func TestLongStream_slowReaderGetsEverything(t *testing.T) {
	testkit.LongOrRace(t)
	const rows = cluster.Task[int, cluster.None, cluster.None, []byte, int]("rows")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "db", rows.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], size int) (int, error) {
			if err := c.Started(ctx, cluster.None{}); err != nil {
				return 0, err
			}
			for i := range 3000 {
				if err := c.Send(ctx, make([]byte, size)); err != nil {
					return i, err
				}
			}
			return 3000, nil
		}))
		for _, size := range []int{1, 100_000} {
			got := 0
			sent, err := rows.Open(w.ctx(), w.find(b, "db"), size, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, int], _ cluster.None) error {
				for _, err := range c.All(ctx) {
					if err != nil {
						return err
					}
					if got++; got%100 == 1 {
						if w.isBubble { // Elsewhere, it is slow enough by itself.
							time.Sleep(time.Millisecond)
						}
						if unread := c.State().Unread; unread*size > 8<<20 {
							w.Errorf("%d messages of %d bytes wait", unread, size)
						}
					}
				}
				return nil
			})
			if got != 3000 || sent != 3000 || err != nil {
				w.Errorf("%d bytes each: %d of %d arrived, %v", size, got, sent, err)
			}
		}
	})
}

// Who waits for the result of a child without reading its stream learns of the overrun, with all
// defaults, too.
func TestStream_resultWithoutReading(t *testing.T) {
	t.Parallel()
	const rows = cluster.Task[int, cluster.None, cluster.None, int, int]("rows")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "db", rows.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], n int) (int, error) {
			err := c.Started(ctx, cluster.None{})
			for i := 0; i < n && err == nil; i++ {
				err = c.Send(ctx, i)
			}
			return n, err
		}))
		for _, n := range []int{60, 3000} {
			var result int
			var failure error
			_, err := rows.Open(w.ctx(), w.find(b, "db"), n, func(ctx context.Context, c *cluster.Parent[cluster.None, int, int], _ cluster.None) error {
				result, failure = c.Result(ctx)
				return failure
			})
			if n == 60 && (result != 60 || err != nil) || n == 3000 && !errors.As(err, new(*cluster.Overrun)) {
				w.Errorf("%d messages: result %d, %v; Open: %v", n, result, failure, err)
			}
		}
	})
}
