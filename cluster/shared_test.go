package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

var (
	errTeardown = errors.New("teardown failed")
	errBroken   = errors.New("the resource broke")
)

// A depot shares resources that are numbered in the order of their opening, and
// writes down what happens to them.
type depot struct {
	cluster.Shared[string, int]
	opening, teardown time.Duration
	broken            func(int) (after time.Duration, cause error) // When resource n fails, if not nil.
	err               error                                        // Of every teardown.

	mu     sync.Mutex
	opened int
	live   map[string]int
	log    []string
}

func newDepot() *depot {
	d := &depot{live: make(map[string]int)}
	d.Open = d.hold
	return d
}

func (d *depot) note(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.log = append(d.log, fmt.Sprintf(format, args...))
}

func (d *depot) hold(ctx context.Context, key string, use func(context.Context, int) error) error {
	select {
	case <-time.After(d.opening):
	case <-ctx.Done():
		d.note("%s: %v", key, context.Cause(ctx))
		return ctx.Err()
	}
	d.mu.Lock()
	d.opened++
	n := d.opened
	d.live[key]++
	if d.live[key] > 1 {
		d.log = append(d.log, key+" is open twice")
	}
	d.mu.Unlock()
	d.note("open %s %d", key, n)
	if d.broken != nil {
		if after, cause := d.broken(n); cause != nil {
			var stop context.CancelFunc
			ctx, stop = context.WithTimeoutCause(ctx, after, cause)
			defer stop()
		}
	}
	err := use(ctx, n)
	d.note("used %s %d: %v", key, n, err)
	time.Sleep(d.teardown)
	d.mu.Lock()
	d.live[key]--
	d.mu.Unlock()
	d.note("closed %s %d", key, n)
	if d.err != nil {
		return d.err
	}
	return err
}

// expect compares what happened with want.
func (d *depot) expect(t *testing.T, want ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.log, want) {
		t.Errorf("got:\n  %s\nwant:\n  %s", strings.Join(d.log, "\n  "), strings.Join(want, "\n  "))
	}
}

// A visit is one Use and what came of it.
type visit struct {
	key     string
	at      time.Duration // When it comes.
	stays   time.Duration // How long its body takes, unless its ctx is done.
	cancels time.Duration // When its ctx is canceled; zero: never.
	fails   error         // What its body returns, if not nil.

	ran, first bool
	v          int
	cause      error // Of the body's ctx.
	err        error // Of Use.
	left       time.Duration
}

// visits carries out all visits at once and waits for them.
func (d *depot) visits(t *testing.T, all ...*visit) {
	begin := time.Now()
	var tasks sync.WaitGroup
	for _, v := range all {
		tasks.Go(func() {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			if v.cancels > 0 {
				time.AfterFunc(v.cancels, func() { cancel(errOutside) })
			}
			time.Sleep(v.at)
			v.err = d.Use(ctx, v.key, func(ctx context.Context, n int, first bool) error {
				v.ran = true
				v.v = n
				v.first = first
				defer func() { v.cause = context.Cause(ctx) }()
				if v.stays > 0 { // Timers that are due at once crash the race detector in a bubble: golang/go#76691.
					select {
					case <-time.After(v.stays):
					case <-ctx.Done():
					}
				}
				if v.fails != nil {
					return v.fails
				}
				return ctx.Err()
			})
			v.left = time.Since(begin)
		})
	}
	tasks.Wait()
}

func (v *visit) expect(t *testing.T, n int, err error, left time.Duration) {
	t.Helper()
	if v.v != n || v.err != err || v.left != left {
		t.Errorf("visit of %s at %v: got resource %d, %v, and left at %v; want %d, %v, %v", v.key, v.at, v.v, v.err, v.left, n, err, left)
	}
}

const sec = time.Second

// Entered once, all others get a hit; the last one's exit waits for the teardown.
func TestShared_E30_enteredOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.opening, d.teardown = sec, sec
		first := &visit{key: "k", stays: 3 * sec}
		last := &visit{key: "k", at: 2 * sec, stays: 4 * sec}
		all := []*visit{first, last}
		for i := range 20 {
			all = append(all, &visit{key: "k", at: sec/2 + time.Duration(i), stays: sec})
		}
		d.visits(t, all...)
		first.expect(t, 1, nil, 4*sec)
		last.expect(t, 1, nil, 7*sec)
		for i, v := range all {
			if v.v != 1 || v.err != nil || v.first != (v == first) {
				t.Errorf("user %d: resource %d, first %v, %v; want resource 1, first only for user 0", i, v.v, v.first, v.err)
			}
		}
		d.expect(t, "open k 1", "used k 1: <nil>", "closed k 1")
	})
}

// Whoever comes during the teardown waits for it, and gets a fresh resource;
// of several, all the same one.
func TestShared_E30_reentryDuringTeardownGetsAFreshOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.teardown = 2 * sec
		one := &visit{key: "k", stays: sec}
		two := &visit{key: "k", at: 2 * sec, stays: 5 * sec}
		three := &visit{key: "k", at: 2*sec + 1, stays: sec}
		leaver := &visit{key: "k", at: 2 * sec, cancels: 2*sec + sec/2}
		d.visits(t, one, two, three, leaver)
		one.expect(t, 1, nil, 3*sec)
		two.expect(t, 2, nil, 10*sec)
		three.expect(t, 2, nil, 4*sec)
		leaver.expect(t, 0, errOutside, 2*sec+sec/2)
		if two.first == three.first {
			t.Errorf("%v and %v were first, want one", two.first, three.first)
		}
		d.expect(t, "open k 1", "used k 1: <nil>", "closed k 1", "open k 2", "used k 2: <nil>", "closed k 2")
	})
}

// Keys have nothing to do with each other: neither opening nor teardown waits.
func TestShared_E30_keysAreIndependent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.opening, d.teardown = 2*sec, 2*sec
		a := &visit{key: "a", stays: sec}
		b := &visit{key: "b", at: sec, stays: sec}
		d.visits(t, a, b)
		a.expect(t, 1, nil, 5*sec)
		b.expect(t, 2, nil, 6*sec)
		if !a.first || !b.first {
			t.Error("each should have been the first of its key")
		}
	})
}

// The teardown's failure reaches the last user, and nobody else.
func TestShared_E30_teardownErrorReachesTheLastUser(t *testing.T) {
	t.Parallel()
	bodyErr := errors.New("own")
	for _, c := range []struct {
		name string
		last visit
		want string
	}{
		{"alone", visit{stays: 3 * sec}, "teardown failed"},
		{"instead of its cancellation", visit{stays: 9 * sec, cancels: 3 * sec}, "teardown failed"},
		{"with its failure", visit{stays: 3 * sec, fails: bodyErr}, "own\nteardown failed"},
		{"with its failure, canceled", visit{stays: 9 * sec, cancels: 3 * sec, fails: bodyErr}, "own\nteardown failed"},
		{"once, if it is the same", visit{stays: 3 * sec, fails: errTeardown}, "teardown failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDepot()
				d.err, d.teardown = errTeardown, sec
				early, last := &visit{key: "k", stays: sec}, c.last
				last.key = "k"
				d.visits(t, early, &last)
				early.expect(t, 1, nil, sec)
				if last.err == nil || last.err.Error() != c.want || !errors.Is(last.err, errTeardown) || last.left != 4*sec {
					t.Errorf("the last user got %v at %v, want %q after the teardown", last.err, last.left, c.want)
				}
			})
		})
	}
}

// A user that is canceled leaves with the cause; the last one still waits for
// the teardown.
func TestShared_E30_canceledUsersLeave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.teardown = sec
		one := &visit{key: "k", stays: 9 * sec, cancels: sec}
		two := &visit{key: "k", stays: 9 * sec, cancels: 2 * sec}
		d.visits(t, one, two)
		one.expect(t, 1, errOutside, sec)
		two.expect(t, 1, errOutside, 3*sec)
		d.expect(t, "open k 1", "used k 1: <nil>", "closed k 1")
	})
}

// Opening is nobody's own: if the first gives up, it goes on for the others, of
// whom one is the first.
func TestShared_E30_canceledFirstUserLeavesTheOpeningToTheNext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.opening = 3 * sec
		gone := &visit{key: "k", cancels: sec}
		next := &visit{key: "k", at: sec / 2, stays: sec}
		third := &visit{key: "k", at: 2 * sec, stays: sec}
		d.visits(t, gone, next, third)
		gone.expect(t, 0, errOutside, sec)
		next.expect(t, 1, nil, 4*sec)
		third.expect(t, 1, nil, 4*sec)
		if gone.ran || !next.first || third.first {
			t.Errorf("first: %v, %v, %v; want the second, the eldest who was there", gone.first, next.first, third.first)
		}
	})
}

// Who gives up at the very moment of the opening either has left, or runs its
// body; of those who run, one is the first.
func TestShared_E30_canceledWhileOpened(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for range 300 {
			ctx, cancel := context.WithCancelCause(t.Context())
			s := cluster.Shared[string, int]{Open: func(ctx context.Context, _ string, use func(context.Context, int) error) error {
				time.Sleep(sec)
				cancel(errOutside)
				return use(ctx, 1)
			}}
			var firsts, ran atomic.Int32
			body := func(_ context.Context, _ int, first bool) error {
				ran.Add(1)
				if first {
					firsts.Add(1)
				}
				return nil
			}
			var tasks sync.WaitGroup
			tasks.Go(func() {
				if err := s.Use(ctx, "k", body); err != nil && err != errOutside {
					t.Errorf("the canceled user got %v", err)
				}
			})
			tasks.Go(func() {
				time.Sleep(sec / 2)
				if err := s.Use(t.Context(), "k", body); err != nil {
					t.Errorf("the other user got %v", err)
				}
			})
			tasks.Wait()
			if ran.Load() == 0 || firsts.Load() != 1 {
				t.Fatalf("%d bodies ran, %d of them first, want one first", ran.Load(), firsts.Load())
			}
		}
	})
}

// If all who waited for an opening give up, it is canceled because of the last
// one's cause, and the key is free.
func TestShared_E30_openingThatNobodyWaitsForIsCanceled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.opening = 5 * sec
		one := &visit{key: "k", cancels: sec}
		two := &visit{key: "k", cancels: 2 * sec}
		later := &visit{key: "k", at: 3 * sec, stays: sec}
		d.visits(t, one, two, later)
		one.expect(t, 0, errOutside, sec)
		two.expect(t, 0, errOutside, 2*sec)
		later.expect(t, 1, nil, 9*sec)
		d.expect(t, "k: canceled from outside", "open k 1", "used k 1: <nil>", "closed k 1")
	})
}

// An opening that ignores its cancel and succeeds finds nobody, and is closed.
func TestShared_E30_openedTooLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		served := make(chan error, 1)
		s := cluster.Shared[bool, int]{Open: func(ctx context.Context, shielded bool, use func(context.Context, int) error) error {
			time.Sleep(2 * sec)
			if shielded {
				ctx = context.WithoutCancel(ctx)
			}
			served <- use(ctx, 1)
			return errTeardown
		}}
		for i := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), sec)
			err := s.Use(ctx, i%2 == 0, func(context.Context, int, bool) error { t.Error("the body ran"); return nil })
			if err != errTeardown {
				t.Errorf("got %v, want %v in place of the cancellation", err, errTeardown)
			}
			if err := <-served; err != nil {
				t.Errorf("use returned %v, want nothing", err)
			}
			cancel()
		}
	})
}

// An opening that fails fails for all who wait; the next one tries again.
func TestShared_E30_failedOpening(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		hold, tries := d.Open, 0
		d.Open = func(ctx context.Context, key string, use func(context.Context, int) error) error {
			if tries++; tries == 1 {
				time.Sleep(sec)
				return errBroken
			}
			return hold(ctx, key, use)
		}
		one, two := &visit{key: "k"}, &visit{key: "k", at: sec / 2}
		later := &visit{key: "k", at: sec + 1, stays: sec}
		d.visits(t, one, two, later)
		one.expect(t, 0, errBroken, sec)
		two.expect(t, 0, errBroken, sec)
		later.expect(t, 1, nil, 2*sec+1)
		if one.ran || two.ran {
			t.Error("a body ran without a resource")
		}
	})
}

// If the resource fails in use, every user is told why, once; who comes next
// waits until they are gone, and gets a fresh one.
func TestShared_E30_failureInUseEndsAllUsers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.teardown = sec
		d.broken = func(n int) (time.Duration, error) {
			if n == 1 {
				return 2 * sec, errBroken
			}
			return 0, nil
		}
		one := &visit{key: "k", stays: 9 * sec}
		two := &visit{key: "k", at: sec, stays: 9 * sec}
		left := &visit{key: "k", stays: sec}
		next := &visit{key: "k", at: 2*sec + 1, stays: sec}
		d.visits(t, one, two, left, next)
		left.expect(t, 1, nil, sec)
		next.expect(t, 2, nil, 5*sec)
		for _, v := range []*visit{one, two} {
			if v.err != errBroken || v.cause != errBroken {
				t.Errorf("got %v, the body's cause being %v; want %v", v.err, v.cause, errBroken)
			}
		}
		if min(one.left, two.left) != 2*sec || max(one.left, two.left) != 3*sec {
			t.Errorf("left at %v and %v, want at once, and after the teardown", one.left, two.left)
		}
		d.expect(t, "open k 1", "used k 1: the resource broke", "closed k 1", "open k 2", "used k 2: <nil>", "closed k 2")
	})
}

// A failure in use and one of the teardown are both told.
func TestShared_E30_failureInUseAndTeardown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDepot()
		d.err = errTeardown
		d.broken = func(int) (time.Duration, error) { return sec, errBroken }
		v := &visit{key: "k", stays: 9 * sec}
		d.visits(t, v)
		if !errors.Is(v.err, errBroken) || !errors.Is(v.err, errTeardown) {
			t.Errorf("got %v, want both", v.err)
		}
	})
}
