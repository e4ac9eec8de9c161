package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	payloads "github.com/tandem-actors/tandem/internal/codec/value"
)

const sendNumber = cluster.Func[int, cluster.None]("number")

// A numberLog records the numbers that its endpoint gets.
type numberLog struct {
	mu  sync.Mutex
	got []int
}

// serve returns an endpoint that records its argument, and then calls then unless that is nil.
func (l *numberLog) serve(then func(context.Context, int) error) cluster.Endpoint {
	return sendNumber.Serve(func(ctx context.Context, n int) (_ cluster.None, err error) {
		l.mu.Lock()
		l.got = append(l.got, n)
		l.mu.Unlock()
		if then != nil {
			err = then(ctx, n)
		}
		return cluster.None{}, err
	})
}

// want checks that exactly the numbers below count have come, in order.
func (l *numberLog) want(w *world, count int) {
	w.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, n := range l.got {
		if n != i {
			w.Fatalf("message %d came in place of %d", n, i)
		}
	}
	if len(l.got) != count {
		w.Errorf("%d messages came, want %d", len(l.got), count)
	}
}

func sendNumbers(ctx context.Context, p *cluster.Portal, count int) (err error) {
	for n := 0; n < count && err == nil; n++ {
		err = sendNumber.Send(ctx, p, n)
	}
	return err
}

// stopAt returns a handler that waits for its cancel at one number, and sends the cause.
func stopAt(number int, causes chan<- error) func(context.Context, int) error {
	return func(ctx context.Context, n int) error {
		if n == number {
			<-ctx.Done()
			causes <- context.Cause(ctx)
		}
		return ctx.Err()
	}
}

func takeAMillisecond(context.Context, int) error {
	<-time.After(time.Millisecond)
	return nil
}

func (w *world) wantNil(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func TestSend_keepsItsOrderWithCalls(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		var log numberLog
		w.spawn(w.node("a"), "log", log.serve(nil))
		ctx, p := w.ctx(), w.node("b").Named("log")
		for n := range 20_000 {
			if n%5000 != 4999 {
				w.wantNil(sendNumber.Send(ctx, p, n))
				continue
			}
			_, err := sendNumber.Call(ctx, p, n)
			w.wantNil(err)
			log.want(w, n+1)
		}
	})
}

func TestSend_isSlowedByAFullMailbox(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var log numberLog
		d := newDesk()
		d.Size, d.Timeout = 1, time.Second
		p := caller.Portal(w.spawn(host, "desk", append(d.endpoints(), d.Serve(log.serve(nil))...)...).ID())
		held := holdTurn(w.Context(), p)
		sent := inBackground(func() error { return sendNumbers(w.Context(), p, 5000) })
		_, err := sendNumber.Call(w.Context(), p, -1)
		w.wantText(err, "earlier messages have been stuck")
		err = new(cluster.Mailbox).Do(w.Context(), func(ctx context.Context) error { return sendNumber.Send(ctx, p, -1) })
		if !errors.Is(err, cluster.ErrBusy) || len(sent) > 0 {
			w.Errorf("a turn got %v, and %d senders have returned; want ErrBusy and none", err, len(sent))
		}
		d.gate <- func() {}
		w.wantNil(errors.Join(<-held, <-sent, caller.Drain(w.ctx())))
		log.want(w, 5000)
	})
}

func TestSend_belongsToItsNursery(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		run := func(handler func(context.Context, int) error, then func(*cluster.Nursery), want int) error {
			var log numberLog
			p := caller.Portal(w.spawn(host, "log", log.serve(handler)).ID())
			defer log.want(w, want)
			return caller.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				defer then(nursery)
				return sendNumbers(ctx, p, 300)
			})
		}
		w.wantNil(run(takeAMillisecond, func(*cluster.Nursery) {}, 300))

		causes := make(chan error, 1)
		w.wantNil(run(stopAt(7, causes), func(nursery *cluster.Nursery) {
			<-time.After(time.Second)
			nursery.Cancel(errors.New("enough"))
		}, 8))
		w.wantText(<-causes, "enough")

		w.wantText(run(func(_ context.Context, n int) error {
			return map[int]error{7: errors.New("unlucky")}[n]
		}, func(*cluster.Nursery) {}, 8), `send "number" to log@a`, "unlucky")
	})
}

func TestSend_canceledNurseryDoesNotWaitForOthersMessages(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		d := newDesk()
		p := caller.Portal(w.spawn(host, "desk", d.endpoints()...).ID())
		w.wantNil(turnHold.Send(w.ctx(), p, cluster.None{}))
		ctx, stop := context.WithTimeout(w.ctx(), time.Second)
		defer stop()
		w.wantText(caller.Nursery(ctx, func(ctx context.Context, _ *cluster.Nursery) error { return turnNote.Send(ctx, p, 1) }), "deadline")
		d.gate <- func() {}
		if notes, err := turnNote.Call(w.ctx(), p, 2); !slices.Equal(notes, []int{2}) {
			w.Errorf("got %v, %v; want only the call", notes, err)
		}
	})
}

func TestSend_reportsFailuresOutsideOfNurseries(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var log numberLog
		p := caller.Portal(w.spawn(host, "log", log.serve(func(_ context.Context, n int) error {
			if n == 3 {
				panic("three")
			}
			return map[int]error{7: cluster.ErrNotFound}[n%10]
		})).ID())
		w.wantNil(cluster.Func[int, int]("typo").Send(w.ctx(), p, 0))
		w.wantNil(caller.Supervise(w.ctx(), cluster.Supervision{}, func(ctx context.Context, _ *cluster.Nursery) error {
			return sendNumbers(ctx, p, 200)
		}))
		log.want(w, 200)
		err := caller.Drain(w.ctx())
		w.wantText(err, "22 messages failed", "typo", "three", "and 12 more")
		if _, ok := err.(*cluster.EndError); !ok { // A service takes anything else for an unfinished drain.
			w.Errorf("got a %T, want an EndError", err)
		}
	})
}

func TestSend_closeWaitsAndReportsTheRest(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var log numberLog
		p := caller.Portal(w.spawn(host, "log", log.serve(stopAt(7, make(chan error, 1)))).ID())
		w.wantNil(sendNumbers(w.ctx(), p, 10))
		w.forget(caller)
		w.wantText(caller.Close(), "messages failed", "has closed")
		log.want(w, 8)
		if err := sendNumber.Send(w.ctx(), p, 0); !errors.Is(err, cluster.ErrClosed) {
			w.Errorf("got %v, want ErrClosed", err)
		}
	})
}

func TestSend_outlastsItsEndpointButNotItsActor(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var log numberLog
		causes := make(chan error, 1)
		p := caller.Portal(w.spawn(host, "log", log.serve(stopAt(7, causes))).ID())
		relay := w.spawn(caller, "relay", new(numberLog).serve(func(ctx context.Context, n int) error { return sendNumbers(ctx, p, n) }))
		_, err := sendNumber.Call(w.ctx(), relay, 20)
		w.wantNil(err)
		<-time.After(time.Second)
		w.wantNil(relay.Cancel(w.ctx(), errors.New("enough")))
		w.wantText(<-causes, "enough")
		w.wantNil(caller.Drain(w.ctx()))
		log.want(w, 8)
	})
}

func TestSend_cancelOfAnEntityReachesEachMessage(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var log numberLog
		causes := make(chan error, 1)
		n := w.with(cluster.Config{Kinds: []cluster.Kind{{Name: "log", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return new(cluster.Mailbox).Serve(log.serve(stopAt(7, causes))), nil
		}}}})
		p := n.Entity("log", "x")
		_, err := sendNumber.Call(w.Context(), p, 0)
		for i := 1; i < 20 && err == nil; i++ {
			err = sendNumber.Send(w.ctx(), p, i)
		}
		synctest.Wait()
		w.wantNil(errors.Join(err, p.Cancel(w.ctx(), errors.New("enough"))))
		w.wantText(within(w, "the cancel", causes), "enough")
		w.wantText(n.Drain(w.ctx()), "a message failed", "enough")
		log.want(w, 20)
	})
}

func TestSend_fromTimersHooksAndToItself(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		var log numberLog
		w.spawn(w.node("a"), "log", log.serve(takeAMillisecond))
		serve := func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			var box cluster.Mailbox
			to, self := own.Node().Named("log"), own.Node().Entity("relay", "x")
			return box.Serve(new(numberLog).serve(func(ctx context.Context, n int) error {
				if n == 0 {
					return sendNumber.Send(ctx, self, 1)
				}
				box.After(ctx, time.Second, func(ctx context.Context) error {
					cluster.EndAfterTurn(ctx)
					return sendNumbers(ctx, to, 2000)
				})
				return nil
			})), cluster.OnEnd(ctx, func(ctx context.Context, _ error) error { return sendNumber.Send(ctx, to, 2000) })
		}
		n := w.with(cluster.Config{Kinds: []cluster.Kind{{Name: "relay", Serve: serve}}})
		w.wantNil(sendNumber.Send(w.ctx(), n.Entity("relay", "x"), 0))
		<-time.After(time.Minute)
		log.want(w, 2001)
	})
}

func TestSend_copiesValuesOfAnySize(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		const keep = cluster.Func[[]byte, int]("keep")
		var got, want [][]byte
		p := caller.Portal(w.spawn(host, "store", keep.Serve(func(_ context.Context, b []byte) (int, error) {
			got = append(got, b)
			return 0, nil
		})).ID())
		for _, size := range []int{0, 1, 0, 200, 3 << 20, 1, 60 << 10, 0, 5} {
			b := bytes.Repeat([]byte{'x'}, size)
			want = append(want, bytes.Clone(b))
			w.wantNil(keep.Send(w.ctx(), p, b))
			clear(b)
		}
		w.wantNil(caller.Drain(w.ctx()))
		if !slices.EqualFunc(got, want, bytes.Equal) {
			w.Error("the values have changed")
		}
	})
}

// Such endpoints refuse batches.
func TestSend_reachesEndpointsThatReadJSON(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		var got, want []string
		ids := map[string]bool{}
		p := caller.Portal(w.spawn(host, "pool", cluster.Func[payloads.JSON, int]("ping").Serve(func(ctx context.Context, text payloads.JSON) (int, error) {
			call, _ := cluster.Current(ctx)
			ids[call.Context.String()] = true
			got = append(got, string(text))
			return 0, nil
		})).ID())
		for i := range byte(20) {
			addr := netip.AddrFrom4([4]byte{192, 0, 2, i})
			want = append(want, `"`+addr.String()+`"`)
			if i < 10 {
				w.wantNil(cluster.Func[string, int]("ping").Send(w.ctx(), p, addr.String()))
			} else {
				w.wantNil(cluster.Func[netip.Addr, int]("ping").Send(w.ctx(), p, addr))
			}
		}
		w.wantNil(caller.Drain(w.ctx()))
		if !slices.Equal(got, want) || len(ids) != len(want) {
			w.Errorf("got %v with %d ids, want %v with one each", got, len(ids), want)
		}
	})
}

func TestSend_refusesBadInputAtOnce(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		p := w.with(cluster.Config{MaxMessage: 64 << 10}).Named("log")
		w.wantText(sendNumber.Send(w.ctx(), nil, 0), "the Portal is nil")
		if err := cluster.Func[any, int]("f").Send(w.ctx(), p, func() {}); !errors.As(err, new(*cluster.BadMessage)) {
			w.Errorf("got %v, want a BadMessage", err)
		}
		if err := cluster.Func[[]byte, int]("f").Send(w.ctx(), p, make([]byte, 65<<10)); !errors.As(err, new(*cluster.TooLarge)) {
			w.Errorf("got %v, want a TooLarge", err)
		}
	})
}
