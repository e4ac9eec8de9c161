package integration_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestWithoutRepeated_dropsOnlyFailuresThatTheirOwnerHasRepeated(t *testing.T) {
	t.Parallel()
	const ok, failed = journal.RunOK, journal.RunFailed
	type row struct {
		state   string
		repeats byte // The rows count from 1.
		by      string
		batch   byte
	}
	for name, c := range map[string]struct {
		rows []row
		want string
	}{
		"no repeat":          {[]row{{state: failed}, {state: ok}}, "12"},
		"a success":          {[]row{{state: failed}, {state: ok, repeats: 1}}, "2"},
		"another failure":    {[]row{{state: failed}, {state: failed, repeats: 1}}, "2"},
		"a chain":            {[]row{{state: journal.RunCanceled}, {state: journal.RunLost, repeats: 1}, {state: ok, repeats: 2}}, "3"},
		"in any order":       {[]row{{state: ok, repeats: 2}, {state: journal.RunDeadline}}, "1"},
		"two repeats":        {[]row{{state: failed}, {state: failed, repeats: 1}, {state: ok, repeats: 1}}, "23"},
		"a success stays":    {[]row{{state: failed}, {state: ok, repeats: 1}, {state: failed, repeats: 2}}, "23"},
		"not over":           {[]row{{state: journal.RunUnknown}, {state: ok, repeats: 1}}, "12"},
		"an unknown run":     {[]row{{state: failed, repeats: 9}}, "1"},
		"another owner":      {[]row{{state: failed, by: "alice"}, {state: ok, repeats: 1, by: "bob"}}, "12"},
		"for someone else":   {[]row{{state: failed, by: "alice/a"}, {state: ok, repeats: 1, by: "alice/b"}}, "2"},
		"another batch":      {[]row{{state: failed}, {state: ok, repeats: 1, batch: 1}}, "12"},
		"itself":             {[]row{{state: failed, repeats: 1}}, "1"},
		"each other":         {[]row{{state: failed, repeats: 2}, {state: failed, repeats: 1}}, "12"},
		"a circle is redone": {[]row{{state: failed, repeats: 2}, {state: failed, repeats: 1}, {state: ok, repeats: 2}}, "3"},
	} {
		var all []journal.Run
		for i, r := range c.rows {
			all = append(all, journal.Run{ID: identity.UUID{byte(i + 1)}, State: r.state, Repeats: identity.UUID{r.repeats}, By: r.by, Batch: identity.UUID{r.batch, 1}})
		}
		got := ""
		for _, r := range runs.WithoutRepeated(all) {
			got += strconv.Itoa(int(r.ID[0]))
		}
		if got != c.want {
			t.Errorf("%s: the runs %s count, want %s", name, got, c.want)
		}
	}
}

// repeatOf returns a job that repeats run.
func repeatOf(run journal.Run) job.Spec {
	spec := jobSpec(0)
	spec.Batch, spec.Repeats = run.Batch, run.ID
	return spec
}

func TestQueue_keepsWhatARunRepeats(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		earlier := f.submitBatch(3)[0]
		run := f.submit(repeatOf(earlier))
		f.add("b")
		if err := f.replace(a, time.Minute); err != nil {
			f.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := f.listed(run); got.State != journal.RunOK || got.Node.Name != "b" || got.Repeats != earlier.ID {
			f.Errorf("the run is %+v, want a success on b that repeats %v", got, earlier.ID)
		}
	})
}

func TestLongQueue_takesMoreRunsForABatchAtAnyTime(t *testing.T) {
	testkit.LongOrRace(t)
	t.Parallel()
	for name, end := range map[string]func(f *farm, a *machine, batch identity.UUID){
		"ended": func(*farm, *machine, identity.UUID) { time.Sleep(2 * time.Hour) },
		"canceled": func(f *farm, _ *machine, batch identity.UUID) {
			if n, err := f.CancelBatch(f.as("alice"), batch, "", ""); n != 2 || err != nil {
				f.Errorf("the cancel ends %d runs, %v", n, err)
			}
		},
		"the cancel is kept": func(f *farm, a *machine, batch identity.UUID) {
			time.Sleep(time.Second / 2)
			f.cluster.Isolate(a.node)
			_, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Cancel(f.Context(), queue.Cancel{ID: identity.New(), Batch: batch})
			f.cluster.check(err)
			f.cluster.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inFarm(t, manager.Limits{}, func(f *farm) {
				a := f.add("a")
				first := f.submitBatch(2)[0]
				end(f, a, first.Batch)
				if got := f.verdict(f.submit(repeatOf(first))); got != "ok" {
					f.Errorf("the new run is %q", got)
				}
			})
		})
	}
}

func TestCancelBatch_countsWhatAKillEndsAfterACancel(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a").node
		p, err := a.Spawn(f.Context(), "stubborn", cluster.Func[int, int]("run").Serve(func(ctx context.Context, _ int) (int, error) {
			<-cluster.Killed(ctx)
			return 0, context.Cause(ctx)
		}))
		if err != nil {
			f.Fatal(err)
		}
		batch := identity.New()
		spec := job.Spec{Endpoint: "run", Arg: []byte("0"), Unattended: runs.Forever, Batch: batch}
		if _, err := f.Starter().Start(f.as("alice"), f.Node.Portal(p.ID()), spec); err != nil {
			f.Fatal(err)
		}
		cancel := func(kill bool) int {
			ctx, stop := context.WithTimeout(f.as("alice"), time.Second)
			defer stop()
			answer, _ := runs.CancelBatch.Call(ctx, f.Node.Internal(door.Key{}).Service(a.ID().Node, runs.Service), runs.BatchCancellation{Batch: batch, Kill: kill})
			return answer.Runs
		}
		cancel(false)
		if first, second := cancel(true), cancel(true); first != 1 || second != 0 {
			f.Errorf("two kills count %d and %d runs, want 1 and 0", first, second)
		}
	})
}
