package pool

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestExec_unreadInputIsCountedButNotLogged(t *testing.T) {
	t.Parallel()
	log, task := new(testkit.Log), jobs.ExecOf("run")
	n, err := cluster.Start(t.Context(), cluster.Config{Logger: log.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	children := make(chan *byteOpener, 1)
	deaf, err := n.Spawn(t.Context(), "deaf", task.Serve(func(ctx context.Context, c *byteOpener, _ jobs.ExecArgs) (jobs.Exit, error) {
		children <- c
		_ = c.Started(ctx, cluster.None{})
		<-ctx.Done()
		return jobs.Exit{}, context.Cause(ctx)
	}))
	if err != nil {
		t.Fatal(err)
	}
	stop := errors.New("stop")
	_, err = task.Open(t.Context(), deaf, jobs.ExecArgs{}, func(ctx context.Context, c *cluster.Parent[[]byte, jobs.Output, jobs.Exit], _ cluster.None) error {
		_ = c.Send(ctx, []byte("input"))
		child := <-children
		testkit.Eventually(t, "the arrival of the input", func() bool { return child.State().Unread > 0 })
		return stop
	})
	testkit.Eventually(t, "the count", func() bool { return n.Stats().Discarded == 1 })
	_ = n.Close()
	if !errors.Is(err, stop) || strings.Contains(log.String(), "discarded") {
		t.Errorf("Open = %v, and the log has:\n%s", err, log)
	}
}
