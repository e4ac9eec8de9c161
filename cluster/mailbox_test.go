package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
)

const (
	turnNote = cluster.Func[int, []int]("note")             // Appends its argument, and returns all so far.
	turnHold = cluster.Func[cluster.None, int]("hold")      // Keeps the turn until the test sends on gate.
	turnPass = cluster.Func[[]*cluster.Portal, int]("pass") // Calls the first portal with the others.
)

// A desk is an actor with a mailbox.
type desk struct {
	cluster.Mailbox
	notes []int
	gate  chan func() // The endpoint turnHold calls what it receives, and returns.
}

func newDesk() *desk { return &desk{gate: make(chan func())} }

func (d *desk) endpoints() []cluster.Endpoint {
	return d.Serve(
		turnNote.Serve(func(_ context.Context, n int) ([]int, error) {
			notes := d.notes
			runtime.Gosched() // Another turn would lose a note here.
			d.notes = append(notes, n)
			return d.notes, nil
		}).Inline(),
		turnHold.Serve(func(ctx context.Context, _ cluster.None) (int, error) {
			select {
			case f := <-d.gate:
				f()
			case <-ctx.Done():
			}
			return 0, nil
		}),
		turnPass.Serve(passOn))
}

func passOn(ctx context.Context, to []*cluster.Portal) (int, error) {
	if len(to) == 0 {
		return 0, nil
	}
	return turnPass.Call(ctx, to[0], to[1:])
}

// inBackground runs f on a goroutine, and returns when all goroutines of the bubble are blocked.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

func holdTurn(ctx context.Context, p *cluster.Portal) <-chan error {
	return inBackground(func() error { _, err := turnHold.Call(ctx, p, cluster.None{}); return err })
}

func queueNote(ctx context.Context, p *cluster.Portal, n int) <-chan error {
	return inBackground(func() error { _, err := turnNote.Call(ctx, p, n); return err })
}

// withCallers runs test in virtual time, with a caller on the node host and with one on another node.
func withCallers(t *testing.T, test func(w *world, host, caller *cluster.Node)) {
	t.Helper()
	t.Run("local", func(t *testing.T) { inBubble(t, func(w *world) { n := w.node("a"); test(w, n, n) }) })
	t.Run("remote", func(t *testing.T) { inBubble(t, func(w *world) { test(w, w.node("a"), w.node("b")) }) })
}

func (w *world) wantText(err error, parts ...string) {
	w.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			w.Errorf("got %v, want an error with %s", err, part)
		}
	}
}

func TestMailbox_runsOneAtATime(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		d := newDesk()
		portals := []*cluster.Portal{w.spawn(w.node("a"), "desk", d.endpoints()...), w.find(w.node("b"), "desk")}
		var wg sync.WaitGroup
		ctx := w.ctx()
		for i := range 300 {
			wg.Go(func() {
				var err error
				if i%3 == 2 {
					err = d.Do(ctx, func(context.Context) error { d.notes = append(d.notes, i); return nil })
				} else {
					_, err = turnNote.Call(ctx, portals[i%3], i)
				}
				if err != nil {
					w.Error(err)
				}
			})
		}
		w.await("the calls", &wg)
		if notes, err := turnNote.Call(ctx, portals[0], 0); len(notes) != 301 {
			w.Errorf("%d notes, %v; want 301", len(notes), err)
		}
	})
}

// The calls reach the node in one burst, so their goroutines begin in any order.
func TestMailbox_keepsTheOrderOfOneCaller(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		d, host := newDesk(), c.Node("a")
		w.spawn(host, "desk", d.endpoints()...)
		p := w.find(c.Node("b"), "desk")
		c.Stall(host)
		var want []int
		var results []<-chan error
		for i := range 200 {
			want, results = append(want, i), append(results, queueNote(w.ctx(), p, i))
		}
		c.Release(host)
		for _, result := range results {
			if err := <-result; err != nil {
				w.Fatal(err)
			}
		}
		if notes, err := turnNote.Call(w.ctx(), p, 200); !slices.Equal(notes, append(want, 200)) {
			w.Errorf("the order is %v, %v", notes, err)
		}
	})
}

func TestMailbox_waitingEnds(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		d := newDesk()
		d.Size, d.Timeout = 2, time.Second
		w.spawn(host, "desk", d.endpoints()...)
		p := w.find(caller, "desk")
		held := holdTurn(w.ctx(), p)
		holder := `"hold" of desk@a has the turn, called by ` + caller.ID().Name

		ctx, cancel := context.WithCancel(w.ctx())
		canceled, late := queueNote(ctx, p, 1), queueNote(w.ctx(), p, 2)
		err := <-queueNote(w.ctx(), p, 3)
		w.wantText(err, "full", holder)
		if !p.Refused(err, cluster.ErrBusy) {
			w.Errorf("a call to a full mailbox is not refused: %v", err)
		}
		cancel()
		if err := <-canceled; !errors.Is(err, context.Canceled) {
			w.Errorf("the canceled call: %v", err)
		}
		<-time.After(600 * time.Millisecond)
		inTime := queueNote(w.ctx(), p, 4) // It takes the place of the canceled call.
		err = <-late
		w.wantText(err, "within 1s", holder)
		if !p.Refused(err, cluster.ErrBusy) {
			w.Errorf("a call that got no turn is not refused: %v", err)
		}
		d.gate <- func() {}
		if err := errors.Join(<-held, <-inTime); err != nil || !slices.Equal(d.notes, []int{4}) {
			w.Errorf("notes %v, %v; want only 4", d.notes, err)
		}
	})
}

func TestMailbox_failedDoIsNoRefusalOfItsEndpoint(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		d := newDesk()
		nothing := func(context.Context) error { return nil }
		w.spawn(host, "desk", append(d.endpoints(), double.Serve(func(ctx context.Context, nested int) (int, error) {
			if nested == 1 {
				return 0, d.Do(ctx, func(ctx context.Context) error { return d.Do(ctx, nothing) })
			}
			return 0, d.Do(ctx, nothing)
		}))...)
		p := w.find(caller, "desk")
		if _, err := double.Call(w.ctx(), p, 1); !errors.Is(err, cluster.ErrMisuse) || p.Refused(err, cluster.ErrMisuse) {
			w.Errorf("a nested Do: %v", err)
		}
		held := holdTurn(w.ctx(), p)
		if _, err := double.Call(w.ctx(), p, 0); !errors.Is(err, cluster.ErrBusy) || p.Refused(err, cluster.ErrBusy) {
			w.Errorf("a Do without a turn: %v", err)
		}
		d.gate <- func() {}
		<-held
	})
}

func TestMailbox_namesACycleAtOnce(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		waitLong := func() []cluster.Endpoint { d := newDesk(); d.Timeout = time.Hour; return d.endpoints() }
		x, y := w.spawn(a, "x", waitLong()...), w.spawn(b, "y", waitLong()...)
		near, far := w.spawn(a, "near", turnPass.Serve(passOn)), w.spawn(b, "far", turnPass.Serve(passOn))
		for _, route := range [][]*cluster.Portal{{x}, {near, x}, {y, x}, {far, near, y, far, x}} {
			want := `itself: "pass" of x@a`
			for _, p := range route {
				want += ` -> "pass" of ` + p.String()
			}
			for _, start := range []*cluster.Portal{x, b.Portal(x.ID())} {
				_, err := turnPass.Call(w.ctx(), start, route)
				w.wantText(err, want)
				if !errors.Is(err, cluster.ErrMisuse) || start.Refused(err, cluster.ErrMisuse) {
					w.Errorf("%v must be a misuse, and no refusal of the outer call", err)
				}
			}
		}
		if _, err := turnPass.Call(w.ctx(), x, []*cluster.Portal{near, y, near, far}); err != nil {
			w.Errorf("a route without a cycle: %v", err)
		}
		self := w.spawn(a, "self", new(cluster.Mailbox).Serve(turnPass.Serve(func(ctx context.Context, to []*cluster.Portal) (int, error) {
			if _, err := passOn(ctx, to); !to[0].Refused(err, cluster.ErrMisuse) {
				w.Errorf("the call that closes a cycle is not refused: %v", err)
			}
			return 0, nil
		}))...)
		if _, err := turnPass.Call(w.ctx(), self, []*cluster.Portal{self}); err != nil {
			w.Error(err)
		}
	})
}

func TestMailbox_crossingTransfersKeepTheSum(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		a, b := c.Node("a"), c.Node("b")
		open := func(n *cluster.Node) *cluster.Portal {
			endpoints, _ := Account.Serve(w.ctx(), nil)
			return w.spawn(n, "account", endpoints...)
		}
		ann, bob := open(a), open(b)
		c.Stall(a) // Both transfers begin before either deposit arrives.
		c.Stall(b)
		transfer := func(from, to *cluster.Portal, amount int) <-chan error {
			return inBackground(func() error {
				_, err := Transfer.Call(w.Context(), from, Payment{ID: fmt.Sprint(amount), Amount: amount, To: to})
				return err
			})
		}
		there, back := transfer(ann, bob, 10), transfer(bob, ann, 30)
		c.Release(a)
		c.Release(b)
		errThere, errBack := <-there, <-back
		w.wantText(errors.Join(errThere, errBack), "no turn within 10s", `"transfer" of account@`)
		if ann.Refused(errThere, cluster.ErrBusy) || bob.Refused(errBack, cluster.ErrBusy) {
			w.Error("a transfer that has run counts as refused")
		}
		want := 100
		if errThere == nil {
			want -= 10
		}
		if errBack == nil {
			want += 30
		}
		annHas, _ := Deposit.Call(w.ctx(), ann, Payment{})
		bobHas, _ := Deposit.Call(w.ctx(), bob, Payment{})
		if annHas != want || bobHas != 200-want {
			w.Errorf("the balances are %d and %d, want %d and %d", annHas, bobHas, want, 200-want)
		}
	})
}

func TestMailbox_panicRestartsTheActor(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"kind", "spawn", "goexit", "timer"} {
		t.Run(how, func(t *testing.T) {
			withCallers(t, func(w *world, host, caller *cluster.Node) {
				gate := make(chan func())
				kind := cluster.Kind{Name: "desk", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
					d := &desk{gate: gate}
					if how == "timer" {
						own.Go(func(ctx context.Context) error {
							return d.Every(ctx, time.Second, func(context.Context) error { (<-gate)(); return nil })
						})
					}
					return d.endpoints(), nil
				}}
				err := host.Supervise(w.ctx(), cluster.Supervision{}, func(ctx context.Context, nursery *cluster.Nursery) (err error) {
					defer nursery.Cancel(nil)
					if how == "spawn" {
						_, err = nursery.Spawn(ctx, "desk", (&desk{gate: gate}).endpoints()...)
					} else {
						_, err = nursery.Start(ctx, "desk", kind, cluster.Place{})
					}
					if err != nil {
						return err
					}
					p := w.find(caller, "desk")
					var held <-chan error
					if how == "timer" {
						<-time.After(1100 * time.Millisecond)
					} else {
						held = holdTurn(ctx, p)
					}
					queued := queueNote(ctx, p, 1)
					gate <- func() {
						if how == "goexit" {
							runtime.Goexit()
						}
						panic("torn")
					}
					text := map[bool]string{false: "torn", true: "Goexit"}[how == "goexit"]
					if held != nil {
						w.wantText(<-held, text)
					}
					if err := <-queued; !p.Refused(err, cluster.ErrNotFound) {
						w.Errorf("the queued call is not refused: %v", err)
					}
					w.wantText(p.Wait(ctx), "canceled by desk@a", text)
					<-time.After(200 * time.Millisecond)
					if notes, err := turnNote.Call(ctx, w.find(caller, "desk"), 2); !slices.Equal(notes, []int{2}) {
						w.Errorf("the restarted actor has %v, %v", notes, err)
					}
					return nil
				})
				if err != nil {
					w.Error(err)
				}
			})
		})
	}
}

func TestMailbox_cancelOfTheActorRefusesWaitingCalls(t *testing.T) {
	t.Parallel()
	withCallers(t, func(w *world, host, caller *cluster.Node) {
		d := newDesk()
		w.spawn(host, "desk", d.endpoints()...)
		p := w.find(caller, "desk")
		held, queued := holdTurn(w.ctx(), p), queueNote(w.ctx(), p, 1)
		if err := p.Cancel(w.ctx(), errors.New("enough")); err != nil {
			w.Fatal(err)
		}
		w.wantText(<-held, "enough")
		if err := <-queued; !p.Refused(err, cluster.ErrNotFound) || len(d.notes) > 0 {
			w.Errorf("the waiting call: %v, notes %v", err, d.notes)
		}
	})
}

func TestMailbox_timer(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		d := newDesk()
		p := w.spawn(w.node("a"), "desk", d.endpoints()...)
		held := holdTurn(w.ctx(), p)
		ticks := make(chan time.Time, 3)
		enough := errors.New("enough")
		timer := inBackground(func() error {
			return d.Every(w.Context(), time.Second, func(context.Context) error {
				ticks <- time.Now()
				if len(ticks) == cap(ticks) {
					return enough
				}
				return nil
			})
		})
		<-time.After(25500 * time.Millisecond) // Some ticks wait for longer than Timeout.
		if len(ticks) > 0 {
			w.Error("a tick ran during another turn")
		}
		d.gate <- func() {}
		if err := errors.Join(<-held, <-timer); !errors.Is(err, enough) {
			w.Fatal(err)
		}
		first := <-ticks
		<-ticks
		if third := <-ticks; !third.After(first) {
			w.Error("the ticks have piled up")
		}
	})
}

func TestMailbox_misuse(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		nothing := func(context.Context) error { return nil }
		_, spawn := w.node("a").Spawn(w.ctx(), "desk", (&cluster.Mailbox{Size: -1}).Serve(serveDouble())...)
		for _, err := range []error{spawn, (&cluster.Mailbox{Timeout: -1}).Do(w.ctx(), nothing), new(cluster.Mailbox).Every(w.ctx(), 0, nothing)} {
			if !errors.Is(err, cluster.ErrMisuse) {
				w.Errorf("got %v, want a misuse", err)
			}
		}
		var m cluster.Mailbox
		if err := m.Do(w.ctx(), func(context.Context) error { panic("torn") }); !errors.As(err, new(*fault.Panic)) {
			w.Errorf("a Do that panics: %v", err)
		}
		w.wantText(m.Do(w.ctx(), nothing), "closed after a panic: torn")
	})
}

// Streams do not keep the turn, and a subscriber that reads nothing holds up no other.
func TestMailbox_feedWithManySubscribers(t *testing.T) {
	inBubble(t, func(w *world) {
		w.spawn(w.node("a"), "feed", newFeed()...)
		b := w.node("b")
		feed := w.find(b, "feed")
		const subscribers, messages = 200, 20
		var heard [subscribers][]string
		var want []string
		err := b.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			defer nursery.Cancel(nil)
			stuck := make(chan bool)
			defer close(stuck)
			err := subscribeTo(ctx, nursery, feed.WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks}), func(string) { <-stuck })
			for i := range heard {
				err = errors.Join(err, subscribeTo(ctx, nursery, feed, func(news string) { heard[i] = append(heard[i], news) }))
			}
			for i := range messages {
				want = append(want, fmt.Sprint(i))
				_, failure := Publish.Call(ctx, feed, want[i])
				err = errors.Join(err, failure)
			}
			<-time.After(time.Second)
			return err
		})
		if err != nil {
			w.Fatal(err)
		}
		for i := range heard {
			if !slices.Equal(heard[i], want) {
				w.Fatalf("subscriber %d has heard %v", i, heard[i])
			}
		}
		if left, err := Publish.Call(w.ctx(), feed, "anyone?"); left != 0 || err != nil {
			w.Errorf("%d subscribers are left, %v", left, err)
		}
	})
}

func TestFirstResult_frozenLoserDoesNotDelayTheWinner(t *testing.T) {
	t.Parallel()
	clusterTest(t, func(w *world, c *testCluster) {
		buyer, frozen := c.Node("buyer"), c.Node("frozen")
		var shops []*cluster.Portal
		for price, n := range []*cluster.Node{frozen, c.Node("awake")} {
			shop := w.spawn(n, "shop", Quote.Serve(func(context.Context, string) (int, error) { <-time.After(time.Second); return price, nil }))
			shops = append(shops, buyer.Portal(shop.ID()))
		}
		c.Partition(frozen)
		err := buyer.Nursery(w.ctx(), func(ctx context.Context, background *cluster.Nursery) error {
			began := time.Now()
			price, err := firstQuote(ctx, background, shops, "tea")
			if took := time.Since(began); price != 1 || took > 1100*time.Millisecond { // The time is virtual.
				w.Errorf("price %d after %v, want 1 after 1s", price, took)
			}
			return err
		})
		c.Heal()
		if err != nil {
			w.Error(err)
		}
	})
}

// BenchmarkMailbox alternates between plain calls and calls that take turns, and reports the median ratio of their
// times. A busy machine slows down both alike.
func BenchmarkMailbox(b *testing.B) {
	url := startNATS(b)
	for _, where := range []struct{ name, url string }{{"local", ""}, {"remote", url}} {
		for _, callers := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s-by-%d", where.name, callers), func(b *testing.B) { benchMailbox(b, where.url, callers) })
		}
	}
}

func benchMailbox(b *testing.B, url string, callers int) {
	start := func() *cluster.Node {
		n, err := cluster.Start(b.Context(), cluster.Config{Join: url})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = n.Close() })
		return n
	}
	server := start()
	client := server
	if url != "" {
		client = start()
	}
	echo := benchEcho.Serve(func(_ context.Context, v []byte) ([]byte, error) { return v, nil })
	batch := func(endpoints ...cluster.Endpoint) func() float64 {
		p, err := server.Spawn(b.Context(), "bench", endpoints...)
		if err != nil {
			b.Fatal(err)
		}
		p = client.Portal(p.ID())
		return func() float64 {
			began := time.Now()
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for range 320 / callers {
						if _, err := benchEcho.Call(b.Context(), p, value); err != nil {
							b.Error(err)
						}
					}
				})
			}
			wg.Wait()
			return float64(time.Since(began))
		}
	}
	plain, turns := batch(echo), batch(new(cluster.Mailbox).Serve(echo)...)
	var ratios []float64
	for b.Loop() {
		ratios = append(ratios, turns()/plain())
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "ratio")
	b.ReportMetric(0, "ns/op")
}
