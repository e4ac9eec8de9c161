//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// bounce sends every message back.
const bounce = cluster.Task[cluster.None, cluster.None, []byte, []byte, cluster.None]("bounce")

func serveBounce(ctx context.Context, c *cluster.Child[cluster.None, []byte, []byte], _ cluster.None) (none cluster.None, err error) {
	if err := c.Started(ctx, none); err != nil {
		return none, err
	}
	for message, err := range c.All(ctx) {
		if err == nil {
			err = c.Send(ctx, message)
		}
		if err != nil {
			return none, err
		}
	}
	return none, nil
}

// A conversation is a context between two nodes of its own, in which messages go back and forth.
type conversation struct {
	parent, child int    // the registrars of the nodes
	direct        string // Config.Direct
	size, ahead   int    // bytes of a message; how many are under way

	log     testkit.Log // of both nodes
	answers atomic.Int64
	ended   atomic.Bool
}

// One of three registrars freezes while one node of a context uses it, or both do. The contexts go on while
// the nodes wait for it, and after they have moved to another one.
func TestLongSilentRegistrar_endsNoContext(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const frozen = 2
	registrars, _ := threeRegistrars(t)
	all := []*conversation{
		{parent: 0, child: frozen, direct: cluster.DirectOff, size: 1, ahead: 1},
		{parent: frozen, child: frozen, direct: cluster.DirectOff, size: 1, ahead: 1},
		{parent: frozen, child: 1, direct: cluster.DirectOff, size: 256 << 10, ahead: 32}, // It fills the socket.
		{parent: 0, child: frozen, size: 1, ahead: 1},
		{parent: frozen, child: frozen, size: 1, ahead: 1},
	}
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for i, c := range all {
		actor := c.start(t, fmt.Sprint("bouncer-", i), registrars)
		wg.Go(func() {
			err := c.talk(ctx, actor)
			if ctx.Err() == nil {
				t.Errorf("conversation %d has ended: %v\n%s", i, err, c.log.String())
			}
			c.ended.Store(true)
		})
	}
	goOn := func() {
		for _, c := range all {
			want := c.answers.Load() + 50
			testkit.Eventually(t, "more answers", func() bool { return c.ended.Load() || c.answers.Load() >= want })
		}
	}
	goOn()
	registrars[frozen].signal(syscall.SIGSTOP)
	defer registrars[frozen].signal(syscall.SIGCONT)
	for _, c := range all {
		connections := 2
		if c.parent == c.child {
			connections = 4
		}
		testkit.Eventually(t, "the move to another registrar", func() bool { return strings.Count(c.log.String(), "broker connection restored") >= connections })
	}
	goOn()
}

// start starts both nodes, and returns the parent's portal to the actor.
func (c *conversation) start(t *testing.T, name string, registrars [3]*registrar) *cluster.Portal {
	t.Helper()
	join := func(r *registrar) *cluster.Node {
		n, err := cluster.Start(soon(t), cluster.Config{
			Join: r.NATS, Direct: c.direct, Logger: c.log.Logger(), Buffer: cluster.Buffer{Overrun: cluster.OverrunBlocks},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	if _, err := join(registrars[c.child]).Spawn(soon(t), name, bounce.Serve(serveBounce)); err != nil {
		t.Fatal(err)
	}
	return findAll(t, join(registrars[c.parent]), name, 1)[0]
}

// talk sends a message for each that comes back, until the context ends.
func (c *conversation) talk(ctx context.Context, actor *cluster.Portal) error {
	message := make([]byte, c.size)
	_, err := bounce.Open(ctx, actor, cluster.None{}, func(ctx context.Context, p *cluster.Parent[[]byte, []byte, cluster.None], _ cluster.None) error {
		for range c.ahead {
			if err := p.Send(ctx, message); err != nil {
				return err
			}
		}
		for _, err := range p.All(ctx) {
			if err == nil {
				c.answers.Add(1)
				<-time.After(5 * time.Millisecond) // Otherwise the conversations take all processors.
				err = p.Send(ctx, message)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return err
}
