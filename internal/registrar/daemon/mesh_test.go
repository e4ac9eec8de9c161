package daemon

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// fakeBroker notes what it is linked to.
type fakeBroker struct {
	routes []string
	linked map[string]bool
	err    error
}

func (b *fakeBroker) Link(routes []string) error {
	if b.err == nil {
		b.routes = routes
	}
	return b.err
}
func (b *fakeBroker) Renew(string) error      { return nil }
func (b *fakeBroker) IsLinked(id string) bool { return b.linked[id] }

func TestMesh_followsMembers(t *testing.T) {
	t.Parallel()
	self, other := identity.New(), identity.New()
	me := discovery.Member{ID: self, Addr: "10.0.0.1:7946", Route: "10.0.0.1:6222 A"}
	all := discovery.Status{ID: self, Members: []discovery.Member{
		me,
		{ID: other, Addr: "10.0.0.2:7946", Route: "0.0.0.0:6222 B"},
		{ID: identity.New(), Addr: "10.0.0.3:7946", Route: "c.example:6222 C"},
		{ID: identity.New(), Addr: "10.0.0.4:7946"}, // It has no NATS of its own.
		{ID: identity.New(), Addr: "10.0.0.5:7946", Route: "what is this"},
	}}
	alone := discovery.Status{ID: self, Members: []discovery.Member{me}}
	b := &fakeBroker{linked: map[string]bool{}}
	m := &mesh{broker: b, log: slog.New(slog.DiscardHandler)}
	want := func(what string, routes ...string) {
		t.Helper()
		if !slices.Equal(b.routes, routes) {
			t.Errorf("%s: linked to %q, want %q", what, b.routes, routes)
		}
	}
	b.err = errors.New("it cannot")
	m.update(all)
	want("a failed link")
	b.err = nil
	m.update(all)
	want("tried again", "nats://10.0.0.2:6222", "nats://c.example:6222")
	b.linked = map[string]bool{"B": true}
	m.update(alone)
	want("gossip lost both, NATS one", "nats://10.0.0.2:6222")
	b.linked = nil
	m.update(alone)
	want("both lost")

	again := all // Registrar B was started again, and NATS still has the old one.
	m.update(all)
	b.linked = map[string]bool{"B": true}
	again.Members = slices.Clone(all.Members)
	again.Members[1].Route = "0.0.0.0:6222 B2"
	m.update(again)
	want("a restart", "nats://10.0.0.2:6222", "nats://c.example:6222")
}

// A registrar whose NATS is not one with those of all others yet would send nodes
// where they do not reach everybody.
func TestMesh_namesWhoIsApart(t *testing.T) {
	t.Parallel()
	self := identity.New()
	s := discovery.Status{ID: self, Members: []discovery.Member{
		{Name: "me", ID: self, Addr: "10.0.0.1:7946", Route: "10.0.0.1:6222 A"},
		{Name: "external", ID: identity.New(), Addr: "10.0.0.4:7946"},
		{Name: "b", ID: identity.New(), Addr: "10.0.0.2:7946", Route: "0.0.0.0:6222 B"},
		{Name: "c", ID: identity.New(), Addr: "10.0.0.3:7946", Route: "0.0.0.0:6222 C"},
	}}
	for _, test := range []struct {
		linked map[string]bool
		want   string
	}{
		{nil, "b"},
		{map[string]bool{"B": true}, "c"},
		{map[string]bool{"B": true, "C": true}, ""},
	} {
		if got := firstUnlinked(s, &fakeBroker{linked: test.linked}); got != test.want {
			t.Errorf("linked to %v: %q is apart, want %q", test.linked, got, test.want)
		}
	}
}

// A route that is missing while gossip works splits the cluster. All say so, and one of two is not
// ready, so that new nodes meet at the other.
func TestMesh_saysThatTheClusterIsSplit(t *testing.T) {
	t.Parallel()
	low, high := identity.UUID{1}, identity.UUID{2}
	members := []discovery.Member{
		{Name: "low", ID: low, Addr: "10.0.0.1:7946", Route: "0.0.0.0:6222 L"},
		{Name: "high", ID: high, Addr: "10.0.0.2:7946", Route: "0.0.0.0:6222 H"},
	}
	for _, test := range []struct {
		self       identity.UUID
		want       string
		isMinority bool
	}{{low, "high at 10.0.0.2:6222", false}, {high, "low at 10.0.0.1:6222", true}} {
		b := &fakeBroker{}
		m := &mesh{broker: b, log: slog.New(slog.DiscardHandler)}
		s, now := discovery.Status{ID: test.self, Members: members}, time.Now()
		m.detectPartition(now, s)
		m.detectPartition(now.Add(splitAfter-1), s)
		if why := m.splitReason(); why != "" {
			t.Errorf("too early: %s", why)
		}
		m.detectPartition(now.Add(splitAfter), s)
		if got := m.split.Load(); got == nil || !strings.Contains(got.err.Error(), test.want) || got.isMinority != test.isMinority {
			t.Errorf("split: %+v, want %+v", got, test)
		}
		findingtest.Check(t, m.split.Load().err, finding.Split)
		b.linked = map[string]bool{"H": true, "L": true}
		m.detectPartition(now.Add(splitAfter), s)
		if why := m.splitReason(); why != "" {
			t.Errorf("linked again: %s", why)
		}
	}
}

// New nodes meet where most registrars are, whoever is cut off.
func TestMesh_theSmallerPartIsNotReady(t *testing.T) {
	t.Parallel()
	for _, parts := range [][]string{{"A", "BC"}, {"B", "AC"}, {"C", "AB"}, {"CD", "AB"}, {"BC", "AD"}, {"A", "BCDE"}} {
		var members []discovery.Member
		for _, server := range slices.Sorted(slices.Values(strings.Split(parts[0]+parts[1], ""))) {
			members = append(members, discovery.Member{Name: server, ID: identity.UUID{server[0]}, Route: "10.0.0.1:6222 " + server})
		}
		for i, part := range parts {
			for _, self := range part {
				b := &fakeBroker{linked: make(map[string]bool)}
				for _, server := range part {
					b.linked[string(server)] = true
				}
				m := &mesh{broker: b, log: slog.New(slog.DiscardHandler)}
				s, now := discovery.Status{ID: identity.UUID{byte(self)}, Members: members}, time.Now()
				m.detectPartition(now, s)
				m.detectPartition(now.Add(splitAfter), s)
				if got := m.split.Load(); got == nil || got.isMinority != (i == 0) {
					t.Errorf("%s of %v: %+v, want it ready: %v", string(self), parts, got, i == 1)
				}
			}
		}
	}
}

// Three that start at once, each told of both others, are one NATS as soon as all
// say that they are ready.
func TestRegistrar_readyOnesReachEachOther(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	var routes, seeds []string
	var cfgs [3]Config
	for i := range cfgs {
		port, gossip := testkit.FreePort(t), testkit.FreeAddr(t)
		cfgs[i] = Config{Name: "r" + strconv.Itoa(i), NATSClusterPort: port, Gossip: gossip}
		routes, seeds = append(routes, "nats://127.0.0.1:"+strconv.Itoa(port)), append(seeds, gossip)
	}
	var all [3]*registrar
	for i, cfg := range cfgs {
		cfg.NATSRoutes = slices.Delete(slices.Clone(routes), i, i+1)
		cfg.Join = slices.Delete(slices.Clone(seeds), i, i+1)
		all[i] = startParts(t, cfg)
	}
	for _, r := range all {
		testkit.Eventually(t, r.cfg.Name+" is ready", func() bool { return r.isReady() == nil })
	}
	for _, from := range all {
		for _, to := range all {
			if from != to {
				testkit.Eventually(t, from.cfg.Name+" is linked to "+to.cfg.Name, func() bool { return from.broker.IsLinked(to.broker.ID()) })
			}
		}
	}
}

// Another registrar is a member, and nobody listens where its NATS should be.
func TestRegistrar_isNotReadyWhileItsNATSIsApart(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	r := startParts(t, Config{Gossip: anyPort})
	other, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{
		Name: "other", Bus: dial(t, r.broker.URL()),
		Gossip: &discovery.GossipConfig{Bind: anyPort, Seeds: []string{r.discovery.GossipAddr()}, Route: "127.0.0.1:1 nobody"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close(context.Background())
	testkit.Eventually(t, "it says why it is not ready", func() bool {
		err := r.isReady()
		return err != nil && strings.Contains(err.Error(), "not linked to that of registrar other")
	})
	m := &mesh{broker: r.broker, log: slog.New(slog.DiscardHandler)} // Of its own, so that time is its own.
	now, s := time.Now(), r.discovery.Status()
	m.detectPartition(now, s)
	m.detectPartition(now.Add(splitAfter), s)
	if why := m.splitReason(); !strings.Contains(why, "other at 127.0.0.1:1") {
		t.Errorf("later it says %q", why)
	}
}

// trio starts three registrars of which each knows only the first.
func trio(t *testing.T) (ready [3]Ready, stops [3]func() error) {
	t.Helper()
	ready[0], stops[0] = start(t, fixed(t, Config{Name: "r0"}))
	for i := 1; i < 3; i++ {
		ready[i], stops[i] = start(t, fixed(t, Config{Name: "r" + string(rune('0'+i)), Join: []string{ready[0].GossipAddr}}))
	}
	return ready, stops
}

// meshed waits until each of the buses reaches each.
func meshed(t *testing.T, buses ...*transport.NATS) {
	t.Helper()
	for _, to := range buses {
		unsubscribe, err := to.Subscribe("greet", "", func(_, reply string, data []byte) { _ = to.Publish(reply, "", data) })
		if err != nil {
			t.Fatal(err)
		}
		for _, from := range buses {
			testkit.Eventually(t, "a request through the others", func() bool {
				ctx, stop := context.WithTimeout(t.Context(), time.Second)
				defer stop()
				_, err := from.Request(ctx, "greet", nil)
				return err == nil
			})
		}
		unsubscribe()
	}
}

// Nothing but --peers makes one NATS of three, and nodes that know one registrar
// outlive it.
func TestRegistrar_joinedOnesAreOneNATS(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	ready, stops := trio(t)
	buses := []*transport.NATS{dial(t, ready[0].NATSURL), dial(t, ready[1].NATSURL), dial(t, ready[2].NATSURL)}
	meshed(t, buses...)
	n := node(t, cluster.Config{Name: "n", Join: ready[1].NATSURL})
	double := cluster.Func[int, int]("double")
	if _, err := n.Spawn(testkit.Soon(t), "actor", double.Serve(func(_ context.Context, i int) (int, error) { return 2 * i, nil })); err != nil {
		t.Fatal(err)
	}
	opener := node(t, cluster.Config{Name: "opener", Join: ready[2].NATSURL})
	meshed(t, buses...)
	if err := stops[1](); err != nil {
		t.Error(err)
	}
	testkit.Eventually(t, "the node has moved", func() bool { return n.Err() == nil && buses[1].Err() == nil })
	testkit.Eventually(t, "its actor answers", func() bool {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		p, err := opener.Find(ctx, "actor")
		if err != nil {
			return false
		}
		got, err := double.Call(ctx, p, 2)
		return err == nil && got == 4
	})
	meshed(t, buses...)
}
