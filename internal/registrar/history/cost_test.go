//go:build unix

package history

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// These trials print what the queue costs. Each TIMES adds a thousand runs.

// fill stores thousands of waiting runs like r.
func (s subject) fill(thousands int, r journal.Run, p *queue.Plan) {
	r.State, r.Stored = journal.RunQueued, true
	for range thousands {
		some := make([]*store.Entry, 1000)
		for i := range some {
			a := startOf(r, p)
			a.Waiting.IsDelayed = !r.NotBefore.IsZero()
			some[i] = &store.Entry{Record: &a.Record, Source: store.FromReport, Waiting: &a.Waiting}
		}
		s.write(some...)
	}
}

// awaitWaiting waits until the dispatcher has read that many runs.
func (s served) awaitWaiting(runs int) {
	ctx, stop := context.WithTimeout(s.Context(), testkit.Timeout+time.Duration(runs)*time.Millisecond)
	defer stop()
	s.measure("start", func() { _ = s.client.Find(ctx) }) // The status fails, too.
	if status, err := s.client.Status(ctx); err != nil || status.Total().Waiting != runs {
		s.Fatalf("%d runs wait, want %d; error %v", status.Total().Waiting, runs, err)
	}
}

// measure prints the time and the processor time that f takes.
func (s subject) measure(what string, f func()) {
	used := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // It cannot fail with these arguments.
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	runtime.GC()
	before := used()
	d := took(f)
	s.Logf("%s: %v, and %v of processor time", what, d, used()-before)
}

func TestLongCost_ofCancelingATreeAndABatch(t *testing.T) {
	times := testkit.Long(t)
	eachStore(t, func(sub subject) {
		root, batch := identity.New(), identity.New()
		sub.fill(times, journal.Run{Batch: batch}, nil)
		sub.fill(times, journal.Run{Parent: root, Ancestors: journal.Lineage("").With(root)}, nil)
		s := sub.serve()
		defer s.close()
		s.awaitWaiting(2000 * times)
		s.measure("tree", func() {
			_, n, err := s.client.Tree(s.Context(), queue.Tree{Root: root, By: "alice", Cancel: &queue.Cancel{ID: identity.New()}})
			if err != nil || n != 1000*times {
				s.Errorf("%d runs are canceled, want %d; error %v", n, 1000*times, err)
			}
		})
		s.measure("batch", func() {
			sure[queue.Answer](s.T)(s.client.Cancel(s.Context(), queue.Cancel{ID: identity.New(), Batch: batch}))
		})
	})
}

func TestLongCost_ofDelayedRuns(t *testing.T) {
	times := testkit.Long(t)
	if times == 1 {
		t.Skip("it only measures; run it for one store, with TIMES=1000")
	}
	eachStore(t, func(sub subject) {
		thousands := 0
		for _, more := range []int{1, times - 1} {
			sub.fill(more, journal.Run{NotBefore: time.Now().AddDate(0, 1, 0)}, new(queue.Plan))
			thousands += more
			s := sub.serve()
			s.awaitWaiting(1000 * thousands)
			s.Logf("%d,000 delayed runs", thousands)
			s.measure("idle", func() { <-time.After(time.Minute) })
			s.close()
		}
	})
}

// putSchedules adds or replaces n schedules of alice.
func (s served) putSchedules(n int, cron string) {
	var putting errgroup.Group
	putting.SetLimit(64)
	for i := range n {
		name := "user-" + strconv.Itoa(i)
		put := &queue.Schedule{
			ScheduleKey: queue.ScheduleKey{Owner: "alice", Name: name}, Timing: queue.Timing{Cron: cron},
			Template: *startOf(journal.Run{Group: name}, nil),
		}
		putting.Go(func() error {
			_, err := s.client.Ask(s.Context(), &queue.ScheduleRequest{Action: queue.PutSchedule, Put: put})
			return err
		})
	}
	if err := putting.Wait(); err != nil {
		s.Fatal(err)
	}
}

func TestLongCost_ofTenThousandSchedules(t *testing.T) {
	const total = 10_000
	testkit.Long(t)
	eachStore(t, func(sub subject) {
		s := sub.serve()
		defer func() { s.close() }()
		restart := func(waiting int) {
			s.close()
			s = sub.serve()
			s.awaitWaiting(waiting)
		}
		s.awaitWaiting(0)
		s.measure("add", func() { s.putSchedules(total, "0 0 * feb mon#5") }) // Its next tick is in 2044.
		restart(0)
		s.measure("idle", func() { <-time.After(5 * time.Second) })
		s.measure("change and tick", func() {
			s.putSchedules(total, "@every 15s")
			for want := 1000; want <= total; want += 1000 {
				testkit.Eventually(s, "more ticks", func() bool {
					status, err := s.client.Status(s.Context())
					return err == nil && status.Total().Waiting >= want
				})
			}
		})
		restart(total) // No run ends, so each schedule has exactly one.
		s.measure("cancel", func() {
			sure[queue.Answer](s.T)(s.client.Cancel(s.Context(), queue.Cancel{ID: identity.New(), Owner: "alice"}))
		})
		restart(0)
		s.measure("list", func() {
			all, _, err := schedules.Client{Queue: s.client}.List(s.Context(), schedules.Query{Owner: "alice"})
			stopped := slices.DeleteFunc(all, func(c queue.ScheduleState) bool { return !c.Paused || c.LastState != journal.RunCanceled })
			s.want("paused schedules with a canceled run", []any{len(stopped), err}, []any{total, nil})
		})
	})
}

// A countingStore counts what its leader terms do.
type countingStore struct {
	Store
	reads, commits, entries atomic.Int64
}

type countingTerm struct {
	dispatch.LeaderTerm
	of *countingStore
}

func (m *countingStore) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	term, err := m.Store.Lead(ctx)
	return countingTerm{term, m}, err
}

func (t countingTerm) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	t.of.reads.Add(1)
	return t.LeaderTerm.Get(ctx, ids, whole)
}

func (t countingTerm) Commit(ctx context.Context, entries []*store.Entry) error {
	t.of.commits.Add(1)
	t.of.entries.Add(int64(len(entries)))
	return t.LeaderTerm.Commit(ctx, entries)
}

// startMany queues n runs, 16 at a time.
func (s served) startMany(n int, p *queue.Plan, hasKeys bool) {
	var starting errgroup.Group
	starting.SetLimit(16)
	for range n {
		a := startOf(journal.Run{}, p)
		if hasKeys {
			copy(a.Record.Key[:], a.Record.Run.ID[:])
		}
		starting.Go(func() error {
			_, err := s.client.Ask(s.Context(), a)
			return err
		})
	}
	if err := starting.Wait(); err != nil {
		s.Fatal(err)
	}
}

// finishAll acts as a node whose runs succeed at once, until the queue is empty. It returns how many runs it has got.
func (s served) finishAll(workers int, hasKeys bool) (n int) {
	x := &queue.Exchange{Node: nodeA, Wants: []queue.Want{{
		Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Actor: identity.ActorID{Name: "farm", Node: nodeA},
		Workers: workers, Endpoints: []string{"job"},
	}}}
	for given := s.ask(x).Assigned; len(given) > 0; given = s.ask(x).Assigned {
		n += len(given)
		x.Ended = nil
		for _, a := range given {
			end := journal.RunRecord{Run: a.Run, Result: []byte("1")}
			end.Run.State = journal.RunOK
			end.Run.Moves += queue.ReportVersionStep
			if hasKeys {
				copy(end.Key[:], end.Run.ID[:])
			}
			x.Ended = append(x.Ended, end)
		}
	}
	return n
}

// Neither store syncs here, and the processor time lacks that of PostgreSQL.
func TestLongCost_ofQueuedRuns(t *testing.T) {
	n := 1000 * testkit.Long(t)
	eachStore(t, func(sub subject) {
		m := &countingStore{Store: sub.Store}
		s := subject{sub.T, m}.serve()
		defer s.close()
		s.awaitWaiting(0)
		measure := func(what string, f func()) {
			s.measure(what, f)
			s.Logf("%d reads, %d commits, %d entries", m.reads.Swap(0), m.commits.Swap(0), m.entries.Swap(0))
		}
		for _, c := range []struct {
			name    string
			workers int
			plan    *queue.Plan
			hasKeys bool
		}{
			{name: "plain", workers: 2},
			{name: "plain", workers: 100},
			{name: "retries", workers: 2, plan: &queue.Plan{Retries: new(3)}},
			{name: "keys", workers: 2, hasKeys: true},
		} {
			measure(fmt.Sprintf("%s, %d starts", c.name, n), func() { s.startMany(n, c.plan, c.hasKeys) })
			measure(fmt.Sprintf("%s, %d workers", c.name, c.workers), func() { s.want("runs", s.finishAll(c.workers, c.hasKeys), n) })
		}
	})
}
