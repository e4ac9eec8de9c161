package manager

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A shim stands for a pool, whose clock and processes cannot be in a bubble. It holds the deadlines of one run, and
// passes one only when it is told to.
type shim struct {
	lostAfter time.Duration // Of the function.
	slept     atomic.Int64  // For how long the machine has been suspended.
	isBusy    atomic.Bool

	mu        sync.Mutex // Guards what follows.
	deadlines pool.Deadlines
	passed    error
}

const ladder = 7 * time.Second

func (s *shim) install(m *Manager) {
	m.actors.enforcer = func(identity.UUID) enforcer { return s }
	m.now = s.now
}

func (s *shim) now() process.Instant { return process.Instant(time.Now().UnixNano() + s.slept.Load()) }

func (s *shim) RunPolicy(string) pool.RunPolicy {
	return pool.RunPolicy{IsEnforced: true, Grace: ladder, LostAfter: s.lostAfter}
}

func (s *shim) HasWorker(identity.UUID) bool { return s.isBusy.Load() }

func (s *shim) guard(_ identity.UUID, d pool.Deadlines) guard {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadlines = d
	return s
}

func (s *shim) Extend(lease process.Instant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadlines.Lease = lease
}

func (s *shim) pass(deadline error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passed = deadline
	time.AfterFunc(0, func() { s.deadlines.Cancel(deadline) })
}

func (s *shim) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.passed
}

func (s *shim) Expire() { s.pass(pool.ErrLeaseEnded) }
func (*shim) Close()    {}

// left returns how long the lease still lasts.
func (s *shim) left() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deadlines.Lease.Sub(s.now())
}

var leased = job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{LostAfter: time.Minute}}

func TestLease_isTheFirstThatIsSet(t *testing.T) {
	t.Parallel()
	const (
		a = time.Minute
		b = 2 * time.Minute
		c = 3 * time.Minute
	)
	for _, tc := range []struct {
		run, function, machine time.Duration
		group                  string
		want                   time.Duration
	}{
		{a, b, c, "g", a},
		{0, b, c, "g", b},
		{0, 0, c, "", c},
		{0, 0, 0, "g", runopt.DefaultLostAfter},
		{0, 0, 0, "", 0},
		{0, runopt.NeverLost, c, "g", 0},
		{runopt.NeverLost, b, c, "g", 0},
	} {
		for _, lacksLimits := range []bool{false, true} {
			s := &shim{lostAfter: tc.function}
			inWorld(t, Limits{}, func(w *world) {
				spec := job.Spec{Endpoint: "count", Arg: []byte("20"), Options: runopt.Options{LostAfter: tc.run, Group: tc.group, Timeout: time.Hour}}
				d := w.offerSpec(spec, func(d *dispatcher) {
					if lacksLimits { // A stored entry may have none.
						d.waiting.Limits = nil
					}
				})
				time.Sleep(35 * time.Second)
				_, ended := d.heard()
				if len(ended) != 1 || ended[0].Run.LostAfter != tc.want || ended[0].Run.KilledAfter != time.Hour+ladder {
					w.Errorf("%+v: the ends are %+v", tc, ended)
				}
				if d.renewals > 4 || (d.renewals == 0) != (tc.want == 0) {
					w.Errorf("%+v: %d renewals for 20 seconds of work", tc, d.renewals)
				}
			}, s.install, WithLostAfter(tc.machine))
		}
	}
}

func TestLease_isNotDeclaredForWorkThatNoShimKills(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.withoutSlots()
		w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{Group: "g"}}).heard()
		e := w.manager.actors.enforcement(w.actor.ID().UUID, []string{"count"})
		if run := w.manager.Runs()[0]; run.LostAfter != 0 || run.KilledAfter != 0 || e.Leases || e.Timeouts {
			w.Errorf("the node promises %+v, and has %+v", e, run)
		}
	})
}

func TestLease_isRefusedForWorkThatNoShimKills(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.withoutSlots()
		const why = "math on node far cannot enforce a lease"
		if _, err := w.try(leased); !job.IsRefusal(w.actor, &leased, err) || !strings.Contains(err.Error(), why) {
			w.Errorf("a start gets %v, want a refusal", err)
		}
		if _, ended := w.offerSpec(leased).heard(); len(ended) != 1 || !strings.HasPrefix(ended[0].Run.Reason, "never begun: "+why) {
			w.Errorf("a queued run has the ends %+v", ended)
		}
	})
}

func TestLease_aRunIsReturnedIfItsPoolIsGone(t *testing.T) {
	t.Parallel()
	var isGone atomic.Bool
	find := func(identity.UUID) enforcer {
		if isGone.Load() {
			return nil
		}
		return new(shim)
	}
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 2*time.Second)
		time.Sleep(1500 * time.Millisecond)
		isGone.Store(true)
		if returned, _ := d.heard(); len(returned) != 1 {
			w.Errorf("the node returns %v, and has %+v", returned, w.manager.Runs())
		}
	}, new(shim).install, func(m *Manager) { m.actors.enforcer = find })
}

func TestLease_R12_countsFromTheRequest(t *testing.T) {
	t.Parallel()
	s := new(shim)
	inWorld(t, Limits{}, func(w *world) {
		const delay = 2 * time.Second
		w.offerSpec(leased, func(d *dispatcher) { d.stall, d.delay = delay, delay })
		for len(w.manager.Runs()) == 0 {
			time.Sleep(100 * time.Millisecond)
		}
		for range 200 {
			if left := s.left(); left > time.Minute-delay || left < 50*time.Second {
				w.Fatalf("the lease lasts for %v more", left)
			}
			time.Sleep(500 * time.Millisecond)
		}
	}, s.install)
}

func TestLease_R12_isNotRevived(t *testing.T) {
	t.Parallel()
	s := new(shim)
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(leased)
		d.heard()
		d.change(func() { d.isAway = true })
		time.Sleep(time.Minute)
		d.change(func() { d.isAway = false })
		d.heard()
		if left := s.left(); left > 0 {
			w.Errorf("the lease lasts for %v more", left)
		}
	}, s.install)
}

func TestLease_R12_endsWithAVerdict(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		_, ended := w.offerSpec(leased, func(d *dispatcher) { d.hasVerdict = true }).heard()
		if len(ended) != 1 || ended[0].Run.State != journal.RunLost || !strings.Contains(ended[0].Run.Reason, "lease of 1m; check") {
			w.Errorf("the ends are %+v", ended)
		}
	}, new(shim).install)
}

func TestLease_R13_aMachineThatHasSleptAsksAgain(t *testing.T) {
	t.Parallel()
	for _, hasVerdict := range []bool{false, true} {
		s := new(shim)
		inWorld(t, Limits{}, func(w *world) {
			d := w.offerSpec(leased, func(d *dispatcher) { d.stall, d.hasVerdict = 2*time.Second, hasVerdict })
			time.Sleep(1500 * time.Millisecond)
			s.slept.Store(int64(time.Hour))
			returned, _ := d.heard()
			if slices.Equal(returned, d.unbegun()) != hasVerdict || s.left() > 0 == hasVerdict {
				w.Errorf("with a verdict %v: the node returns %v, and the lease lasts for %v", hasVerdict, returned, s.left())
			}
		}, s.install)
	}
}

func TestGuard_endsARunAtItsTimeout(t *testing.T) {
	t.Parallel()
	s := new(shim)
	inWorld(t, Limits{}, func(w *world) {
		d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("1000"), Options: runopt.Options{Timeout: time.Second}, Kill: true})
		d.heard()
		w.is(d.run, "running") // Only the guard knows whether a result waits.
		s.pass(pool.ErrTimedOut)
		d.heard()
		w.is(d.run, "deadline: not done within 1s")
	}, s.install)
}

// An unguardedPool is a pool on a system whose shim enforces no deadlines.
type unguardedPool struct{ shim }

func (*unguardedPool) RunPolicy(string) pool.RunPolicy { return pool.RunPolicy{} }

func TestLease_isNotPromisedForAPoolThatEnforcesNoDeadlines(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("count", 0)
		d.heard()
		if e := d.wants()[0].Enforces; e.Leases || e.Timeouts {
			w.Errorf("the node promises %+v", e)
		}
		w.is(d.run, "running")
	}, func(m *Manager) { m.actors.enforcer = func(identity.UUID) enforcer { return new(unguardedPool) } })
}
