package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// A RunFilter selects runs for [Func.Runs]. The zero value selects all.
type RunFilter struct {
	Label  string   // Only runs with exactly this label.
	States []string // Only runs in one of these states; see [RunInfo]. "failed" stands for every end but "ok".
	Limit  int      // The most runs to return. Zero means no limit.
}

// Runs returns the owner's runs of this endpoint at the name of p, the newest first. To wait for one or to cancel it,
// pass its ID to [Func.FindRun]. Without a label or a state, the search may read the owner's whole history.
//
// A node lists only the runs of its [Config.Owner], so the error matches [ErrDenied] with the ctx of another owner's run.
// An invalid filter is [ErrMisuse].
func (f Func[Arg, Ret]) Runs(ctx context.Context, p *Portal, filter RunFilter) ([]RunInfo, error) {
	return requestFor[Arg](ctx, p, string(f), runapi.List).listRuns(ctx, filter)
}

// listRuns sends r once for each page.
func (r *runRequest) listRuns(ctx context.Context, filter RunFilter) (all []RunInfo, _ error) {
	if filter.Limit < 0 {
		return nil, fmt.Errorf("%w: RunFilter: Limit is negative: use 0 for all runs", ErrMisuse)
	}
	if r.err == nil && !r.portal.isOfClient() && r.Owner != r.portal.node.cfg.Owner {
		return nil, runapi.Errorf(runapi.Denied, "a handler cannot list the runs of %q: name that owner in Config.Owner", r.Owner)
	}
	r.Options.Label, r.States = filter.Label, strings.Join(filter.States, ",")
	for {
		a, err := r.send(ctx)
		if err != nil {
			return nil, err
		}
		all, r.Cursor = append(all, runInfos(a.Runs)...), a.Cursor
		if filter.Limit > 0 && len(all) >= filter.Limit {
			return all[:filter.Limit], nil
		}
		if a.Cursor == "" {
			return all, nil
		}
	}
}
