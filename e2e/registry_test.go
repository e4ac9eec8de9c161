//go:build unix

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// an interrupt of a process takes its actors out of the registry, which
// is another process, whether they idle or stream; the registrar stays, and so
// does who was streamed with.
func TestLongRegistry_A06_A07_interruptedProcessLeaves(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for what, stream := range map[string]bool{"idle": false, "streaming": true} {
		for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
			t.Run(what+" "+sig.String(), func(t *testing.T) {
				r := serve(t, "--name", "r1")
				sleeper := r.peer("node-of-sleeper", "sleeper")
				r.peer("node-of-caller", "just_caller")
				n := r.join("root")
				if stream {
					caller, err := n.Find(soon(t), "just_caller")
					if err != nil {
						t.Fatal(err)
					}
					var up, down sync.WaitGroup
					for range 2 {
						up.Add(1)
						down.Go(func() {
							_, err := hold.Open(soon(t), caller, "count", func(ctx context.Context, _ *idle, _ cluster.None) error {
								up.Done()
								<-ctx.Done()
								return ctx.Err()
							})
							if err == nil {
								t.Error("who streamed with the interrupted got no error")
							}
						})
					}
					up.Wait()
					defer down.Wait()
				}
				begun := time.Now()
				sleeper.stop(sig)
				askUntil(t, "removal of the sleeper", func() bool { return slices.Equal(r.actors(), []string{"just_caller"}) })
				if d := time.Since(begun); d > 5*time.Second {
					t.Errorf("its name was there for %v more, want 5s at most", d)
				}
				if got := r.members(); !slices.Equal(got, []string{"r1"}) {
					t.Errorf("registrars are %q, want r1", got)
				}
				if _, err := n.Find(soon(t), "sleeper"); !errors.Is(err, cluster.ErrNotFound) {
					t.Errorf("Find of the interrupted = %v, want nobody", err)
				}
			})
		}
	}
}

// A-18, across processes: a process that is stopped lives and is not found; when
// it goes on, it is.
func TestRegistry_A18_stoppedProcess(t *testing.T) {
	t.Parallel()
	r := serve(t)
	p := r.peer("n", "sleeper")
	n := r.join("root")
	if _, err := n.Find(soon(t), "sleeper"); err != nil {
		t.Fatal(err)
	}
	resume := strike(t, p, syscall.SIGSTOP)
	testkit.Eventually(t, "stop of the process", func() bool { return stopped(p.cmd.Process.Pid) })
	begun := time.Now()
	if got, err := n.Find(soon(t), "sleeper"); !errors.Is(err, cluster.ErrUnreachable) {
		t.Errorf("Find of the stopped = %v, %v, want that it does not answer", got, err)
	}
	t.Logf("given up after %v", time.Since(begun).Round(time.Millisecond))
	askUntil(t, "removal from the list", func() bool { return len(r.actors()) == 0 })
	t.Logf("not listed after %v", time.Since(begun).Round(time.Millisecond))
	resume()
	askUntil(t, "return to the list", func() bool { return slices.Equal(r.actors(), []string{"sleeper"}) })
	testkit.Eventually(t, "being found again", func() bool { _, err := n.Find(soon(t), "sleeper"); return err == nil })
}

// stopped reports whether SIGSTOP has arrived; where that cannot be seen, it has.
func stopped(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, after, _ := strings.Cut(string(stat), ") ")
	return err != nil || strings.HasPrefix(after, "T")
}

// a process that was killed is evicted though nobody looks for it: what the
// registrar tells its watchers says when.
func TestRegistry_A20_killedProcess(t *testing.T) {
	t.Parallel()
	r := serve(t)
	w := start(t, nil, "registrar", "watch", "-o", "json", "--registrar", r.HTTP)
	p := r.peer("n", "sleeper")
	w.prints(1, `"actor":\{"name":"sleeper"`)
	begun := time.Now()
	strike(t, p, syscall.SIGKILL)
	w.prints(1, `"type":"actor_evicted"`)
	t.Logf("evicted after %v", time.Since(begun).Round(time.Millisecond))
	if got := r.actors(); len(got) > 0 {
		t.Errorf("listed are %q, want nobody", got)
	}
}

// many processes with an actor of one name: all of them start, waiting finds
// one, all are canceled together, and nothing is left of them.
func TestLongRegistry_A41_manyNamesakes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, many := range []int{2, 4, 8} {
		t.Run(fmt.Sprint(many), func(t *testing.T) {
			r := serve(t)
			var all []*program
			for i := range many { // Side by side.
				all = append(all, start(t, nil, "peer", "--join", r.NATS, "--name", fmt.Sprintf("node-%d", i), "--actor", "sleeper"))
			}
			n := r.join("root")
			if _, err := n.WaitFor(soon(t), "sleeper"); err != nil {
				t.Fatal(err)
			}
			for _, p := range all {
				p.prints(1, `"ready"`)
			}
			found := findAll(t, n, "sleeper", many)
			begun := time.Now()
			err := n.Nursery(soon(t), func(ctx context.Context, nursery *cluster.Nursery) error {
				for _, p := range found {
					nursery.Go(func(ctx context.Context) error {
						_, err := count.Open(ctx, p, cluster.None{}, func(ctx context.Context, c *counting, _ cluster.None) error {
							return errors.Join(next(ctx, c, 1), p.Cancel(ctx, errDone))
						})
						if c := new(cluster.Canceled); !errors.As(err, &c) || !c.Canceller.Equal(n.ID()) {
							return fmt.Errorf("a namesake's task ended with %w", err)
						}
						return nil
					})
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			for _, p := range all {
				p.stop(syscall.SIGTERM)
				if alive(p.cmd.Process.Pid) {
					t.Errorf("process %d is left", p.cmd.Process.Pid)
				}
			}
			if d := time.Since(begun); d > 15*time.Second+time.Duration(many)*5*time.Second {
				t.Errorf("it took %v", d)
			}
			askUntil(t, "an empty list", func() bool { return len(r.actors()) == 0 })
		})
	}
}
