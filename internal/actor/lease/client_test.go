package lease_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/transport"
)

// A world is a bus with voters and clients.
type world struct {
	t      *testing.T
	fabric *transport.Memory
	voters int
}

func inWorld(t *testing.T, voters int, f func(w *world, servers []*lease.Server)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t, transport.NewMemory(), voters}
		var servers []*lease.Server
		for i := range voters {
			servers = append(servers, w.voter(i, true))
		}
		f(w, servers)
	})
}

func (w *world) bus() transport.Bus {
	bus := w.fabric.Attach()
	w.t.Cleanup(func() { _ = bus.Close() })
	return bus
}

func (w *world) voter(i int, fresh bool) *lease.Server {
	s, err := lease.Serve(lease.ServerConfig{Bus: w.bus(), Realm: "r", Name: fmt.Sprint(i), Fresh: fresh, Voters: w.voters})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(s.Close)
	return s
}

func (w *world) client(name string) *lease.Client {
	c := lease.NewClient(lease.ClientConfig{Bus: w.bus(), Realm: "r", Node: identity.NodeID{Name: name, UUID: identity.New()}, Margin: lease.MaxMargin})
	w.t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

// take waits for a name that must not be lost.
func (w *world) take(c *lease.Client, name string) *lease.Hold {
	h, err := c.Take(w.t.Context(), name, func(why error) { w.t.Error(why) }, func(*lease.RefusalError) error { return nil })
	if err != nil {
		w.t.Error(err)
	}
	return h
}

func pass(d time.Duration) { <-time.After(d) }

func TestRelease_handsTheNameOverAtOnce(t *testing.T) {
	inWorld(t, 3, func(w *world, servers []*lease.Server) {
		first, b := w.take(w.client("a"), "x"), w.client("b")
		if _, err := b.Try(w.t.Context(), "x", nil); !errors.Is(err, fault.ErrBusy) || !strings.Contains(err.Error(), "node a holds it") {
			w.t.Errorf("Try() = %v", err)
		}
		next := make(chan *lease.Hold)
		go func() { next <- w.take(b, "x") }()
		pass(time.Minute)
		released := time.Now()
		first.Release("a test")
		if second := <-next; time.Since(released) > 50*time.Millisecond || second.Fence() <= first.Fence() || first.IsValid() || !second.IsValid() {
			w.t.Errorf("after %v, fences %d and %d", time.Since(released), first.Fence(), second.Fence())
		}
		pass(2 * time.Second)
		list, _ := servers[0].Leases("x", 0)
		if r := list[0]; r.Holder.Name != "b" || r.Last.Holder.Name != "a" || r.Last.Why != "a test" {
			w.t.Errorf("the voter knows %+v", r)
		}
	})
}

func TestHold_endsWithoutAMajority(t *testing.T) {
	inWorld(t, 3, func(w *world, servers []*lease.Server) {
		lost := make(chan error, 1)
		h, err := w.client("a").Try(w.t.Context(), "x", func(why error) { lost <- why })
		if err != nil {
			w.t.Fatal(err)
		}
		servers[0].Close()
		pass(time.Minute)
		if !h.IsValid() {
			w.t.Error("two of three are not enough")
		}
		servers[1].Close()
		since := time.Now()
		why := <-lost
		if time.Since(since) > lease.Default || h.IsValid() {
			w.t.Errorf("after %v: %v", time.Since(since), why)
		}
	})
}

func TestHold_survivesRestartsOfVoters(t *testing.T) {
	for _, voters := range []int{1, 3} {
		inWorld(t, voters, func(w *world, servers []*lease.Server) {
			h := w.take(w.client("a"), "x")
			for i, s := range servers {
				s.Close()
				pass(5 * time.Second)
				w.voter(i, false)
				pass(2 * time.Second)
			}
			_, err := w.client("b").Try(w.t.Context(), "y", nil)
			if r, ok := errors.AsType[*lease.RefusalError](err); !ok || r.Reason != lease.Starting {
				w.t.Errorf("a new name: %v", err)
			}
			pass(time.Minute)
			if !h.IsValid() {
				w.t.Error("the term is over")
			}
		})
	}
}

func TestTry_saysWhatIsMissing(t *testing.T) {
	inWorld(t, 0, func(w *world, _ []*lease.Server) {
		c := w.client("a")
		if _, err := c.Try(w.t.Context(), "x", nil); !errors.Is(err, fault.ErrUnreachable) || !strings.Contains(err.Error(), "grants names") {
			w.t.Errorf("without voters: %v", err)
		}
		w.voters = 3
		w.voter(0, true)
		if _, err := c.Try(w.t.Context(), "x", nil); !strings.Contains(fmt.Sprint(err), "no majority") {
			w.t.Errorf("with one of three: %v", err)
		}
	})
}

func TestRule2_renewalCostsTheSameForAnyNumberOfNames(t *testing.T) {
	traffic := func(names int) (bytes int64) {
		inWorld(t, 3, func(w *world, _ []*lease.Server) {
			c := w.client("a")
			var wg sync.WaitGroup
			for i := range names {
				wg.Go(func() { w.take(c, fmt.Sprint("room/", i)) })
			}
			wg.Wait()
			pass(time.Minute + time.Second/2)
			var n atomic.Int64
			_, _ = w.bus().Subscribe(">", "", func(_, _ string, data []byte) { n.Add(int64(len(data))) })
			pass(20 * time.Second)
			bytes = n.Load()
		})
		return bytes
	}
	if few, many := traffic(100), traffic(5000); many > few+few/10 || few == 0 {
		t.Errorf("100 names cost %d bytes, 5000 cost %d", few, many)
	}
}

// gossip is what a test shows a voter.
type gossip struct{ atomic.Pointer[lease.Others] }

func (g *gossip) show(alive ...string) { g.Store(&lease.Others{Alive: alive}) }

func (w *world) member(name string, voters int, alive ...string) (*lease.Server, *gossip) {
	g := new(gossip)
	g.show(alive...)
	s, err := lease.Serve(lease.ServerConfig{Bus: w.bus(), Realm: "r", Name: name, Voters: voters, Others: func() lease.Others { return *g.Load() }})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(s.Close)
	return s, g
}

func TestVoter_withAProblemRenewsButGrantsNothing(t *testing.T) {
	t.Parallel()
	for other, problem := range map[string]string{"a": "--name", "b": "--voters"} {
		inWorld(t, 0, func(w *world, _ []*lease.Server) {
			_, g := w.member("a", map[string]int{"a": 1}[other])
			c := w.client("a")
			h := w.take(c, "x")
			g.show(other)
			if other != "a" {
				w.member(other, 0, "a")
			}
			pass(time.Minute)
			if _, err := c.Try(w.t.Context(), "y", nil); !h.IsValid() || !strings.Contains(fmt.Sprint(err), problem) {
				w.t.Errorf("beside %s, the old name is valid: %v; a new name: %v", other, h.IsValid(), err)
			}
			g.show()
			if other == "a" {
				w.take(c, "y")
			}
		})
	}
}

func TestCheck_saysWhoDoesNotVote(t *testing.T) {
	t.Parallel()
	inWorld(t, 0, func(w *world, _ []*lease.Server) {
		a, g := w.member("a", 3)
		expect := func(after time.Duration, want string) {
			w.t.Helper()
			pass(after)
			if err := a.Check(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				w.t.Errorf("Check() = %v, want %q", err, want)
			}
		}
		expect(5*time.Second, "")
		expect(10*time.Second, "has met only 1")
		g.show("b", "c")
		_, ofB := w.member("b", 3, "a", "c")
		expect(5*time.Second, "") // b waits after its start.
		expect(10*time.Second, "registrar c does not vote")
		for voters, want := range map[int]string{0: "registrar c does not know how many", 5: "c counts 5 voters, and a counts 3"} {
			c, _ := w.member("c", voters, "a", "b")
			expect(5*time.Second, want)
			c.Close()
		}
		w.member("c", 3, "a", "b")
		expect(5*time.Second, "")
		g.show("b")
		expect(time.Second, "2 of 3 voters are alive, and names need 2; start c again")
		g.show("b", "c", "d")
		ofB.show("a", "c", "d")
		w.member("d", 3, "a", "b")
		expect(time.Second, "4 registrars run (a, b, c, d), but a has --voters 3")
		g.show("b", "d")
		ofB.show("a", "d")
		expect(time.Second, "c still counts as a voter")
		expect(time.Minute, "")
	})
}

// A narrowBus is connected to a NATS server with the least max_payload.
type narrowBus struct{ transport.Bus }

func (narrowBus) MaxPayload() int { return 64_000 }

func (b narrowBus) Publish(subject, reply string, data []byte) error {
	if len(data) > b.MaxPayload() {
		return &fault.TooLarge{Size: len(data), Limit: b.MaxPayload()}
	}
	return b.Bus.Publish(subject, reply, data)
}

func TestClient_takesManyLongNamesOnANarrowBus(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, func(w *world, _ []*lease.Server) {
		c := lease.NewClient(lease.ClientConfig{Bus: narrowBus{w.bus()}, Realm: "r", Node: identity.NodeID{Name: "n", UUID: identity.New()}})
		defer c.Close(context.Background())
		ctx, stop := context.WithTimeout(w.t.Context(), lease.Default)
		defer stop()
		var wg sync.WaitGroup
		var failed atomic.Int32
		for i := range 600 {
			wg.Go(func() {
				if _, err := c.Try(ctx, fmt.Sprintf("%0250d", i), func(error) {}); err != nil {
					failed.Add(1)
				}
			})
		}
		wg.Wait()
		if n := failed.Load(); n > 0 {
			w.t.Errorf("%d claims have failed", n)
		}
	})
}

func TestTry_refusesASecondTermOnTheSameNode(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, func(w *world, _ []*lease.Server) {
		c := w.client("a")
		first := w.take(c, "x")
		_, err := c.Try(w.t.Context(), "x", nil)
		if r, ok := errors.AsType[*lease.RefusalError](err); !ok || r.Reason != lease.Held || r.Holder.Name != "a" || !first.IsValid() {
			w.t.Errorf("the second claim ends with %v, and the first term is valid: %v", err, first.IsValid())
		}
	})
}

func TestRelease_ofAnEarlierTermLeavesTheNextOneAlone(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, func(w *world, _ []*lease.Server) {
		c := w.client("a")
		first := w.take(c, "x")
		first.Release("done")
		second := w.take(c, "x")
		first.Release("done again")
		pass(2 * lease.Default)
		if !second.IsValid() {
			w.t.Error("the second term is over")
		}
		if _, err := w.client("b").Try(w.t.Context(), "x", nil); !errors.Is(err, fault.ErrBusy) {
			w.t.Errorf("the claim of another node ends with %v", err)
		}
	})
}

// A listeningBus counts its open subscriptions.
type listeningBus struct {
	transport.Bus
	open atomic.Int32
}

func (b *listeningBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (func(), error) {
	b.open.Add(1)
	stop, err := b.Bus.Subscribe(subject, queue, handle)
	return func() { b.open.Add(-1); stop() }, err
}

func TestClient_listensOnceForAllNamesUntilItCloses(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, func(w *world, _ []*lease.Server) {
		bus := &listeningBus{Bus: w.bus()}
		c := lease.NewClient(lease.ClientConfig{Bus: bus, Realm: "r", Node: identity.NodeID{Name: "a", UUID: identity.New()}})
		w.take(c, "x")
		w.take(c, "y")
		before := bus.open.Load()
		c.Close(w.t.Context())
		if after := bus.open.Load(); before != 1 || after != 0 {
			w.t.Errorf("it has %d subscriptions, and %d after Close", before, after)
		}
	})
}
