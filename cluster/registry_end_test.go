package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

// a node that names no cluster is one: it finds its own actor at once, in
// its own process.
func TestRegistry_A02_aloneIsACluster(t *testing.T) {
	t.Parallel()
	defer noLeaks(t)()
	w := &world{T: t}
	defer w.close()
	n := w.node("root")
	w.observe(func(list func() []discovery.Record) {
		p := w.spawn(n, "root", serveDouble())
		ctx, cancel := context.WithTimeout(w.ctx(), 200*time.Millisecond)
		defer cancel()
		if got, err := n.WaitFor(ctx, "root"); err != nil || !got.ID().Equal(p.ID()) {
			w.Errorf("WaitFor its own name = %v, %v", got, err)
		}
		w.wantListed(list, p)
	})
	stillServes(w, w.find(n, "root"))
}

// who ends takes the name with it: when the nursery has returned, and when
// Cancel has, nobody finds the actor, and no registrar lists it soon after.
func TestRegistry_A05_endedIsGone(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.observe(func(list func() []discovery.Record) {
			stays := w.spawn(a, "stays")
			err := a.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				p, err := nursery.Spawn(ctx, "bob", serveDouble())
				w.wantAll(b, "bob", p)
				nursery.Cancel(nil)
				return err
			})
			if err != nil {
				w.Error(err)
			}
			w.wantAbsent(b, "bob")
			w.wantListed(list, stays)
			if err := stays.Cancel(w.ctx(), nil); err != nil {
				w.Error(err)
			}
			w.wantAbsent(b, "stays")
			w.wantListed(list)
		})
	})
}

// an interrupt empties the registry of all that the root had, whether
// its children idle, stream, or had their streams closed by hand before; the
// root's own entry stays as long as it does.
func TestRegistry_A06_A08_interruptEmptiesTheRegistry(t *testing.T) {
	t.Parallel()
	errInterrupt := errors.New("interrupt")
	for what, use := range map[string]func(ctx context.Context, p *cluster.Portal, up func()) error{
		"idle": func(ctx context.Context, _ *cluster.Portal, up func()) error { up(); <-ctx.Done(); return ctx.Err() },
		"streaming": func(ctx context.Context, p *cluster.Portal, up func()) error {
			_, err := stream.Open(ctx, p, 0, func(ctx context.Context, c *parent, _ int) error {
				for n, err := range c.All(ctx) {
					if err != nil {
						return err
					}
					if n == 2 {
						up()
					}
				}
				return ctx.Err()
			})
			return err
		},
		"closed by hand": func(ctx context.Context, p *cluster.Portal, up func()) error {
			_, err := stream.Open(ctx, p, 0, func(ctx context.Context, c *parent, _ int) error {
				up()
				<-ctx.Done()
				_ = c.CloseSend(context.WithoutCancel(ctx)) // The child may have ended.
				return ctx.Err()
			})
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				root, other := w.node("root"), w.node("other")
				w.observe(func(list func() []discovery.Record) {
					own := w.spawn(root, "root")
					interrupted, interrupt := context.WithCancelCause(w.ctx())
					var up sync.WaitGroup
					up.Add(3)
					go func() { up.Wait(); interrupt(errInterrupt) }()
					err := root.Nursery(interrupted, func(_ context.Context, nursery *cluster.Nursery) error {
						for i := range 3 {
							p, err := nursery.Spawn(w.ctx(), fmt.Sprintf("child-%d", i), stream.Serve(pours))
							if err != nil {
								return err
							}
							nursery.Go(func(ctx context.Context) error { return use(ctx, p, sync.OnceFunc(up.Done)) })
						}
						return nil
					})
					if !errors.Is(err, errInterrupt) {
						w.Errorf("the root's program ends with %v, want %v", err, errInterrupt)
					}
					for i := range 3 {
						w.wantAbsent(other, fmt.Sprintf("child-%d", i))
					}
					w.wantListed(list, own)
				})
			})
		})
	}
}

// pours sends numbers until it is canceled.
func pours(ctx context.Context, c *child, _ int) (string, error) {
	err := c.Started(ctx, 0)
	for i := 1; err == nil; i++ {
		err = c.Send(ctx, i)
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	return "", err
}

// a dead namesake, even a newer one, does not hide a live one: one call
// finds the survivor.
func TestRegistry_A19_deadNamesakeHidesNobody(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.crashes = true
		a := w.node("a")
		b := w.node("b")
		c := w.node("c")
		live := w.spawn(a, "bob", serveDouble())
		dead := w.spawn(b, "bob", serveDouble())
		if p := w.find(c, "bob"); !p.ID().Equal(dead.ID()) {
			w.Errorf("Find = %v, want the newest", p.ID())
		}
		w.crash(b)
		p := w.find(c, "bob")
		if !p.ID().Equal(live.ID()) {
			w.Errorf("Find = %v, want the survivor", p.ID())
		}
		w.wantAll(c, "bob", live)
		stillServes(w, p)
	})
}

// of several ways to an actor the nearest is taken. There are no addresses
// to choose from, but what is of the same node needs no network: it is found and
// reached while the broker is away.
func TestRegistry_A35_nearestWay(t *testing.T) {
	t.Parallel()
	w, b := newBlip(t)
	n := w.node("a")
	p := w.spawn(n, "bob", serveDouble())
	b.stop()
	w.eventually(func() error {
		if n.Err() == nil {
			return errors.New("the node does not miss its broker")
		}
		return nil
	})
	stillServes(w, p)
	stillServes(w, w.find(n, "bob"))
	b.start()
	w.eventually(n.Err)
}

// to look for somebody without a running node is an error of its own.
func TestRegistry_A37_withoutANode(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		stays, n := w.node("a"), w.node("b")
		w.spawn(stays, "bob")
		if err := n.Close(); err != nil {
			w.Error(err)
		}
		w.forget(n)
		for what, do := range map[string]func() error{
			"Find":    func() error { _, err := n.Find(w.ctx(), "bob"); return err },
			"FindAll": func() error { _, err := n.FindAll(w.ctx(), "bob"); return err },
			"WaitFor": func() error { _, err := n.WaitFor(w.ctx(), "bob"); return err },
			"Spawn":   func() error { _, err := n.Spawn(w.ctx(), "eve"); return err },
		} {
			if err := do(); !errors.Is(err, cluster.ErrClosed) || errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("%s on a closed node = %v, want ErrClosed", what, err)
			}
		}
	})
}

// clusters of one process, and runs one after the other, share nothing. The
// reference allows one root per process; a second one here is another cluster.
func TestRegistry_A39_clustersShareNothing(t *testing.T) {
	t.Parallel()
	url := startNATS(t)
	defer noLeaks(t)()
	bob := func(w *world) *cluster.Node {
		n := w.node("root")
		w.wantAbsent(n, "bob")
		w.spawn(n, "bob", serveDouble())
		return n
	}
	one, two := &world{T: t}, &world{T: t}
	bob(one)
	n := bob(two)
	one.close()
	stillServes(two, two.find(n, "bob"))
	two.close()
	again := &world{T: t}
	bob(again)
	again.close()
	red, blue := &world{T: t, url: url}, &world{T: t, url: url}
	defer red.close()
	defer blue.close()
	r := bob(red)
	other := blue.with(cluster.Config{Name: "other"})
	blue.wantAll(other, "bob", red.find(r, "bob")) // One cluster,
	realm, err := cluster.Start(red.ctx(), cluster.Config{Join: url, Realm: "blue"})
	if err != nil {
		t.Fatal(err)
	}
	defer realm.Close()
	if p, err := realm.Find(red.ctx(), "bob"); err == nil { // and one that has no registrar.
		t.Errorf("another realm finds %v", p.ID())
	}
}

// who is called can reach the caller's actor and the root, wherever they
// run: identities that it was given lead back.
func TestRegistry_A40_childReachesItsParent(t *testing.T) {
	t.Parallel()
	back := cluster.Func[identity.ActorID, int]("back")
	eachFabric(t, func(w *world) {
		root, far := w.node("root"), w.node("far")
		parents := w.spawn(root, "parent", serveDouble())
		w.spawn(far, "child", back.Serve(func(ctx context.Context, parent identity.ActorID) (int, error) {
			p, err := far.WaitFor(ctx, parent.Name)
			if err != nil {
				return 0, err
			}
			if p.ID() != parent {
				return 0, fmt.Errorf("found %+v, want %+v", p.ID(), parent)
			}
			return double.Call(ctx, p, 21)
		}))
		for range 2 { // By a find, and by what is cached or linked then.
			if got, err := back.Call(w.ctx(), w.find(root, "child"), parents.ID()); got != 42 || err != nil {
				w.Errorf("the child reached its parent: %d, %v", got, err)
			}
		}
	})
}

// any name is safe, however long it is and whatever it contains: in subjects,
// in lists and beside others that differ in one character.
func TestRegistry_A42_anyNameIsSafe(t *testing.T) {
	t.Parallel()
	names := []string{
		"..", "../../etc/passwd", "a/b", `a\b`, "a.b", "a.*", "*", ">", "a.>", "$SYS.>", "_INBOX.x", "two words", "größe", "名前", "🦀🦀",
		"'; drop", "%s%n", "-o", strings.Repeat("x", 200), strings.Repeat("名", 85), "tandem.default.reg.query",
	}
	eachFabric(t, func(w *world) {
		a, b := w.node(strings.Repeat("*", 200)), w.node("a.>")
		spawned := make(map[string]*cluster.Portal)
		for _, name := range names {
			spawned[name] = w.spawn(a, name, serveDouble())
		}
		for _, name := range names {
			w.wantAll(b, name, spawned[name])
			p, err := b.WaitFor(w.ctx(), name)
			if err != nil {
				w.Fatal(err)
			}
			stillServes(w, p)
			w.wantAbsent(b, name+"x")
		}
		for _, name := range []string{"", " a", "a\x00b", "a\nb", "\xff", strings.Repeat("x", 256)} {
			if _, err := a.Spawn(w.ctx(), name); err == nil {
				w.Errorf("Spawn(%q) = nil, want an error", name)
			}
		}
	})
}

// wantAbsent fails the test unless nobody is found under that name.
func (w *world) wantAbsent(n *cluster.Node, name string) {
	w.Helper()
	if p, err := n.Find(w.ctx(), name); !errors.Is(err, cluster.ErrNotFound) && (err == nil || len(name) <= identity.MaxName) {
		w.Errorf("Find(%.40q) = %v, %v, want nobody", name, p, err)
	}
}

// wantEvicted is wantAbsent for an actor whose node has crashed. In real time, a stall of the machine
// makes heartbeats late, and then registrars stay in doubt for longer.
func (w *world) wantEvicted(n *cluster.Node, name string) {
	w.Helper()
	ctx := w.ctx()
	p, err := n.Find(ctx, name)
	for !w.isBubble && errors.Is(err, cluster.ErrUnreachable) {
		p, err = n.Find(ctx, name)
	}
	if !errors.Is(err, cluster.ErrNotFound) {
		w.Errorf("Find(%q) = %v, %v, want nobody", name, p, err)
	}
}

// A node that cannot start leaves nothing behind: no goroutine, and no node that
// registrars believe in.
func TestRegistry_failedStartLeavesNothing(t *testing.T) {
	t.Parallel()
	url := startNATS(t)
	defer noLeaks(t)()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	w := &world{T: t, url: url}
	defer w.close()
	if n, err := cluster.Start(w.ctx(), cluster.Config{Name: "n", Join: w.url, Ring: taken.Addr().String()}); err == nil {
		_ = n.Close()
		t.Fatal("a node has entered the membership on an address that was taken")
	}
}
