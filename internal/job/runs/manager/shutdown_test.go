package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/journal"
)

func TestStop_R14_givesAGroupItsEnd(t *testing.T) {
	t.Parallel()
	const cleanup = 30 * time.Second
	s := new(shim)
	// Only a pool has a ladder, so only its work is awaited to its end.
	for want, options := range map[string][]Option{journal.RunCanceled: {s.install}, journal.RunLost: nil} {
		inWorld(t, Limits{}, func(w *world) {
			p, _ := w.far.Spawn(w.Context(), "slow", task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
				s.isBusy.Store(true)
				defer s.isBusy.Store(false)
				<-ctx.Done()
				time.Sleep(cleanup)
				return 0, context.Cause(ctx)
			}))
			w.actor = p
			d := w.offerSpec(job.Spec{Endpoint: "tidy", Arg: []byte("0"), Group: "deploy"})
			d.heard()
			stopped := time.Now()
			w.manager.Stop(errors.New("maintenance"))
			took := time.Since(stopped)
			if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != want || took < cleanup && want == journal.RunCanceled {
				w.Errorf("after %v, the ends are %+v, want one that is %s", took, ended, want)
			}
			time.Sleep(cleanup)
		}, options...)
	}
}
