package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// maxDescendants is how many canceled runs of a tree explain reads.
const maxDescendants = 1000

// root returns the id of the run or job that x explains, or zero.
func (x explained) root() (id identity.UUID) {
	if x.Of == runs.KindRun && id.UnmarshalText([]byte(x.ID)) == nil {
		return id
	}
	return x.Job
}

// addDescendants adds the cancels of the runs that descend from the subject of x. list returns only what the user may see.
func (x *explained) addDescendants(ctx context.Context, list func(context.Context, journal.RunQuery) (journal.RunList, error)) {
	root := x.root()
	if root == (identity.UUID{}) {
		return
	}
	found, err := list(ctx, journal.RunQuery{Tree: root, States: journal.RunCanceled, Limit: maxDescendants})
	if err != nil { // Earlier releases have no trees. The explanation is right without them.
		return
	}
	var all journal.Explanation
	for _, r := range found.Runs {
		if r.ID != root && r.Parent != (identity.UUID{}) { // Earlier releases may ignore Tree, and know no parents.
			all.AddCancel(journal.Cancel{Canceller: r.Canceller, Reason: r.Reason, Time: r.Ended, Runs: 1, Run: r.ID})
		}
	}
	x.DescendantCancels = all.Cancels
	x.MoreDescendantCancels = all.MoreCancels || found.More || found.Doubt != ""
}

// descendantLines says who has canceled descendants, and how to list them.
func (x explained) descendantLines() []string {
	if len(x.DescendantCancels) == 0 {
		return nil
	}
	lines := []string{""}
	for _, c := range x.DescendantCancels {
		what := "descendants were"
		if c.Runs == 1 {
			what = "descendant was"
		}
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%d %s canceled by %v: %s", c.Runs, what, c.Canceller, c.Reason), ": "))
	}
	if x.MoreDescendantCancels {
		lines = append(lines, "… and perhaps more")
	}
	return append(lines, cli.Named("list them with: tandem runs --state canceled --tree "+x.root().String()))
}
