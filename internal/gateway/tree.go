package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// minTreeWait is how long even a request without a wait asks for a tree. A registrar that has just started cannot tell.
	minTreeWait = 5 * time.Second
	// treePause is the pause before it asks again.
	treePause = 200 * time.Millisecond
)

// awaitTree returns the state of the tree of root when that is over, or after timeout. It updates root.
func (g *Gateway) awaitTree(ctx context.Context, n *cluster.Node, root *journal.Run, timeout time.Duration) (*runs.Tree, error) {
	j, err := g.beginReader(ctx, n)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	defer context.AfterFunc(ctx, func() { j.Cancel(leftBecause(ctx)) })()
	defer g.dismissOnDrain(n, j, journal.Run{})() // The tree may work on any node.
	begun := time.Now()
	client := runs.Client{Node: n}
	client.Waiter, _ = g.lineageOf(ctx, n, false) // It fails only for a queued run.
	isUnsettled := func(tree runs.Tree, err error) bool {
		if errors.Is(err, cluster.ErrUnreachable) {
			return time.Since(begun) < max(timeout, minTreeWait) && sleep.For(j.Context(), treePause) == nil
		}
		return err == nil && !tree.Over && time.Since(begun) < timeout
	}
	tree, err := awaitTreeOnce(j.Context(), client, root, timeout)
	for isUnsettled(tree, err) {
		tree, err = awaitTreeOnce(j.Context(), client, root, max(0, timeout-time.Since(begun)))
	}
	if err == nil && !root.IsOver() {
		*root, err = client.Find(ctx, root.ID.String())
	}
	return &tree, err
}

// awaitTreeOnce waits up to timeout for the tree of runs of root. A job waits only for one round, in which it lends its
// worker to open runs of the tree. Otherwise jobs that wait for their trees could fill a pool for ever.
func awaitTreeOnce(ctx context.Context, client runs.Client, root *journal.Run, timeout time.Duration) (runs.Tree, error) {
	if grant.Of(ctx) != nil && timeout > 0 {
		defer lendToTree(ctx, client.Node, root.ID)()
		timeout = min(timeout, lendRound)
	}
	return client.AwaitTree(ctx, *root, timeout)
}
