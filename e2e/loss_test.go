//go:build unix

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// More endpoints of e2e/peer.
const (
	count = cluster.Task[cluster.None, cluster.None, int, int, cluster.None]("count")
	nap   = cluster.Func[cluster.None, cluster.None]("nap")
	hold  = cluster.Task[string, cluster.None, cluster.None, cluster.None, cluster.None]("hold")
)

type counting = cluster.Parent[int, int, cluster.None]

// strikes are what may befall a process. Afterwards it is gone, or it goes on, and
// is to know that its links are lost.
var strikes = map[string]syscall.Signal{"kill": syscall.SIGKILL, "stop": syscall.SIGSTOP}

// strike sends sig to p. The function that it returns lets p go on, if it can.
func strike(t *testing.T, p *program, sig syscall.Signal) (resume func()) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
	return func() {
		if sig == syscall.SIGSTOP {
			if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// isLost checks that err says that the link with a node is lost.
func isLost(t *testing.T, who string, err error, node string) {
	t.Helper()
	if l, ok := errors.AsType[*cluster.LinkLost](err); !ok || l.Peer.Name != node || errors.Is(err, context.Canceled) {
		t.Errorf("%s: %v, want that the link with %s is lost", who, err, node)
	}
}

// H-02, H-03, H-04, H-05, H-06 across processes: the peer's process is killed, or
// stopped, while openers wait for its result, for a message, for something else,
// in a call and in a Send. Each is told that the link is lost. A process that
// goes on afterwards learns the same.
func TestLoss_H02_H03_H04_H05_H06_peerProcess(t *testing.T) {
	t.Parallel()
	for name, sig := range strikes {
		t.Run(name, func(t *testing.T) {
			l := startLocal(t)
			p := start(t, []string{usualLinks}, "peer", "--join", l.nats, "--name", "node-of-sleeper", "--actor", "sleeper")
			p.prints(1, `"ready"`)
			root := l.joinWith(cluster.Config{Name: "root"})
			sleeper, err := root.Find(soon(t), "sleeper")
			if err != nil {
				t.Fatal(err)
			}
			var up, down sync.WaitGroup
			var mu sync.Mutex
			ends := make(map[string]error)
			waiting := func(who string, run func() error) {
				down.Go(func() {
					err := run()
					mu.Lock()
					defer mu.Unlock()
					ends[who] = err
				})
			}
			for who, wait := range waits {
				up.Add(1)
				waiting(who, func() error {
					_, err := count.Open(soon(t), sleeper, cluster.None{}, func(ctx context.Context, c *counting, _ cluster.None) error {
						up.Done()
						return wait(ctx, c)
					})
					return err
				})
			}
			waiting("call", func() error { _, err := nap.Call(soon(t), sleeper, cluster.None{}); return err })
			p.prints(1, `"napping"`)
			up.Wait()
			begun := time.Now()
			resume := strike(t, p, sig)
			down.Wait()
			t.Logf("all told after %v", time.Since(begun).Round(time.Millisecond))
			for who, err := range ends {
				isLost(t, who, err, "node-of-sleeper")
			}
			resume()
			if sig == syscall.SIGSTOP {
				for i := range len(waits) {
					if e := p.ended(i+1, "count"); !strings.Contains(e.Err, "link to root lost") || e.By != "root" {
						t.Errorf("a task of the process that went on: %+v", e)
					}
				}
				if e := p.ended(1, "nap"); !strings.Contains(e.Err, "link to root lost") {
					t.Errorf("the call of the process that went on: %+v", e)
				}
			}
		})
	}
}

// waits are ways to wait for a task that counts.
var waits = map[string]func(ctx context.Context, c *counting) error{
	"result": func(ctx context.Context, c *counting) error {
		_, err := c.Result(context.WithoutCancel(ctx))
		return err
	},
	"message": func(ctx context.Context, c *counting) error {
		for _, err := range c.All(context.WithoutCancel(ctx)) {
			return err
		}
		return errors.New("a clean end")
	},
	"elsewhere": func(ctx context.Context, _ *counting) error { <-ctx.Done(); return context.Cause(ctx) },
	"send": func(ctx context.Context, c *counting) error {
		for n := 0; ; n++ {
			if err := next(ctx, c, n); err != nil {
				return err
			}
		}
	},
}

// next sends a number and takes the next one.
func next(ctx context.Context, c *counting, n int) error {
	if err := c.Send(ctx, n); err != nil {
		return err
	}
	for got, err := range c.All(ctx) {
		if err == nil && got != n+1 {
			err = fmt.Errorf("got %d, want %d", got, n+1)
		}
		return err
	}
	return errors.New("a clean end")
}

// H-07, H-08, H-09 across processes: the opener's process is killed, or stopped,
// while the task idles, receives and sends. The task ends with LinkLost, by its
// opener; the actor and who else uses it do not notice.
func TestLoss_H07_H08_H09_openerProcess(t *testing.T) {
	t.Parallel()
	for name, sig := range strikes {
		t.Run(name, func(t *testing.T) {
			l := startLocal(t)
			peers := startPeers(l, []string{usualLinks})
			root := l.joinWith(cluster.Config{Name: "root"})
			sleeper, err := root.Find(soon(t), "sleeper")
			if err != nil {
				t.Fatal(err)
			}
			_, err = count.Open(soon(t), sleeper, cluster.None{}, func(ctx context.Context, c *counting, _ cluster.None) error {
				return errors.Join(next(ctx, c, 1), openersEnd(t, root, peers, sig), next(ctx, c, 2), errDone)
			})
			if !errors.Is(err, errDone) || errors.As(err, new(*cluster.LinkLost)) {
				t.Errorf("the other client: %v", err)
			}
		})
	}
}

var errDone = errors.New("done")

// openersEnd has just_caller hold three tasks of the sleeper's, and strikes it.
func openersEnd(t *testing.T, root *cluster.Node, peers map[string]*program, sig syscall.Signal) error {
	t.Helper()
	caller, err := root.Find(soon(t), "just_caller")
	if err != nil {
		return err
	}
	var up, down sync.WaitGroup
	tasks := []string{"sleep", "count", "pour"}
	for _, task := range tasks {
		up.Add(1)
		down.Go(func() {
			_, err := hold.Open(soon(t), caller, task, func(ctx context.Context, _ *idle, _ cluster.None) error {
				up.Done()
				<-ctx.Done()
				return ctx.Err()
			})
			isLost(t, "who had "+task+" opened", err, "node-of-just_caller")
		})
	}
	up.Wait()
	resume := strike(t, peers["just_caller"], sig)
	for _, task := range tasks {
		if e := peers["sleeper"].ended(1, task); !strings.Contains(e.Err, "link to node-of-just_caller lost") || e.By != "just_caller" {
			t.Errorf("%s: %+v, want that the link with just_caller is lost", task, e)
		}
	}
	down.Wait()
	resume()
	if sig == syscall.SIGSTOP {
		for i := range tasks {
			if e := peers["just_caller"].ended(i+1, "hold"); !strings.Contains(e.Err, "lost") {
				t.Errorf("an opener that went on: %+v", e)
			}
		}
	}
	return nil
}
