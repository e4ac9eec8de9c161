//go:build linux

package cluster_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/telemetry"
)

// G-22: an actor in a process is like any other; canceled, it ends when it is
// asked, without any signal, and leaves nothing.
func TestProcess_G06_G07_G22_likeAnyOther(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		var l testkit.Log
		n, other := w.with(cluster.Config{Name: "a", Logger: l.Logger()}), w.node("b")
		var id int
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
			var p *cluster.Portal
			if p, id, err = start(ctx, nursery, "actor", leaf); err != nil {
				return err
			}
			stillServes(w, p)
			stillServes(w, w.find(other, "actor"))
			if got, err := bagged.Call(telemetry.ExtractBaggage(ctx, "user=ann"), p, nil); got != "user=ann" {
				w.Errorf("its baggage is %q, %v, want user=ann", got, err)
			}
			nursery.Cancel(nil)
			return nil
		})
		if err != nil {
			w.Error(err)
		}
		w.mustBeGone(id)
		if strings.Contains(l.String(), "did not end when it was asked") {
			w.Errorf("it was not asked, or did not obey:\n%s", &l)
		}
		var got int
		err = n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
			got, err = double.Once(ctx, nursery, "once", leaf, cluster.Place{Process: true}, 21)
			return err
		})
		if got != 42 || err != nil {
			w.Errorf("once: %d, %v", got, err)
		}
	})
}

// G-14, G-15, G-27: an idle actor whose process dies is an error that names it and
// how it ended; its siblings end, and nobody finds it any more.
func TestProcess_G14_G15_G27_deathIsAnError(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		kill func(ctx context.Context, p *cluster.Portal, pid int) error
		want string
	}{
		"SIGKILL": {func(_ context.Context, _ *cluster.Portal, pid int) error { return syscall.Kill(pid, syscall.SIGKILL) }, "signal: killed"},
		"SIGTERM": {func(_ context.Context, _ *cluster.Portal, pid int) error { return syscall.Kill(pid, syscall.SIGTERM) }, "got signal terminated"},
		"exit": {func(ctx context.Context, p *cluster.Portal, _ int) error {
			_, err := exit.Call(ctx, p, 3)
			if err == nil {
				return errors.New("it lives on")
			}
			return nil
		}, "exit status 3"},
	} {
		t.Run(name, func(t *testing.T) {
			overNATS(t, func(w *world) {
				n, other := w.node("a"), w.node("b")
				var pids [2]int
				var dead *cluster.Portal
				err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
					if _, pids[0], err = start(ctx, nursery, "sibling", leaf); err != nil {
						return err
					}
					if dead, pids[1], err = start(ctx, nursery, "victim", leaf); err != nil {
						return err
					}
					if err := tt.kill(w.ctx(), dead, pids[1]); err != nil {
						return err
					}
					w.mustBeGone(pids[1]) // G-15: while the nursery is open.
					return nil
				})
				if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), "victim") || len(members(err)) != 1 {
					w.Errorf("got %v, want one error with %q that names the actor", err, tt.want)
				}
				if e, ok := errors.AsType[*cluster.Exited](err); ok && !e.Actor.Equal(dead.ID()) {
					w.Errorf("the error is of %v, want %v", e.Actor, dead.ID())
				}
				w.mustBeGone(pids[:]...)
				w.wantEvicted(other, "victim")
			})
		})
	}
}

// G-35: in a supervised nursery it starts again instead, in a new process.
func TestProcess_G35_startsAgain(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		n := w.node("a")
		err := n.Supervise(w.ctx(), cluster.Supervision{}, func(ctx context.Context, nursery *cluster.Nursery) error {
			_, first, err := start(ctx, nursery, "actor", leaf)
			if err != nil {
				return err
			}
			if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
				return err
			}
			w.mustBeGone(first)
			again, err := n.WaitFor(ctx, "actor")
			if err != nil {
				return err
			}
			second, err := pid.Call(ctx, again, cluster.None{})
			if second == first {
				w.Error("it is the same process")
			}
			nursery.Cancel(nil)
			return err
		})
		if err != nil {
			w.Error(err)
		}
	})
}

// G-23, G-24: who does not come up says why, at once, to who started it only.
func TestProcess_G23_G24_bootFailure(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		n := w.node("a")
		unknown := leaf
		unknown.Name = "unknown"
		for _, tt := range []struct {
			kind cluster.Kind
			env  string
			want string
			is   func(error) bool
		}{
			{leaf, crashEnv + "=1", "no such library", func(err error) bool {
				e, ok := errors.AsType[*cluster.Exited](err)
				return ok && e.Status == "exit status 2"
			}},
			{broken, "", errOwn.Error(), func(err error) bool {
				e, ok := errors.AsType[*cluster.RemoteError](err)
				return ok && e.Source.Name == "actor"
			}},
			{unknown, "", `no kind "unknown"`, func(err error) bool { return errors.Is(err, cluster.ErrMisuse) }},
		} {
			err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				_, err := nursery.Start(ctx, "actor", tt.kind, cluster.Place{Process: true, Env: []string{tt.env}, Output: io.Discard})
				if err == nil || !tt.is(err) || !strings.Contains(err.Error(), tt.want) {
					w.Errorf("kind %s: %v, want %q", tt.kind.Name, err, tt.want)
				}
				return nil
			})
			if err != nil {
				w.Errorf("the nursery: %v", err)
			}
		}
	})
}

// G-25: a start that is canceled leaves no process, and is no failure.
func TestProcess_G25_canceledWhileStarting(t *testing.T) {
	// Not parallel: it lists the children of this process.
	overNATS(t, func(w *world) {
		n := w.node("a")
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
			for _, after := range []time.Duration{0, time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond} {
				ctx, cancel := context.WithTimeoutCause(ctx, after, errOwn)
				p, err := nursery.Start(ctx, "actor", leaf, cluster.Place{Process: true})
				cancel()
				if err == nil { // It was faster.
					err = errors.Join(errOwn, p.Cancel(w.ctx(), nil))
				}
				if !errors.Is(err, errOwn) {
					w.Errorf("after %v: %v", after, err)
				}
			}
			return nil
		})
		if err != nil {
			w.Error(err)
		}
		if left := children(); len(left) > 0 {
			w.Errorf("processes %v are left", left)
		}
	})
}

// G-16, G-17: when the middle of a tree dies, so does what is below it, and its
// owner hears of one failure. A signal that can be obeyed is.
func TestProcess_G16_G17_middleDies(t *testing.T) {
	t.Parallel()
	for sig, want := range map[syscall.Signal]string{syscall.SIGKILL: "signal: killed", syscall.SIGINT: "got signal interrupt"} {
		t.Run(sig.String(), func(t *testing.T) {
			overNATS(t, func(w *world) {
				n := w.node("a")
				var above, below int
				err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
					if _, above, err = start(ctx, nursery, "middle", middle); err != nil {
						return err
					}
					if below, err = pid.Call(ctx, w.find(n, "leaf"), cluster.None{}); err != nil {
						return err
					}
					return syscall.Kill(above, sig)
				})
				if err == nil || !strings.Contains(err.Error(), want) || len(members(err)) != 1 {
					w.Errorf("got %v, want one error with %q", err, want)
				}
				w.mustBeGone(above, below)
			})
		})
	}
}

// G-19, G-20, G-21, J-25: who cannot be asked, since its process is frozen, is killed, also
// below others that must live long enough for it, and the first error stays as it is.
func TestLongProcess_G19_G20_G21_J25_frozen(t *testing.T) {
	testkit.LongOrRace(t)
	t.Parallel()
	for _, kind := range []cluster.Kind{leaf, middle} {
		t.Run(kind.Name, func(t *testing.T) {
			t.Parallel()
			overNATS(t, func(w *world) {
				var l testkit.Log
				cfg := quick("a")
				cfg.Logger = l.Logger()
				cfg.CancelGrace = time.Second // More, and the ladder would fit into the graces of those above; less is too short for a busy machine.
				n := w.with(cfg)
				var pids [2]int
				err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
					if _, pids[0], err = start(ctx, nursery, kind.Name, kind); err != nil {
						return err
					}
					l := w.find(n, "leaf")
					if pids[1], err = pid.Call(ctx, l, cluster.None{}); err != nil {
						return err
					}
					nursery.Go(func(ctx context.Context) error {
						_, err := freeze.Call(ctx, l, cluster.None{})
						return err
					})
					w.eventually(func() error {
						if state(pids[1]) != "T" {
							return errors.New("it is not frozen")
						}
						return nil
					})
					return errOwn
				})
				if !errors.Is(err, errOwn) {
					w.Errorf("got %v, want %v", err, errOwn)
				}
				w.mustBeGone(pids[:]...)
				// The middle lives until it has killed its leaf, and ends by itself.
				if killed := strings.Contains(l.String(), "did not end when it was asked"); killed != (kind.Name == "leaf") {
					w.Errorf("a had to kill its %s: %v\n%s", kind.Name, killed, &l)
				}
			})
		})
	}
}

// J-27: work that ignores its cancel ends with its process.
func TestProcess_J27_deafEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		n := w.with(quick("a"))
		var id int
		err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) (err error) {
			_, id, err = start(ctx, nursery, "stubborn", stubborn)
			nursery.Cancel(nil)
			return err
		})
		if err != nil && !errors.As(err, new(*cluster.TooSlow)) {
			w.Error(err)
		}
		w.mustBeGone(id)
	})
}

// G-31: a process is in the same cluster as its owner, logs as much, and
// has what its Place says.
func TestProcess_G31_inherits(t *testing.T) {
	overNATS(t, func(w *world) {
		t.Setenv(noteEnv, "inherited")
		for _, logs := range []bool{true, false} {
			var l, output testkit.Log
			cfg := cluster.Config{Name: "a"}
			if logs {
				cfg.Logger = l.Logger()
			}
			n := w.with(cfg)
			err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				defer nursery.Cancel(nil)
				for want, env := range map[string][]string{"inherited": nil, "own": {noteEnv + "=own"}} {
					p, err := nursery.Start(ctx, "actor", leaf, cluster.Place{Process: true, Env: env, Output: &output})
					if err != nil {
						return err
					}
					if got, err := note.Call(ctx, p, cluster.None{}); got != want || err != nil {
						w.Errorf("note: %q, %v; want %q", got, err, want)
					}
				}
				return nil
			})
			if err != nil || strings.Contains(output.String(), "node up") != logs {
				w.Errorf("%v; the owner logs: %v, and the process wrote:\n%s", err, logs, &output)
			}
		}
	})
}

// A process obeys nobody but who started it.
func TestProcess_obeysItsOwnerOnly(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		owner, stranger := w.node("owner"), w.node("stranger")
		order, end, err := cluster.StartShell(owner, doubler)
		if err != nil {
			w.Fatal(err)
		}
		if err := order(w.ctx(), stranger); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("a stranger got %v, want ErrMisuse", err)
		}
		if err := order(w.ctx(), owner); err != nil {
			w.Errorf("its owner got %v", err)
		}
		if err := order(w.ctx(), owner); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("a second order got %v, want ErrMisuse: there is one actor in each process", err)
		}
		if err := end(); err != nil {
			w.Error(err)
		}
	})
}
