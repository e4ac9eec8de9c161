package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func withRetries(s *job.Spec) { s.Retries = new(5) }

// transcript returns all that a reader of run is told.
func (f *storedFarm) transcript(run journal.Run, v runs.View) string {
	f.Helper()
	var told strings.Builder
	note := func(what ...any) error { _, err := fmt.Fprintln(&told, what...); return err }
	end, err := f.Attacher().Attach(f.Context(), run, v, runs.Reader{
		Frame:   func(frame runs.Frame) error { return note(string(frame.Data)) },
		Gap:     func(from, to uint64) error { return note("gap", from, to) },
		Retried: func(now journal.Run) error { return note("attempt", now.Attempt) },
	})
	f.cluster.check(err)
	return strings.ReplaceAll(told.String(), "\n", ", ") + end.Run.State
}

func (f *storedFarm) current(run journal.Run) journal.Run {
	f.Helper()
	run, err := f.Find(f.Context(), run.ID.String())
	f.cluster.check(err)
	return run
}

func TestAttach_followsARunAcrossItsAttempts(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m := f.add("a")
		run := f.submitWith(flakyJob, withRetries)
		check := func(when string) {
			if got := f.transcript(run, runs.View{}); got != "1, attempt 2, 2, attempt 3, 3, ok" {
				f.Errorf("%s, the client that has queued the run gets %q", when, got)
			}
			for v, want := range map[runs.View]string{
				{}: "3, ok", {Tail: new(uint64(9))}: "3, ok", {After: 1}: "attempt 2, 2, attempt 3, 3, ok",
				{Attempt: 1}: "1, error", {Attempt: 2}: "2, error", {Attempt: 3}: "3, ok",
			} {
				if got := f.transcript(f.current(run), v); got != want {
					f.Errorf("%s, %+v gets %q, want %q", when, v, got, want)
				}
			}
		}
		check("with its node")
		f.cluster.check(f.replace(m, time.Minute))
		check("without its node")
		if _, err := f.Attacher().Attach(f.Context(), f.current(run), runs.View{Attempt: 4}, runs.Reader{}); !errors.Is(err, cluster.ErrNotFound) {
			f.Errorf("an attempt that there never was: got %v, want ErrNotFound", err)
		}
	})
}

func TestAttach_outlastsTheDrainOfAnAttempt(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m := f.add("a")
		run := f.submitWith(longJob, withRetries)
		time.Sleep(time.Second)
		f.add("b")
		time.AfterFunc(time.Second, func() { _ = f.replace(m, 0) })
		time.AfterFunc(20*time.Second, func() { _, _ = f.Cancel(f.as("bob"), f.current(run), "") })
		if got := f.transcript(run, runs.View{}); got != "-1, attempt 2, -1, canceled" {
			f.Errorf("the reader gets %q", got)
		}
		time.Sleep(5 * time.Second)
		if now := f.current(run); now.Drained || len(now.Earlier()) != 1 || !now.Earlier()[0].Drained {
			f.Errorf("the run is %+v after %+v, want that only the first attempt was drained", now, now.Earlier())
		}
	})
}

// queueAt queues spec with retries for a new actor, and returns the run when it has begun.
func (f *storedFarm) queueAt(spec job.Spec, serve func(context.Context, *counter, int) (int, error)) journal.Run {
	f.Helper()
	_, err := f.add("a").node.Spawn(f.Context(), "own", cluster.Task[int, cluster.None, int, int, int]("job").Serve(serve))
	f.cluster.check(err)
	withRetries(&spec)
	run, err := f.Starter().Queue(f.as("alice"), "own", spec)
	f.cluster.check(err)
	run, err = f.Attacher().Begun(f.Context(), run)
	f.cluster.check(err)
	return run
}

func TestSend_R16ReachesTheNextAttempt(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{0, 500 * time.Millisecond, 15 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			inStoredFarm(t, func(f *storedFarm) {
				var attempts atomic.Int32
				fail := make(chan struct{})
				run := f.queueAt(jobSpec(0), func(ctx context.Context, c *counter, sum int) (int, error) {
					err := c.Started(ctx, cluster.None{})
					if attempts.Add(1) == 1 {
						<-fail
						return 0, errors.New("not yet")
					}
					for n := range c.All(ctx) {
						sum += n
					}
					return sum, err
				})
				close(fail)
				synctest.Wait()
				time.Sleep(after)
				for _, in := range []job.Input{{Value: []byte("3")}, {Value: []byte("4")}, {End: true}} {
					f.cluster.check(f.Attacher().Send(f.Context(), run, in))
				}
				if end, err := f.Attacher().Await(f.Context(), run, time.Minute); err != nil || string(end.Result) != "7" {
					f.Errorf("after %v: the run is %q with the sum %s, %v", after, end.Run.State, end.Result, err)
				}
			})
		})
	}
}

func TestUnattended_R16IsFinalIfTheCleanupFails(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		spec := jobSpec(0)
		spec.Unattended = 10 * time.Second
		run := f.queueAt(spec, func(ctx context.Context, c *counter, _ int) (int, error) {
			_ = c.Started(ctx, cluster.None{})
			<-ctx.Done()
			return 0, errors.New("the cleanup has failed")
		})
		time.Sleep(40 * time.Second)
		if now := f.current(run); !now.IsOver() || now.Attempt != 1 {
			f.Errorf("the run is %q in attempt %d", now.State, now.Attempt)
		}
	})
}

func TestCancel_R16IsFinalAtAnyMoment(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		for _, after := range []time.Duration{0, time.Second, 1500 * time.Millisecond} { // The attempt takes a second.
			run, err := f.Attacher().Begun(f.Context(), f.submitWith(flakyJob, withRetries))
			f.cluster.check(err)
			time.Sleep(after)
			run, err = f.Cancel(f.as("bob"), run, "")
			time.Sleep(10 * time.Second)
			if err != nil || !run.IsOver() || len(f.started()) != 1 {
				f.Errorf("after %v: the run is %q, %v, and has begun %d times", after, run.State, err, len(f.started()))
			}
			f.mu.Lock()
			f.begun = nil
			f.mu.Unlock()
		}
	})
}

func TestCancel_R16IsFinalOnASilentNode(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m := f.add("a")
		run, err := f.Attacher().Begun(f.Context(), f.submitWith(flakyJob, withRetries))
		f.cluster.check(err)
		f.cluster.Cut(f.Node, m.node)
		_, _ = f.Cancel(f.as("bob"), run, "") // It may or may not learn of the end.
		time.Sleep(10 * time.Second)
		if now := f.current(run); !now.IsOver() || len(f.started()) != 1 {
			f.Errorf("the run is %q, and has begun %d times", now.State, len(f.started()))
		}
	})
}

func TestRetry_repeatsDrainedRunsAndNamedOnes(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.isAtMostOnce = true
		m, c := f.add("a"), batches.ClientOf(f.Node)
		batch := identity.New()
		inBatch := func(s *job.Spec) { s.Batch = batch }
		f.submitWith(longJob, inBatch)
		_, err := f.Cancel(f.as("bob"), f.submitWith(1, inBatch), "")
		f.cluster.check(err)
		time.Sleep(time.Second)
		_ = f.replace(m, 0)
		got, err := c.Retry(f.Context(), batches.Selection{ID: batch}, "alice", batches.Retry{})
		if err != nil || got.Queued != 1 || got.Drained != 1 || got.LeftOut[batches.AlsoCanceled] != 1 {
			f.Errorf("the retry of the batch is %+v, %v", got, err)
		}

		single := f.submit(jobSpec(2))
		if _, _, err := c.RetryRun(f.Context(), single, batches.Retry{}); !errors.Is(err, batches.ErrInvalid) {
			f.Errorf("the retry of an open run: got %v, want ErrInvalid", err)
		}
		single, err = f.Cancel(f.as("bob"), single, "")
		f.cluster.check(err)
		for _, want := range []bool{true, false} {
			again, isNew, err := c.RetryRun(f.Context(), single, batches.Retry{})
			if err != nil || isNew != want || again.Repeats != single.ID || again.By != "alice" {
				f.Errorf("the repeat is %+v, %t, %v; want isNew %t", again, isNew, err, want)
			}
		}
	})
}

// canceled queues a long job, and returns its run after a cancel.
func (f *storedFarm) canceled(change func(*job.Spec)) journal.Run {
	run, err := f.Cancel(f.as("bob"), f.submitWith(longJob, change), "")
	f.cluster.check(err)
	return run
}

func (f *storedFarm) retry(run journal.Run) (journal.Run, error) {
	again, _, err := batches.ClientOf(f.Node).RetryRun(f.Context(), run, batches.Retry{})
	return again, err
}

func TestRetry_staysInItsTreeUnlessThatIsCanceled(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		root := f.submit(jobSpec(0))
		first, second := f.canceled(childOf(root.ID)), f.canceled(childOf(root.ID))
		_, err := f.retry(first)
		f.cluster.check(err)
		if s, err := f.Stop(f.as("bob"), runs.Order{ID: root.ID.String(), Tree: true}); err != nil || s.Descendants != 1 {
			f.Errorf("the cancel of the tree: %v, %v; want it to end the repeat", s, err)
		}
		if again, err := f.retry(second); err != nil || again.Parent != (identity.UUID{}) {
			f.Errorf("a repeat after the cancel has the parent %v, %v", again.Parent, err)
		}
	})
}

func TestRetry_keepsAfterOnlyIfAnyEndWillDo(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		target := f.submit(jobSpec(longJob))
		for afterAny, want := range map[bool]identity.UUID{true: target.ID, false: {}} {
			again, err := f.retry(f.canceled(func(s *job.Spec) { s.After, s.AfterAny = target.ID, afterAny }))
			if err != nil || again.After != want {
				f.Errorf("with AfterAny %t, the repeat is after %v, %v", afterAny, again.After, err)
			}
		}
	})
}

func TestRetry_takesNoOtherUniqueRunForTheRepeat(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		unique := func(s *job.Spec) { s.Unique = "doc" }
		ended := f.canceled(unique)
		other := f.submitWith(longJob, unique)
		if again, err := f.retry(ended); !errors.Is(err, batches.ErrInvalid) {
			f.Errorf("beside an open run, the repeat is %v, %v", again.ID, err)
		}
		_, err := f.Cancel(f.as("bob"), other, "")
		f.cluster.check(err)
		if again, err := f.retry(ended); err != nil || again.Repeats != ended.ID {
			f.Errorf("afterwards, the new run repeats %v, %v", again.Repeats, err)
		}
	})
}

func TestRetry_skipsARunWhoseAfterIsNoLongerKept(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m, batch := f.add("a"), identity.New()
		other := f.canceled(func(s *job.Spec) { s.Batch = batch })
		spec := jobSpec(1)
		spec.Batch = batch
		spec.After, spec.AfterAny = identity.New(), true
		record := runs.RecordOf(identity.New(), other.Actor, "alice", &spec, false)
		record.Run.State, record.Run.Ended = journal.RunFailed, time.Now()
		record.Run.Node = m.node.ID().Node
		_, err := queue.ClientOf(m.node.Internal(door.Key{}).Journal()).StoreEnds(f.Context(), record.Run.Node, []journal.RunRecord{*record}, nil)
		f.cluster.check(err)
		again := batches.Retry{Also: []string{batches.AlsoCanceled}}
		got, err := batches.ClientOf(f.Node).Retry(f.Context(), batches.Selection{ID: batch}, "alice", again)
		if err != nil || got.Queued != 1 || got.Skipped != 1 {
			f.Errorf("the retry of the batch is %+v, %v", got, err)
		}
	})
}
