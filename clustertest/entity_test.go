package clustertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	workproto "github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	visit   = cluster.Func[time.Duration, visited]("visit") // Takes that long.
	mishap  = cluster.Func[string, cluster.None]("mishap")
	forward = cluster.Func[*cluster.Portal, visited]("forward")
	linger  = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("linger")
)

// visited is what a room knows of itself.
type visited struct {
	Key    []byte
	Arg    string
	Node   string
	Fence  uint64
	Visits int64
}

// rooms is a cluster whose nodes run the kind "room". The test fails if two rooms of one key overlap.
type rooms struct {
	*testing.T
	*clustertest.Cluster
	kind   cluster.Kind
	starts atomic.Int64
	runs   atomic.Int64 // Of endpoints.

	mu    sync.Mutex
	open  map[string]bool
	ended map[string]error
}

func inRooms(t *testing.T, f func(r *rooms)) {
	t.Helper()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		r := &rooms{T: t, Cluster: c, open: make(map[string]bool), ended: make(map[string]error)}
		r.kind = cluster.Kind{Name: "room", Idle: time.Minute, Allow: func(identity.ActorID) bool { return true }, Serve: r.serve}
		f(r)
	})
}

func (r *rooms) host(name string) *cluster.Node {
	return r.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{r.kind}})
}

func (r *rooms) serve(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	r.starts.Add(1)
	arg, err := cluster.Arg[string](ctx)
	switch {
	case err != nil:
		return nil, err
	case arg == "fail":
		return nil, fmt.Errorf("no store: %w", cluster.ErrDraining)
	case arg == "panic":
		panic("no store")
	case arg == "slow":
		pass(time.Second)
	}
	key := cluster.Key(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[key] {
		r.Errorf("room %q runs twice", key)
	}
	r.open[key] = true
	own.Go(func(ctx context.Context) error {
		<-ctx.Done()
		pass(10 * time.Millisecond) // It saves its state.
		r.mu.Lock()
		defer r.mu.Unlock()
		r.open[key], r.ended[key] = false, context.Cause(ctx)
		return nil
	})
	var visits atomic.Int64
	return []cluster.Endpoint{
		visit.Serve(func(ctx context.Context, d time.Duration) (visited, error) {
			r.runs.Add(1)
			select {
			case <-time.After(d):
			case <-ctx.Done():
				return visited{}, ctx.Err()
			}
			fence, _ := cluster.Fence(ctx)
			return visited{[]byte(cluster.Key(ctx)), arg, own.Node().ID().Name, fence, visits.Add(1)}, nil
		}),
		mishap.Serve(func(ctx context.Context, what string) (none cluster.None, err error) {
			r.runs.Add(1)
			if what == "panic" {
				panic("half done")
			}
			_, err = own.Node().Find(ctx, what)
			return none, err
		}),
		forward.Serve(func(ctx context.Context, p *cluster.Portal) (visited, error) { return visit.Call(ctx, p, 0) }),
		linger.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], none cluster.None) (cluster.None, error) {
			err := c.Started(ctx, none)
			for _, err = range c.All(ctx) {
			}
			return none, err
		}),
	}, nil
}

func (r *rooms) visit(p *cluster.Portal) visited {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	v, err := visit.Call(ctx, p, 0)
	if err != nil {
		r.Errorf("visit %v: %v", p, err)
	}
	return v
}

// wantEnd checks that the room has ended because of a cancel by that canceller, for that reason.
func (r *rooms) wantEnd(key, canceller, reason string) {
	r.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	c, ok := errors.AsType[*cluster.Canceled](r.ended[key])
	if !ok || c.Canceller.Name != canceller || !strings.Contains(c.Reason(), reason) {
		r.Errorf("room %q has ended with %v, want a cancel by %s: %s", key, r.ended[key], canceller, reason)
	}
}

func TestEntity_startsOnceForEachKey(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		nodes := []*cluster.Node{r.host("a"), r.host("b"), r.host("c"), r.Node("caller")}
		long := strings.Repeat("x", 100_000)
		keys := []string{"", "a/../b", "👩‍👩‍👧", "می\u200cخواهم", "x", "x ", "x%20", "x+", "a:b", "\xff\x00", "\xfe\x00", long + "1", long + "2"}
		for i := range 60 {
			keys = append(keys, strconv.Itoa(i))
		}
		var wg sync.WaitGroup
		for _, key := range keys {
			for _, n := range nodes {
				wg.Go(func() { r.visit(n.Entity("room", key)) })
			}
		}
		wg.Wait()
		used := make(map[string]bool)
		for _, key := range keys {
			v := r.visit(nodes[3].Entity("room", key))
			used[v.Node] = true
			if string(v.Key) != key || v.Visits != 5 || v.Fence == 0 {
				r.Errorf("room %.20q: got the key %.20q, %d visits and the fence %d", key, v.Key, v.Visits, v.Fence)
			}
		}
		if got := r.starts.Load(); got != int64(len(keys)) || len(used) != 3 {
			r.Errorf("%d keys had %d starts on %v", len(keys), got, used)
		}
	})
}

func TestEntity_staysAtFirstWhenNodesJoin(t *testing.T) {
	t.Parallel()
	for name, isAllowed := range map[string]bool{"hosts": true, "without Allow": false} {
		t.Run(name, func(t *testing.T) {
			inRooms(t, func(r *rooms) {
				if !isAllowed {
					r.kind.Allow = nil
				}
				for i, name := range []string{"a", "b", "c"} {
					n := r.host(name)
					for key := range 20 {
						r.visit(n.Entity("room", strconv.Itoa(key)))
						if v := r.visit(n.Entity("room", strconv.Itoa(key))); v.Node != "a" || v.Visits != int64(2*i+2) {
							r.Errorf("%s got %+v", name, v)
						}
					}
				}
			})
		})
	}
}

func TestEntity_movesOnlyIfItsKindAsks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ onFirst, onJoined, wantMoves bool }{
		"by default":                          {},
		"with Rebalance":                      {onFirst: true, onJoined: true, wantMoves: true},
		"with Rebalance only on the new node": {onJoined: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inRooms(t, func(r *rooms) {
				const keys = 30
				r.kind.Idle = time.Hour
				r.kind.Rebalance = c.onFirst
				first := r.host("first")
				for key := range keys {
					r.visit(first.Entity("room", strconv.Itoa(key)))
				}
				r.kind.Rebalance = c.onJoined
				joined := r.host("joined")
				pass(time.Minute)
				lost := 0
				for key := range keys {
					if r.visit(joined.Entity("room", strconv.Itoa(key))).Visits != 2 {
						lost++
					}
				}
				if (lost > 0) != c.wantMoves {
					r.Errorf("%d of %d entities have lost their state; want moves: %v", lost, keys, c.wantMoves)
				}
			})
		})
	}
}

func TestEntity_staysOnACordonedNodeButDoesNotStartThere(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.Idle = time.Hour
		host, caller := r.host("a"), r.Node("caller")
		r.visit(caller.Entity("room", "old"))
		host.Internal(door.Key{}).SetCordoned(true)
		if got := r.visit(caller.Entity("room", "old")).Visits; got != 2 {
			r.Errorf("the entity counts %d visits", got)
		}
		hasWaited := false
		ctx := workproto.OnWaiting(context.Background(), func(workproto.Waiting) {
			hasWaited = true
			host.Internal(door.Key{}).SetCordoned(false)
		})
		if err := caller.Spread(ctx, "entity:room:new", func(*cluster.Portal) error { return nil }); err != nil || !hasWaited {
			r.Errorf("a new entity starts with %v; it has waited: %t", err, hasWaited)
		}
	})
}

func TestEntity_endsWhenIdle(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.host("a")
		p := r.Node("caller").Entity("room", "k")
		first := r.visit(p)
		pass(50 * time.Second)
		if _, err := linger.Open(r.Context(), p, cluster.None{}, func(context.Context, *cluster.Parent[cluster.None, cluster.None, cluster.None], cluster.None) error {
			pass(10 * time.Minute)
			return nil
		}); err != nil {
			r.Fatal(err)
		}
		pass(59 * time.Second)
		if v := r.visit(p); v.Visits != 2 {
			r.Errorf("a room that was in use has ended: %+v", v)
		}
		pass(61 * time.Second)
		r.wantEnd("k", "a", "it was idle")
		if v := r.visit(p); v.Visits != 1 || v.Fence <= first.Fence {
			r.Errorf("after %+v came %+v, want a new room", first, v)
		}
		for late := -2; late < 15; late++ { // These calls meet each stage of the end.
			pass(time.Minute + time.Duration(late)*time.Millisecond)
			r.visit(p)
		}
	})
}

func TestEntity_drainFailsNoCall(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		old, caller := r.host("h0"), r.Node("caller")
		var calls atomic.Int64
		var isOver atomic.Bool
		var wg sync.WaitGroup
		for i := range 20 {
			p := caller.Entity("room", strconv.Itoa(i/2)).WithArg([]string{"", "slow"}[i/2%2])
			wg.Go(func() {
				for ; !isOver.Load(); pass(time.Duration(i) * 100 * time.Millisecond) {
					if _, err := visit.Call(r.Context(), p, 70*time.Millisecond); err != nil {
						r.Error(err)
					}
					calls.Add(1)
				}
			})
		}
		for i := range 4 {
			pass(time.Duration(500+700*i) * time.Millisecond)
			var next *cluster.Node
			if i%2 == 0 { // Otherwise the kind has no host for a while.
				next = r.host(fmt.Sprint("h", i+1))
			}
			if err := errors.Join(old.Drain(r.Context()), old.Close()); err != nil {
				r.Error(err)
			}
			r.wantEnd("0", old.ID().Name, "drained")
			if old = next; old == nil {
				old = r.host(fmt.Sprint("h", i+1))
			}
		}
		isOver.Store(true)
		wg.Wait()
		if calls.Load() != r.runs.Load() {
			r.Errorf("%d calls ran %d times", calls.Load(), r.runs.Load())
		}
	})
}

func TestEntity_movesAfterPartition(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		a := r.host("a")
		p := r.Node("caller").Entity("room", "k")
		first := r.visit(p)
		r.host("b")
		time.AfterFunc(time.Second, func() { r.Partition(a) })
		if _, err := visit.Call(r.Context(), p, time.Hour); !errors.As(err, new(*cluster.LinkLost)) || r.runs.Load() != 2 {
			r.Errorf("a call that had begun got %v, and %d calls ran; want a LinkLost and 2", err, r.runs.Load())
		}
		if v := r.visit(p); v.Node != "b" || v.Fence <= first.Fence {
			r.Errorf("after %+v came %+v", first, v)
		}
		r.wantEnd("k", "a", "has run out")
		r.Heal()
	})
}

func TestEntity_failures(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		for _, n := range []*cluster.Node{r.host("a"), r.Node("caller")} {
			key := n.ID().Name
			p := n.Entity("room", key)
			for arg, want := range map[any]string{"fail": "no store", "panic": "no store", 7: "string", make(chan int): "chan"} {
				if _, err := visit.Call(r.Context(), p.WithArg(arg), 0); err == nil || !strings.Contains(err.Error(), want) {
					r.Errorf("a start with %v: got %v, want %q", arg, err, want)
				}
			}
			r.visit(p.WithArg("first"))
			runs := r.runs.Load()
			_, err := mishap.Call(r.Context(), p, "nobody")
			if !errors.Is(err, cluster.ErrNotFound) || p.Refused(err, cluster.ErrNotFound) || r.runs.Load() != runs+1 {
				r.Errorf("an endpoint's own ErrNotFound: got %v after %d runs", err, r.runs.Load()-runs)
			}
			if _, err := cluster.Func[int, int]("none").Call(r.Context(), p, 0); !p.Refused(err, cluster.ErrNoEndpoint) {
				r.Errorf("an unknown endpoint: got %v, want a refusal", err)
			}
			if v := r.visit(p.WithArg("second")); v.Visits != 2 || v.Arg != "first" {
				r.Errorf("errors have changed the room: %+v", v)
			}
			_, err = mishap.Call(r.Context(), p, "panic")
			if e, ok := errors.AsType[*cluster.RemoteError](err); !ok || !strings.Contains(e.Message, "half done") {
				r.Errorf("a panic: got %v", err)
			}
			if v := r.visit(p); v.Visits != 1 {
				r.Errorf("after a panic: got %+v, want a new room", v)
			}
			r.wantEnd(key, "entity:room:"+key, "panicked")
		}
	})
}

func TestEntity_cancelNamesCanceller(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.host("a")
		p, admin := r.Node("caller").Entity("room", "a b"), r.Node("admin")
		if err := p.Cancel(r.Context(), nil); !errors.Is(err, cluster.ErrNotFound) || r.starts.Load() != 0 {
			r.Errorf("a cancel before the start: got %v and %d starts", err, r.starts.Load())
		}
		for _, cancel := range []func(error) error{
			func(why error) error { return admin.Entity("room", "a b").Cancel(r.Context(), why) },
			func(why error) error { _, err := admin.CancelAll(r.Context(), "entity:room:a%20b", why); return err },
		} {
			var wg sync.WaitGroup
			wg.Go(func() {
				_, err := visit.Call(r.Context(), p, time.Hour)
				if c, ok := errors.AsType[*cluster.Canceled](err); !ok || c.Canceller.Name != "admin" {
					r.Errorf("the caller got %v, want a cancel by admin", err)
				}
			})
			pass(time.Second)
			if err := cancel(errors.New("spam")); err != nil {
				r.Error(err)
			}
			wg.Wait()
			r.visit(p)
			r.wantEnd("a b", "admin", "spam")
		}
	})
}

func TestEntity_needsHostThatAllows(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.Allow = func(caller identity.ActorID) bool { return caller.Node.Name == "friend" }
		r.host("a")
		stranger := r.Node("stranger")
		for kind, want := range map[string]string{"room": "for stranger: Kind.Allow refuses", "rom": "cluster.AllowAll", "": "Config.Kinds", "\n": "Config.Kinds"} {
			if _, err := visit.Call(r.Context(), stranger.Entity(kind, "k"), 0); !errors.Is(err, cluster.ErrNotFound) || !strings.Contains(err.Error(), want) {
				r.Errorf("kind %q: got %v, want ErrNotFound with %q", kind, err, want)
			}
		}
		r.visit(r.Node("friend").Entity("room", "k"))
		r.visit(stranger.Entity("room", "k"))
	})
}

func TestEntity_portalCanBeSent(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.host("a")
		n := r.Node("caller")
		for _, p := range []*cluster.Portal{n.Entity("room", "\xff").WithArg("sent"), n.Named("entity:room:%FF")} {
			v, err := forward.Call(r.Context(), n.Entity("room", "relay"), p)
			if err != nil || string(v.Key) != "\xff" || v.Arg != "sent" {
				r.Errorf("%v: got %+v, %v", p, v, err)
			}
			var back cluster.Portal
			text, err := json.Marshal(p)
			if err := errors.Join(err, json.Unmarshal(text, &back)); err != nil || back.String() != "entity:room:%FF" {
				r.Errorf("%s became %v, %v", text, &back, err)
			}
		}
	})
}

func TestSpread_reachesEntityByAddress(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		n, long := r.host("a"), strings.Repeat("x", 300)
		if _, err := n.Spawn(r.Context(), "entity:plain:k", visit.Serve(func(context.Context, time.Duration) (visited, error) {
			return visited{Key: []byte("plain")}, nil
		})); err != nil {
			r.Fatal(err)
		}
		for name, want := range map[string]string{"entity:room:a%2Fb:é": "a/b:é", "entity:room:": "", "entity:room:" + long: long, "entity:plain:k": "plain"} {
			if err := n.Spread(r.Context(), name, func(p *cluster.Portal) error {
				if v := r.visit(p); string(v.Key) != want {
					r.Errorf("%s has the key %q, want %q", name, v.Key, want)
				}
				return nil
			}); err != nil {
				r.Error(err)
			}
		}
	})
}

func TestKind_takesArgument(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.host("a")
		n := r.Node("owner")
		if err := n.Nursery(r.Context(), func(ctx context.Context, nursery *cluster.Nursery) error {
			for _, place := range []cluster.Place{{}, {Node: "a"}} {
				if v, err := visit.Once(ctx, nursery, "r", r.kind.WithArg("blue"), place, 0); err != nil || v.Arg != "blue" {
					r.Errorf("at %+v: got %+v, %v", place, v, err)
				}
				pass(time.Second)
				if _, err := nursery.Start(ctx, "r", r.kind.WithArg(func() {}), place); !errors.As(err, new(*cluster.BadMessage)) {
					r.Errorf("a function as the argument: got %v, want a BadMessage", err)
				}
			}
			return nil
		}); err != nil {
			r.Error(err)
		}
	})
}

func TestNamed_followsSingleton(t *testing.T) {
	t.Parallel()
	inContest(t, cluster.Config{}, func(c *contest) {
		const where = cluster.Func[cluster.None, string]("where")
		body := func(ctx context.Context, n *cluster.Node) error {
			if _, err := n.Spawn(ctx, "one", where.Serve(func(context.Context, cluster.None) (string, error) { return n.ID().Name, nil })); err != nil {
				return err
			}
			return untilDone(ctx)
		}
		p := c.Node("caller").Named("one")
		brief, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		if _, err := where.Call(brief, p, cluster.None{}); !errors.Is(err, context.DeadlineExceeded) {
			c.Errorf("without an actor: got %v, want the deadline", err)
		}
		a, _ := c.compete("a", body)
		c.next(a)
		c.compete("b", body)
		c.wg.Go(func() {
			pass(time.Second)
			if err := errors.Join(a.Drain(c.Context()), a.Close()); err != nil {
				c.Error(err)
			}
		})
		var last string
		for range 300 {
			var err error
			if last, err = where.Call(c.Context(), p, cluster.None{}); err != nil {
				c.Error(err)
			}
			pass(10 * time.Millisecond)
		}
		if last != "b" {
			c.Errorf("the last call ran on %q, want b", last)
		}
	})
}

func TestSpread_repeatsNoCallOfAnEntityWhenAnotherKindIsMissing(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		n := r.host("a")
		err := n.Spread(r.Context(), "entity:room:k", func(p *cluster.Portal) error {
			r.visit(p)
			_, err := visit.Call(r.Context(), n.Entity("missing", "k"), 0)
			return err
		})
		if !errors.Is(err, cluster.ErrNotFound) || r.runs.Load() != 1 {
			r.Errorf("Spread() = %v, after %d calls", err, r.runs.Load())
		}
	})
}
