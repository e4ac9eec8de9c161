package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// listed returns run as the registrar lists it.
func (f *farm) listed(run journal.Run) journal.Run {
	f.Helper()
	now, err := f.Find(f.Context(), run.ID.String())
	if err != nil {
		f.Fatal(err)
	}
	return now
}

// submitBatch queues the jobs from 0 to n-1 as a batch.
func (f *farm) submitBatch(n int) (all []journal.Run) {
	batch := identity.New()
	for i := range n {
		spec := jobSpec(i)
		spec.Batch = batch
		all = append(all, f.submit(spec))
	}
	return all
}

// submitLong queues a job that takes an hour, and waits until it has begun.
func (f *farm) submitLong() journal.Run {
	run := f.submit(jobSpec(longJob))
	time.Sleep(time.Second / 2)
	return f.listed(run)
}

func isKept(err error) bool {
	silent, ok := errors.AsType[*runs.SilentError](err)
	return ok && silent.Err == nil && errors.Is(err, cluster.ErrUnreachable)
}

func TestQueue_beginsNothingWithoutTheRegistrars(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		f.submitAll(3)
		time.Sleep(time.Second / 2)
		f.cluster.Cut(nil, a.node)
		time.Sleep(time.Minute)
		f.hasRun(1, true)
		f.cluster.Heal()
		time.Sleep(time.Minute)
		f.hasRun(3, true)
	})
}

func TestCancel_R4_isKeptForASilentNode(t *testing.T) {
	t.Parallel()
	for name, cancel := range map[string]func(f *farm, run journal.Run) error{
		"run": func(f *farm, run journal.Run) error {
			_, err := f.Cancel(f.as("bob"), f.listed(run), "enough")
			return err
		},
		"batch": func(f *farm, run journal.Run) error {
			_, err := f.CancelBatch(f.as("bob"), run.Batch, "", "enough")
			return err
		},
		"id": func(f *farm, run journal.Run) error {
			_, err := f.Stop(f.as("bob"), runs.Order{ID: journal.Short(run.ID), Reason: "enough"})
			return err
		},
		"owner": func(f *farm, _ journal.Run) error {
			_, err := f.StopOwner(f.as("bob"), "alice", "enough")
			return err
		},
	} {
		// The node is first only silent, and then evicted.
		for _, silence := range []time.Duration{0, time.Minute} {
			t.Run(name+" after "+silence.String(), func(t *testing.T) {
				t.Parallel()
				inFarm(t, manager.Limits{}, func(f *farm) {
					a := f.add("a")
					run := f.submitAs("alice", identity.New())
					f.cluster.Isolate(a.node)
					time.Sleep(silence)
					if err := cancel(f, run); !isKept(err) {
						f.Errorf("the cancel ends with %v", err)
					}
					f.cluster.Heal()
					time.Sleep(time.Minute)
					if got := f.listed(run); got.Verdict() != "canceled by bob@client: enough" {
						f.Errorf("the run is %q", got.Verdict())
					}
					f.hasRun(1, true)
				})
			})
		}
	}
}

// A node that has nothing to send gets its cancels all the same.
func TestCancel_R4_reachesWorkThatRuns(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		run := f.submitLong()
		f.cluster.Isolate(a.node)
		if _, err := f.Cancel(f.as("bob"), run, "enough"); !isKept(err) {
			f.Errorf("the cancel ends with %v", err)
		}
		f.cluster.Heal()
		time.Sleep(10 * time.Second)
		if got := f.listed(run); got.Verdict() != "canceled by bob@client: enough" {
			f.Errorf("the run is %q", got.Verdict())
		}
	})
}

func TestCancel_saysIfItIsNotKept(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.isAtMostOnce = true
		f.add("a")
		run := f.submitLong()
		f.cluster.Isolate(f.Node)
		if _, err := f.Cancel(f.as("bob"), run, ""); !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "not kept") {
			f.Errorf("the cancel ends with %v", err)
		}
	})
}

// beginInSilence lets a long job begin on a node from which nobody hears any more.
func (f *farm) beginInSilence() (*machine, journal.Run) {
	a := f.add("a")
	f.submit(jobSpec(0))
	run := f.submit(jobSpec(longJob))
	time.Sleep(time.Second / 2)
	f.mu.Lock()
	f.onBegin = func() { f.cluster.Isolate(a.node) }
	f.mu.Unlock()
	time.Sleep(5 * time.Second)
	if len(f.started()) != 2 {
		f.Fatalf("these have begun: %v", f.started())
	}
	return a, run
}

func TestQueue_aRunOnASilentNodeIsNotOver(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, run := f.beginInSilence()
		time.Sleep(2 * time.Minute)
		end, err := f.Attacher().Await(f.Context(), f.listed(run), time.Minute)
		if err != nil || end.Run.State != journal.RunUnknown || !end.Run.Ended.IsZero() {
			f.Errorf("the run is %+v, %v", end.Run, err)
		}
		if _, err := f.Cancel(f.as("bob"), end.Run, "enough"); !isKept(err) {
			f.Errorf("the cancel ends with %v", err)
		}
		f.cluster.Heal()
		if got := f.verdict(end.Run); got != "canceled by bob@client: enough" {
			f.Errorf("with its node back, the run is %q", got)
		}
	})
}

func TestQueue_aRunIsLostWithTheNodeThatItWasHandedTo(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.isAtMostOnce = true
		a, run := f.beginInSilence()
		f.cluster.Kill(a.node)
		f.cluster.ReportGone(a.node)
		if got := f.verdict(run); got != "lost: its node a has died; the run may have begun" {
			f.Errorf("the run is %q", got)
		}
	})
}

func TestQueue_losesOnlyTheRunThatItsNodeHasTaken(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.isAtMostOnce = true
		a := f.add("a")
		all := f.submitAll(3)
		time.Sleep(time.Second / 2)
		f.mu.Lock()
		f.onBegin = func() { f.cluster.Kill(a.node) }
		f.mu.Unlock()
		time.Sleep(time.Minute)
		f.cluster.ReportGone(a.node)
		for i, want := range []string{"lost: its node a has died; the run may have begun", "queued"} {
			if got := f.listed(all[i+1]); got.Verdict() != want || got.Ended.IsZero() == got.IsOver() || got.NeverBegun {
				f.Errorf("run %d is %+v, want %q", i+1, got, want)
			}
		}
	})
}

func TestStart_W1_beginsNothingThatIsNotStored(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		p, spec := f.actorOn(f.Node, a), jobSpec(0)
		spec.Batch = identity.New()
		f.cluster.Cut(a.node, nil)
		if _, err := f.Starter().Start(f.as("alice"), p, spec); err == nil || job.Ended(spec, err, false).Code != job.CodeNoDispatcher {
			f.Errorf("the start ends with %v", err)
		}
		f.cluster.Heal()
		time.Sleep(time.Minute)
		f.hasRun(0, true)
	})
}

func TestQueue_W7_stopsRunsThatWereDeclaredLost(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.isAtMostOnce = true
		a := f.add("a")
		run := f.submitLong()
		time.Sleep(time.Second)
		f.cluster.Isolate(a.node)
		if _, lost, err := f.cluster.history.DeclareDead("a", "bob", "a mistake"); lost != 1 || err != nil {
			f.Fatalf("%d runs are lost, %v", lost, err)
		}
		f.cluster.Heal()
		time.Sleep(time.Minute)
		if got := f.listed(run); got.State != journal.RunLost {
			f.Errorf("the run is %q", got.Verdict())
		}
		if slices.ContainsFunc(a.Runs(), func(r journal.Run) bool { return !r.IsOver() }) || len(f.started()) != 1 {
			f.Errorf("the node has %+v, and has begun %v", a.Runs(), f.started())
		}
	})
}

func TestCancelBatch_R8_failsIfTheListHasADoubt(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		batch := f.submitBatch(3)[0].Batch
		f.cluster.mu.Lock()
		f.cluster.unsure = "it has just started"
		f.cluster.mu.Unlock()
		if canceled, err := f.CancelBatch(f.as("bob"), batch, "", ""); canceled != 3 || !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("%d runs were canceled, %v", canceled, err)
		}
		if _, ok, err := runs.FindBatch(f.Context(), f.List, identity.New(), ""); ok || !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("another batch is found: %t, %v", ok, err)
		}
	})
}

func TestStopID_doesNotReturnWhileASilentNodeMayHaveTheRun(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, run := f.beginInSilence()
		ctx, stop := context.WithTimeout(f.as("bob"), 2*time.Minute)
		defer stop()
		if _, err := f.Stop(ctx, runs.Order{ID: run.ID.String(), Reason: "enough"}); err == nil {
			f.Error("the cancel has succeeded")
		}
		f.cluster.Heal()
		if got := f.verdict(run); got != "canceled by bob@client: enough" {
			f.Errorf("with its node back, the run is %q", got)
		}
	})
}

func TestCancel_W11_isNamedByARunThatIsLostWithItsNode(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		run := f.startJob(longJob)
		f.cluster.Isolate(a.node)
		if _, err := f.Cancel(f.as("bob"), run, "enough"); !isKept(err) {
			f.Errorf("the cancel ends with %v", err)
		}
		f.cluster.Kill(a.node)
		f.cluster.ReportGone(a.node)
		time.Sleep(time.Second)
		if got := f.listed(run); got.State != journal.RunLost || got.Canceller.Name != "bob" {
			f.Errorf("the run is %q, and names %v", got.Verdict(), got.Canceller)
		}
	})
}

func TestNode_W9_restatesItsRunsToAStoreThatLacksThem(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.startJob(longJob)
		f.cluster.startHistory(storage.Config{})
		time.Sleep(time.Minute)
		if got, _ := f.cluster.history.Record(run.ID); got == nil || got.Run.State != journal.RunRunning {
			f.Errorf("the new store has %+v", got)
		}
	})
}
