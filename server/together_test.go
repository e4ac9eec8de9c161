//go:build unix

package server_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

// peerCopies are three copies with the built-in store. Their settings differ only where they share a host.
type peerCopies struct {
	*testing.T
	configs [3]server.Config
	servers [3]*server.Server
	logs    [3]testkit.Log
	starts  sync.WaitGroup
}

// ownAddr returns a free address on the loopback address of this process.
func ownAddr(t *testing.T) string {
	return net.JoinHostPort(loopbackOf(os.Getpid()), fmt.Sprint(testkit.FreePort(t)))
}

func newPeerCopies(t *testing.T, kinds ...cluster.Kind) *peerCopies {
	c, secret := &peerCopies{T: t}, rand.Text()
	for i := range c.configs {
		c.configs[i] = server.Config{Dir: t.TempDir(), Secret: secret, Node: cluster.Config{Kinds: kinds, Logger: c.logs[i].Logger()}}
	}
	c.move()
	t.Cleanup(func() {
		c.starts.Wait()
		for i := range c.servers {
			c.stop(i)
		}
	})
	return c
}

// move gives all copies new addresses for their next starts.
func (c *peerCopies) move() {
	addrs := []string{ownAddr(c.T), ownAddr(c.T), ownAddr(c.T)}
	for i := range c.configs {
		c.configs[i].Listen, c.configs[i].Peers = addrs[i], strings.Join(addrs, ",")
	}
}

// begin starts copies, and does not wait for them.
func (c *peerCopies) begin(which ...int) {
	for _, i := range which {
		c.starts.Go(func() {
			s, err := server.Start(testkit.Soon(c.T), c.configs[i])
			if err == nil {
				c.servers[i] = s
				_, err = s.Node().Spawn(c.Context(), "greeter", Greet.Serve(greet))
			}
			if err != nil {
				c.Errorf("copy %d: %v\n%s", i, err, c.logs[i].String())
			}
		})
	}
}

// start starts copies, and waits for all that have begun.
func (c *peerCopies) start(which ...int) {
	c.begin(which...)
	c.starts.Wait()
	if c.Failed() {
		c.FailNow()
	}
}

func (c *peerCopies) stop(which ...int) {
	for _, i := range which {
		if c.servers[i] != nil {
			noError(c.T, c.servers[i].Close())
			c.servers[i] = nil
		}
	}
}

func (c *peerCopies) lose(which ...int) {
	c.stop(which...)
	for _, i := range which {
		noError(c.T, os.RemoveAll(c.configs[i].Dir))
	}
}

// awaitLog waits until a copy has logged want.
func (c *peerCopies) awaitLog(i int, want string) {
	c.Helper()
	testkit.Retry(c.T, func() error {
		if text := c.logs[i].String(); !strings.Contains(text, want) {
			return fmt.Errorf("copy %d logs no %q, but %s", i, want, text)
		}
		return nil
	})
}

// awaitsThird waits until the first two copies have said that they wait for the third. They must have no keys then.
func (c *peerCopies) awaitsThird() {
	c.Helper()
	for i := range 2 {
		c.awaitLog(i, c.configs[2].Listen+" does not answer")
		if enroll.IsServer(c.configs[i].Dir) {
			c.Fatalf("copy %d has keys without the third", i)
		}
	}
}

func (c *peerCopies) greeter(i int) *cluster.Portal { return c.servers[i].Node().Named("greeter") }

// listed returns the servers that a copy counts.
func (c *peerCopies) listed(i int) []enroll.Server {
	state, err := enroll.Open(c.configs[i].Dir)
	noError(c.T, err)
	ledger, err := state.Ledger()
	noError(c.T, err)
	return ledger.Others("")
}

func TestPeers_foundOneClusterThatOutlastsADirectory(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	c := newPeerCopies(t)
	c.begin(1, 0)
	c.awaitsThird()
	c.start(2)
	id := queueGreeting(t, c.greeter(0))
	c.lose(0)

	var wg sync.WaitGroup
	for text, change := range map[string]func(*server.Config){
		"the secret of this copy is wrong": func(cfg *server.Config) { cfg.Secret = rand.Text() },
		"cannot reach this copy":           func(cfg *server.Config) { cfg.Listen, cfg.Advertise = anyPort, "127.0.0.1" },
		"runs already":                     func(cfg *server.Config) { cfg.Node.Name = c.listedAt(1).Name },
	} {
		cfg := c.configs[0]
		cfg.Dir, cfg.Listen = t.TempDir(), anyPort
		change(&cfg)
		if cfg.Advertise == loopbackOf(os.Getpid()) { // This system has no other loopback address.
			continue
		}
		wg.Go(func() {
			if _, err := server.Start(testkit.Soon(t), cfg); err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), " --") {
				t.Errorf("got %v, want %q and no flag", err, text)
			}
		})
	}
	wg.Wait()

	c.configs[0].Node.Name = "successor"
	c.configs[0].Secret = rand.Text() + "," + c.configs[0].Secret
	c.start(0)
	if listed := c.listed(1); len(listed) != 3 {
		t.Errorf("the others count %+v", listed)
	}
	c.stop(1)
	awaitGreeting(t, c.greeter(0), id)
	queueGreeting(t, c.greeter(2))
}

func TestPeers_thatHaveMadeClustersOfTheirOwnSaySo(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	c := newPeerCopies(t)
	for i, cfg := range c.configs {
		cfg.Peers = ""
		alone, err := server.Start(testkit.Soon(t), cfg)
		noError(t, err)
		noError(t, alone.Close())
		c.awaitLog(i, "this copy makes a cluster alone")
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range 2 {
		c.starts.Go(func() {
			if s, err := server.Start(ctx, c.configs[i]); err == nil {
				t.Errorf("copy %d serves without a majority (Close: %v)", i, s.Close())
			}
		})
		testkit.Retry(t, func() error { // The first one must notice a peer that comes after its own start.
			conn, err := net.Dial("tcp", c.configs[i].Listen)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	c.awaitLog(0, "a peer differs from this copy")
	c.awaitLog(1, "a peer differs from this copy")
	if _, err := server.Start(testkit.Soon(t), c.configs[2]); err == nil || !strings.Contains(err.Error(), "other keys than most of its peers") {
		t.Errorf("the third copy: %v", err)
	}
}

// listedAt returns the entry of a copy that has run.
func (c *peerCopies) listedAt(i int) enroll.Server {
	self, err := enroll.SelfIn(c.configs[i].Dir)
	noError(c.T, err)
	return self
}

func TestLongPeers_outlastLossesAndMoves(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newPeerCopies(t, cluster.Kind{Name: "room", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{fenceOf.Serve(func(ctx context.Context, _ int) (uint64, error) {
			fence, _ := cluster.Fence(ctx)
			return fence, nil
		})}, nil
	}})
	c.start(0, 1, 2)
	id, last := queueGreeting(t, c.greeter(0)), uint64(0)
	works := func(i int) {
		t.Helper()
		awaitGreeting(t, c.greeter(i), id)
		queueGreeting(t, c.greeter(i))
		testkit.Retry(t, func() error {
			fence, err := fenceOf.Call(testkit.Soon(t), c.servers[i].Node().Entity("room", "lobby"), 0)
			if err == nil && fence < last {
				t.Fatalf("the fencing number %d follows %d", fence, last)
			}
			last = max(last, fence)
			return err
		})
	}
	works(0)
	for i := range c.servers { // Each loss needs the vote of the copy that was lost before.
		c.lose(i)
		works((i + 1) % 3)
		c.start(i)
	}

	c.stop(2)
	c.lose(0, 1)
	c.begin(0, 1)
	c.awaitsThird()
	c.start(2)
	c.stop(2)
	works(0)

	c.stop(0, 1)
	c.move()
	c.start(0, 1, 2)
	works(1)

	c.stop(0)
	c.configs[0].Secret = rand.Text()
	if _, err := server.Start(testkit.Soon(t), c.configs[0]); !errors.Is(err, cluster.ErrDenied) {
		t.Errorf("a restart with a wrong secret: %v", err)
	}
}

func TestPeers_refuseSettingsThatCannotWork(t *testing.T) {
	t.Parallel()
	secret := rand.Text()
	for text, cfg := range map[string]server.Config{
		"Peers needs a secret": {Peers: "a.invalid,b.invalid"},
		"which needs Voters":   {Secret: secret, Peers: "all.invalid"},
		"has only 2 addresses": {Secret: secret, Peers: "a.invalid,b.invalid", Voters: 3},
		"two majorities":       {Secret: secret, Peers: "a.invalid,b.invalid", Voters: 1},
		"a cluster of its own": {Secret: secret, Voters: 3},
		"entry 2 is neither":   {Secret: secret, Peers: "a.invalid,b:x"},
	} {
		cfg.Dir, cfg.Listen = t.TempDir(), anyPort
		if _, err := server.Start(testkit.Soon(t), cfg); !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
}
