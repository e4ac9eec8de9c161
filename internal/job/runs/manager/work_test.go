package manager

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestTimeout_killsTheWorkOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, kill := range []bool{false, true} {
		s := new(shim)
		inWorld(t, Limits{}, func(w *world) {
			killed := make(chan bool, 1)
			w.spawn(w.far, task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
				<-ctx.Done()
				select {
				case <-cluster.Killed(ctx):
					killed <- true
				case <-time.After(time.Second):
					killed <- false
				}
				return 0, context.Cause(ctx)
			}))
			_, err := w.try(job.Spec{Endpoint: "tidy", Arg: []byte("0"), Unattended: runs.Forever, Kill: kill})
			w.must(err)
			s.pass(pool.ErrTimedOut)
			if got := <-killed; got != kill {
				w.Errorf("with Kill %t, the work is killed: %t", kill, got)
			}
		}, s.install)
	}
}

func TestProgram_hasFramesOfWholeCharacters(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, job.ExecOf("run").Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, job.Output], _ job.ExecArgs) (job.Exit, error) {
			err := c.Started(ctx, cluster.None{})
			euro := []byte("€")
			for _, o := range []job.Output{{Stdout: euro[:1]}, {Stderr: []byte("oops")}, {Stdout: euro[1:]}} {
				err = errors.Join(err, c.Send(ctx, o))
			}
			return job.Exit{Status: 3}, err
		}))
		run, err := w.try(job.Spec{Endpoint: "run", Program: new(job.ExecArgs), Unattended: runs.Forever})
		w.must(err)
		if got, _ := w.read(run, runs.View{}, time.Minute); !slices.Equal(got, []string{"oops", "€"}) {
			w.Errorf("the frames are %q", got)
		}
		w.is(run, "error: exit status 3")
	})
}

func TestRun_lastsAsLongAsItsWork(t *testing.T) {
	t.Parallel()
	for _, took := range []time.Duration{80 * time.Millisecond, 300 * time.Millisecond} {
		function := cluster.Func[int, int]("count").Serve(func(ctx context.Context, n int) (int, error) { return n, pause(ctx, took) })
		lateTask := cluster.Task[int, cluster.None, int, int, int]("count").Serve(func(ctx context.Context, c *counter, n int) (int, error) {
			return n, errors.Join(pause(ctx, took), c.Started(ctx, cluster.None{}))
		})
		for name, endpoint := range map[string]cluster.Endpoint{"function": function, "without slots": function, "task": lateTask} {
			inWorld(t, Limits{}, func(w *world) {
				w.spawn(w.far, endpoint)
				if name == "without slots" {
					w.withoutSlots()
				}
				_, end := w.read(w.start("count", 1, runs.Forever), runs.View{}, time.Minute)
				if got := end.Run.Ended.Sub(end.Run.Begun); got.Round(10*time.Millisecond) != took {
					w.Errorf("%s: the run has lasted %v, want %v", name, got, took)
				}
			})
		}
	}
}
