package remote

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

func (c viaGateway) tree(ctx context.Context, root journal.Run) (runs.Tree, error) {
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	tree, err := c.gw.Tree(ctx, root.ID)
	return tree, explainRead(err)
}

// endOfTree returns nil until all runs of the tree have ended. It then lists them only if one has failed.
func (w *waiter) endOfTree(ctx context.Context) ([]journal.Run, error) {
	root, err := w.cluster.Find(ctx, w.id)
	if err != nil {
		return nil, err
	}
	w.isFound = true
	tree, err := w.cluster.tree(ctx, root)
	switch {
	case err != nil:
		return nil, err
	case !tree.Over:
		w.noteSilentNodes(ctx, &root)
		w.showRun(&root, fmt.Sprintf("open runs: %d; the root: ", tree.Open))
		return nil, nil
	case tree.Failed == 0:
		return []journal.Run{}, nil
	}
	list, err := runs.ListAll(ctx, w.cluster.List, journal.RunQuery{Tree: root.ID, Limit: math.MaxInt32, Private: true})
	ended := slices.DeleteFunc(list.Runs, func(r journal.Run) bool { return !r.IsOver() })
	if err != nil || !slices.ContainsFunc(ended, func(r journal.Run) bool { return r.State != journal.RunOK }) {
		// The token of a job may wait for a tree, but may not list it.
		w.lack = cli.Errorf(cli.Failed, "list them with: tandem runs --state failed --tree "+journal.Short(root.ID), "not all runs of the tree have succeeded")
		return []journal.Run{}, nil
	}
	slices.Reverse(ended)
	return ended, nil
}
