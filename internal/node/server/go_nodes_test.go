//go:build unix

package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const echo = cluster.Func[string, string]("echo")

// A served is a server in this process, which Go nodes join.
type served struct {
	*Server
	self        enroll.Server
	addr, token string
	node        *cluster.Node
	stop        func()
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve starts a server, which joins first unless that is nil.
func serve(t *testing.T, first *served) *served {
	t.Helper()
	s, cfg := new(served), Defaults()
	own := NodeDefaults()
	cfg.StateDir = t.TempDir()
	cfg.Gateway, own.Direct = anyPort, anyPort
	cfg.Registrar = daemon.Config{Name: "first", HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort, Ring: anyPort}
	if first != nil {
		cfg.Registrar.Name = "second"
		cfg.Join, cfg.Token = first.addr, first.mint(t, enroll.Token{Kind: enroll.JoinServer})
	}
	cfg.Ready = func(self enroll.Server, _ *enroll.State) error {
		s.self, s.addr = self, self.At(self.API)
		return nil
	}
	var err error
	s.Server, err = Open(cfg)
	succeed(t, err)
	t.Cleanup(s.Close)
	s.Configure(&own)
	s.node = start(t, own, func(ctx context.Context, cfg runner.Config) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		ended := make(chan struct{})
		defer close(ended)
		s.stop = func() { stop(); <-ended }
		return s.Run(ctx, cfg)
	}).Cluster()
	s.token = s.mint(t, enroll.Token{Kind: enroll.Join})
	if first != nil { // A server tells the others of itself in the background.
		testkit.Eventually(t, "the first server lists the second", func() bool { return len(first.service.List().Names) == 2 })
	}
	return s
}

func (s *served) mint(t *testing.T, token enroll.Token) string {
	t.Helper()
	text, _, err := s.service.State.Mint(token)
	succeed(t, err)
	return text
}

// machine returns the only machine with that name.
func (s *served) machine(t *testing.T, name string) enroll.Machine {
	t.Helper()
	all := slices.DeleteFunc(slices.Clone(s.service.State.Roster().Machines), func(m enroll.Machine) bool { return m.Name != name })
	if len(all) != 1 {
		t.Fatalf("%d machines are called %s", len(all), name)
	}
	return all[0]
}

// forward returns an address on host that leads to one port of the server.
func (s *served) forward(t *testing.T, host string, port int) string {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Skipf("this system cannot listen on %s: %v", host, err)
	}
	testkit.ServeProxy(t, l, func() (net.Conn, error) { return net.Dial("tcp", s.self.At(port)) })
	return l.Addr().String()
}

// joinGo starts a Go node with an actor of its own name.
func joinGo(t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	n, err := cluster.Start(testkit.Soon(t), cfg)
	succeed(t, err)
	t.Cleanup(func() { _ = n.Close() })
	spawnEcho(t, n)
	return n
}

func spawnEcho(t *testing.T, n *cluster.Node) {
	t.Helper()
	_, err := n.Spawn(t.Context(), n.ID().Node.Name, echo.Serve(func(_ context.Context, s string) (string, error) { return s, nil }))
	succeed(t, err)
}

func callEcho(t *testing.T, from, to *cluster.Node) {
	t.Helper()
	testkit.Retry(t, func() error {
		_, err := echo.Call(testkit.Soon(t), from.Named(to.ID().Node.Name), "hello")
		return err
	})
}

func TestGoNode_joinsThroughTheOnePort(t *testing.T) {
	t.Parallel()
	s, dir := serve(t, nil), t.TempDir()
	front := s.forward(t, "127.0.0.2", s.self.API) // NATS does not listen on that host.
	first := joinGo(t, cluster.Config{Name: "kept", Join: front, Token: s.token + "\n", StateDir: dir})
	callEcho(t, s.node, first)
	succeed(t, first.Close())
	for _, cfg := range []cluster.Config{
		{Name: "kept", StateDir: dir},
		{Name: "kept", StateDir: dir, Token: s.token},
		{Name: "borrower", Keys: enroll.KeysIn(dir)},
		{Name: "shared", Keys: enroll.KeysIn(s.cfg.StateDir)},
		{Name: "ephemeral", Token: s.token},
	} {
		cfg.Join = "https://" + front
		n := joinGo(t, cfg)
		peer := joinGo(t, cluster.Config{Peer: n})
		callEcho(t, s.node, n)
		uplink := n.Internal(door.Key{}).TakeOverUplink()
		if !uplink.IsTunneled {
			t.Errorf("%s has no tunnel", cfg.Name)
		}
		succeed(t, n.Close())
		callEcho(t, s.node, peer) // The tunnels last as long as any node.
		succeed(t, peer.Close())
		if _, err := os.Stat(uplink.Keys); (err != nil) != (cfg.Name == "ephemeral") {
			t.Errorf("the keys of %s after its end: %v", cfg.Name, err)
		}
	}
	all := s.service.State.Roster().Machines
	if len(all) != 2 || s.machine(t, "kept").RemoveAfter != 0 || s.machine(t, "ephemeral").RemoveAfter == 0 {
		t.Errorf("got %d machines, want a lasting and an ephemeral one", len(all))
	}
	joinGo(t, cluster.Config{Join: "https://" + s.addr, Keys: enroll.KeysIn(dir)})
	if m, err := enroll.OpenMember(dir); err != nil || m.Address() != front {
		t.Errorf("a node has changed the keys that it has borrowed: %v", err)
	}
}

func TestGoNode_isToldWhyItCannotJoin(t *testing.T) {
	t.Parallel()
	s, other := serve(t, nil), serve(t, nil)
	otherKeys := enroll.KeysIn(other.cfg.StateDir)
	expired := s.mint(t, enroll.Token{Kind: enroll.Join, Expires: time.Now().Add(-time.Second)})
	for name, c := range map[string]struct {
		cfg  cluster.Config
		hint string
	}{
		"half a token":         {cluster.Config{Token: s.token[:20]}, "copy all of it"},
		"an expired token":     {cluster.Config{Token: expired}, "tandem token join"},
		"a server token":       {cluster.Config{Token: s.mint(t, enroll.Token{Kind: enroll.JoinServer})}, "tandem token join"},
		"a foreign token":      {cluster.Config{Token: other.token}, "the token was not sent"},
		"foreign keys":         {cluster.Config{Keys: otherKeys}, "check the address"},
		"missing keys":         {cluster.Config{Keys: t.TempDir()}, "join with a token"},
		"foreign keys at NATS": {cluster.Config{Join: "nats://" + s.self.At(s.self.NATS), Keys: otherKeys}, "check address"},
	} {
		c.cfg.Join = cmp.Or(c.cfg.Join, "https://"+s.addr)
		if _, err := cluster.Start(testkit.Soon(t), c.cfg); !errors.Is(err, cluster.ErrDenied) || !strings.Contains(err.Error(), c.hint) {
			t.Errorf("%s: got %v, want ErrDenied with %q", name, err, c.hint)
		}
	}
	silent, err := net.Listen("tcp", anyPort)
	succeed(t, err)
	defer silent.Close()
	addr := silent.Addr().String()
	for _, cfg := range []cluster.Config{{Join: addr, Token: s.token}, {Join: "https://" + addr, Keys: otherKeys}, {Join: addr}} {
		testkit.WithSlack(t, func(slack time.Duration) error { // The deadline must not pass before the node dials.
			ctx, stop := context.WithTimeout(t.Context(), slack/10)
			defer stop()
			if _, err := cluster.Start(ctx, cfg); !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), addr) {
				return errors.Join(errors.New("want ErrUnreachable with the address"), err)
			}
			return nil
		})
	}
}

func TestGoNode_asksAgainForAPolicyThatItHasMissed(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	token := s.mint(t, enroll.Token{Kind: enroll.Join, RemoveAfter: time.Hour})
	u := joinGo(t, cluster.Config{Join: s.addr, Token: token, StateDir: t.TempDir()}).Internal(door.Key{}).TakeOverUplink()
	u.Policy, u.PolicyErr = enroll.Policy{}, context.DeadlineExceeded
	if policy, err := u.AskPolicy(testkit.Soon(t)); err != nil || policy.RemoveAfter != time.Hour {
		t.Errorf("got %+v, %v, want the policy of the token", policy, err)
	}
}

func TestGoNode_goesOnWithAnotherServer(t *testing.T) {
	t.Parallel()
	first := serve(t, nil)
	second := serve(t, first)
	token := first.mint(t, enroll.Token{Kind: enroll.Join, RemoveAfter: time.Hour})
	cfg := cluster.Config{Join: first.addr, Token: token, StateDir: t.TempDir()}
	running := joinGo(t, cfg)
	first.stop()
	callEcho(t, second.node, running)
	succeed(t, running.Close())
	restarted := joinGo(t, cfg)
	callEcho(t, second.node, restarted)
	if u := restarted.Internal(door.Key{}).TakeOverUplink(); u.PolicyErr != nil || u.Policy.RemoveAfter != time.Hour {
		t.Errorf("the other server has given the policy %+v, %v", u.Policy, u.PolicyErr)
	}
	callEcho(t, second.node, joinGo(t, cluster.Config{Join: "https://" + first.addr, Keys: enroll.KeysIn(cfg.StateDir)}))
	callEcho(t, second.node, joinGo(t, cluster.Config{Join: first.addr + "," + second.addr, Token: second.token}))
}

func TestGoNode_endsWhenItsMachineIsRemoved(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	cfg := cluster.Config{Name: "bare", Join: s.addr, Token: s.token, StateDir: t.TempDir()}
	bare := joinGo(t, cfg)
	managed, ended := runner.Defaults(), make(chan error, 1)
	managed.Notes.IsOff, managed.JoinTimeout = true, time.Minute
	managed.Program = &cluster.Config{Name: "managed", Join: s.addr, Token: s.token}
	start(t, managed, func(ctx context.Context, cfg runner.Config) error {
		ended <- runner.Run(ctx, cfg)
		return nil
	})
	for _, name := range []string{"bare", "managed"} {
		_, err := s.service.Remove(s.machine(t, name).Hash, enroll.Removal{By: "ann"})
		succeed(t, err)
	}
	testkit.Eventually(t, "the end of the actors", func() bool { return bare.Stats().Actors == 0 })
	_, restart := cluster.Start(testkit.Soon(t), cfg)
	for _, err := range []error{bare.Err(), restart, testkit.Receive(t, "the end of the managed node", ended)} {
		if !errors.Is(err, cluster.ErrDenied) || !strings.Contains(err.Error(), "by ann") {
			t.Errorf("got %v, want ErrDenied with the author of the removal", err)
		}
	}
}

func TestGoNode_findsTheClusterOfItsMachine(t *testing.T) {
	s, state := serve(t, nil), t.TempDir()
	for _, name := range []string{"CLUSTER", "KEYS", "JOIN_TOKEN", "STATE_DIR"} {
		t.Setenv("TANDEM_"+name, "")
	}
	t.Setenv("XDG_STATE_HOME", state)
	t.Setenv("XDG_CONFIG_HOME", state)
	joined := filepath.Join(state, "tandem", "join")
	succeed(t, joinGo(t, cluster.Config{Join: s.addr, Token: s.token, StateDir: joined}).Close())
	for _, env := range [][2]string{{"", ""}, {"", joined}, {s.addr, joined}, {"", s.cfg.StateDir}} {
		t.Setenv("TANDEM_CLUSTER", env[0])
		t.Setenv("TANDEM_STATE_DIR", env[1])
		callEcho(t, s.node, joinGo(t, cluster.FromEnv()))
	}
	t.Setenv("TANDEM_STATE_DIR", "")
	cfg := cluster.FromEnv()
	cfg.Token = s.token // It replaces the keys that were found.
	joinGo(t, cfg)
}
