package clustertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/worker"
)

const mail = cluster.Func[cluster.None, int]("mail")

// sendMail fails, and then hangs twice. After that, it returns its attempt.
func sendMail(ctx context.Context, _ cluster.None) (int, error) {
	switch attempt := worker.JobOf(ctx).Attempt; attempt {
	case 1:
		return 0, errors.New("busy")
	case 2, 3:
		<-ctx.Done()
		return 0, context.Cause(ctx)
	default:
		return attempt, nil
	}
}

func TestAtLeastOnce_outlastsAnErrorADrainAndACrash(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		endpoint cluster.Endpoint
		options  cluster.RunOptions
	}{
		"of the endpoint": {endpoint: mail.Serve(sendMail).AtLeastOnce()},
		"of the run":      {endpoint: mail.Serve(sendMail), options: cluster.RunOptions{AtLeastOnce: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, w *clustertest.Cluster) {
				start := func(name string) *cluster.Node {
					n := w.Node(name)
					must.Get(n.Spawn(t.Context(), "mailer", c.endpoint))
					return n
				}
				front, node := w.Node("front"), start("a")
				run := must.Get(mail.Queue(t.Context(), front.Named("mailer"), cluster.None{}, c.options))
				time.Sleep(15 * time.Second)
				if err := node.Close(); err != nil {
					t.Error(err)
				}
				node = start("b")
				time.Sleep(5 * time.Second)
				w.Kill(node)
				start("c")
				ctx, stop := context.WithTimeout(t.Context(), 65*time.Second)
				defer stop()
				if got, err := run.Wait(ctx); got != 4 || err != nil {
					t.Errorf("a minute after the crash: attempt %d, %v; want 4", got, err)
				}
			})
		})
	}
}

func TestAtLeastOnce_yieldsToOtherDefaultsInAnyOrder(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		plain := mail.Serve(func(ctx context.Context, _ cluster.None) (int, error) { return worker.JobOf(ctx).Retries, nil })
		for name, e := range map[string]cluster.Endpoint{
			"before": plain.WithRetries(2).AtLeastOnce(),
			"after":  plain.AtLeastOnce().WithRetries(2),
			"beside": plain.WithDefaults(cluster.RunOptions{AtLeastOnce: true, Retries: 2}),
		} {
			run := must.Get(mail.Queue(t.Context(), must.Get(node.Spawn(t.Context(), name, e)), cluster.None{}, cluster.RunOptions{}))
			if got, err := run.Wait(t.Context()); got != 2 || err != nil {
				t.Errorf("%s: %d retries, %v; want 2", name, got, err)
			}
		}
	})
}
