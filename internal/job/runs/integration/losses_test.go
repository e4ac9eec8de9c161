package integration_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
)

func TestLosses_nameWhatAStopHasCost(t *testing.T) {
	t.Parallel()
	const ended, lost = "for good", "lost the end"
	for name, tt := range map[string]struct {
		job        int
		isRequeued bool
		isCutOff   bool
		hasNotes   bool
		want       string
	}{
		"finished":                      {job: 1},
		"requeued":                      {job: longJob, isRequeued: true},
		"requeued, without servers":     {job: longJob, isRequeued: true, isCutOff: true},
		"not repeated":                  {job: longJob, hasNotes: true, want: ended},
		"not repeated, without servers": {job: longJob, isCutOff: true, hasNotes: true, want: ended},
		"finished, with only notes":     {job: 1, isCutOff: true, hasNotes: true},
		"finished, and kept nowhere":    {job: 1, isCutOff: true, want: lost},
		"repeatable, and kept nowhere":  {job: 1, isRequeued: true, isCutOff: true, want: lost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inFarm(t, manager.Limits{}, func(f *farm) {
				m, spec := f.add("a"), jobSpec(tt.job)
				spec.RequeueOnDrain = new(tt.isRequeued)
				run := f.submit(spec)
				for len(f.started()) == 0 {
					time.Sleep(10 * time.Millisecond)
				}
				time.Sleep(100 * time.Millisecond)
				if tt.isCutOff {
					f.cluster.Isolate(m.node)
				}
				_ = f.replace(m, 10*time.Second)
				switch err := m.Losses().Err(tt.hasNotes); {
				case (err == nil) != (tt.want == ""):
					f.Errorf("the stop has the error %v, want %q", err, tt.want)
				case err != nil && (!strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), run.ID.String())):
					f.Errorf("the error %q lacks %q or the run %v", err, tt.want, run.ID)
				}
			})
		})
	}
}

func TestLosses_areNamedByAnActorsNodeWithoutAManager(t *testing.T) {
	t.Parallel()
	for _, isRequeued := range []bool{false, true} {
		inFarm(t, manager.Limits{}, func(f *farm) {
			f.add("a")
			host, begun := f.cluster.Node("host"), make(chan struct{}, 1)
			_, err := host.Spawn(f.Context(), "naps", cluster.Func[int, int]("job").Serve(func(ctx context.Context, n int) (int, error) {
				begun <- struct{}{}
				return n, pause(ctx, time.Hour)
			}))
			f.cluster.check(err)
			spec := jobSpec(1)
			spec.RequeueOnDrain = new(isRequeued)
			run, err := f.Starter().Queue(f.as("alice"), "naps", spec)
			f.cluster.check(err)
			<-begun
			if err := host.Close(); (err == nil) != isRequeued || err != nil && !strings.Contains(err.Error(), run.ID.String()) {
				f.Errorf("with requeue_on_drain=%v, Close returns %v", isRequeued, err)
			}
			f.cluster.Kill(host) // The network would take that error for a failure.
		})
	}
}
