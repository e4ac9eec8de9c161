package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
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
		for want, all := range map[int][]cluster.Endpoint{
			2: {
				plain.WithRetries(2).AtLeastOnce(), plain.AtLeastOnce().WithRetries(2),
				plain.WithDefaults(cluster.RunOptions{AtLeastOnce: true, Retries: 2}), plain.WithRetries(2).WithRetries(0),
			},
			0: {plain.WithRetries(0).AtLeastOnce(), plain.AtLeastOnce().WithRetries(0)},
		} {
			for i, e := range all {
				mailer := must.Get(node.Spawn(t.Context(), fmt.Sprint("mailer-", want, "-", i), e))
				if got, err := must.Get(mail.Queue(t.Context(), mailer, cluster.None{}, cluster.RunOptions{})).Wait(t.Context()); got != want || err != nil {
					t.Errorf("endpoint %d: %d retries, %v; want %d", i, got, err, want)
				}
			}
		}
	})
}

func TestAtLeastOnce_waitsForEndpointsThatNoActorHasYet(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		const gift, card = cluster.Func[cluster.None, int]("gift"), cluster.Func[cluster.None, int]("card")
		serve := func(context.Context, cluster.None) (int, error) { return 7, nil }
		old := c.Node("old")
		must.Get(old.Spawn(t.Context(), "mailer", mail.Serve(serve)))
		var runs []*cluster.Run[int]
		for _, f := range []cluster.Func[cluster.None, int]{gift, card} {
			runs = append(runs, must.Get(f.Queue(t.Context(), old.Named("mailer"), cluster.None{}, cluster.RunOptions{AtLeastOnce: true})))
		}
		time.Sleep(20 * time.Second)
		waiting := must.Get(old.Internal(door.Key{}).Journal().FindRuns(t.Context(), journal.RunQuery{States: journal.RunQueued, Limit: 2, Waits: true})).Runs
		for _, run := range waiting {
			if run.Waits == nil || !strings.Contains(run.Waits.Text, run.Endpoint) {
				t.Errorf("the run of %s waits because %+v", run.Endpoint, run.Waits)
			}
		}
		must.Get(c.Node("new").Spawn(t.Context(), "mailer", gift.Serve(serve), card.Serve(serve)))
		for _, run := range runs {
			if got, err := run.Wait(t.Context()); got != 7 || err != nil || len(waiting) != 2 {
				t.Errorf("got %d, %v, after %d runs have waited", got, err, len(waiting))
			}
		}
	})
}
