package manager

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/worker"
)

// A run without retries writes its log under its own id, which a reader would take for that of the next attempt.
func TestSnooze_keepsTheOutputUnderTheIDOfItsAttempt(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Output: 1 << 10}, func(w *world) {
		d := w.offerSpec(job.Spec{Endpoint: "snooze", Arg: []byte("3")}, func(d *dispatcher) { d.retries = true })
		time.Sleep(2 * time.Second)
		for range 3 {
			w.print(d.run, strings.Repeat("x", blockSize))
		}
		d.heard()
		size := 0
		first := runs.Attachment{ID: queue.AttemptLogID(d.run.ID, 1), View: runs.View{Logs: true}}
		_, err := runs.AttachRun.Open(w.Context(), w.service(), first, func(ctx context.Context, c *cluster.Parent[cluster.None, runs.Update, cluster.None], _ journal.Run) error {
			for next, err := range c.All(ctx) {
				if err != nil || next.End != nil {
					return errors.Join(err, c.CloseSend(ctx))
				}
				for f := range next.Frames.Frames() {
					size += len(f.Data)
				}
			}
			return nil
		})
		if err != nil || size != 3*blockSize {
			w.Errorf("a reader of the attempt gets %d of %d bytes, %v", size, 3*blockSize, err)
		}
	}, WithLogs(openLogs(t)))
}

func TestSnooze_thatCrossesTheStopIsKept(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		other, release := w.cluster.Node("other"), make(chan struct{})
		w.spawn(other, cluster.Func[int, int]("tidy").Serve(func(context.Context, int) (int, error) {
			<-release
			return 0, worker.Snooze(time.Minute)
		}))
		d := w.offer("tidy", 0)
		d.heard()
		w.cluster.Fault(other, w.far, simcluster.Fault{Delay: 200 * time.Millisecond})
		close(release)
		time.Sleep(100 * time.Millisecond) // The snooze is on its way.
		w.manager.CancelAll(errors.New("maintenance"))
		if _, ended := d.heard(); len(ended) != 1 || !queue.IsSnooze(&ended[0]) || ended[0].NoRetry {
			w.Errorf("the ends are %+v, want a snooze", ended)
		}
	})
}
