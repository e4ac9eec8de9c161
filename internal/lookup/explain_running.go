package lookup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// locateTimeout is a little longer than the search of a registrar among all nodes.
const locateTimeout = 3 * time.Second

// explainRunning asks the nodes for work with an id that no event names. unknown is the error if there is none.
func (s search) explainRunning(ctx context.Context, id string, unknown error) (*journal.Explanation, error) {
	if s.Locate == nil || !journal.IsID(id) {
		return nil, unknown
	}
	ctx, stop := context.WithTimeout(ctx, locateTimeout)
	defer stop()
	found, err := s.locate(ctx, id)
	switch {
	case isAmbiguous(err):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w; it may still run or wait, because the nodes could not be asked: %w", unknown, err)
	case len(found.Targets) == 0 && len(found.Silent) > 0:
		return nil, fmt.Errorf("%w; it may still run or wait on node %v, which does not answer", unknown, found.Silent[0])
	case len(found.Targets) == 0 && found.Doubt != "":
		return nil, fmt.Errorf("%w; it may still run or wait: %s", unknown, found.Doubt)
	case len(found.Targets) == 0:
		return nil, unknown
	}
	t := found.Targets[0]
	if t.Context == (identity.UUID{}) {
		return &journal.Explanation{ID: t.Actor.UUID.String(), Of: "actor", Job: t.Opener.UUID, Actor: t.Actor, Outcome: journal.OutcomeRunning}, nil
	}
	x := &journal.Explanation{ID: t.Context.String(), Of: "context", Actor: t.Actor, Endpoint: t.Endpoint, Opener: t.Opener, Outcome: journal.OutcomeRunning}
	if !idtext.EndsWith(t.Context, id) {
		x.Job = t.Opener.UUID
	}
	return x, nil
}

// locate asks the nodes for the running work with that id, and drops that of other owners.
func (s search) locate(ctx context.Context, id string) (journal.Located, error) {
	found, err := s.askNodes(ctx, id)
	if s.owner != "" {
		found.Targets, err = runs.OwnTargets(s.owner, found.Targets, err, func(whole string) ([]journal.Target, error) {
			one, err := s.askNodes(ctx, whole)
			return one.Targets, err
		})
	}
	return found, err
}

// askNodes asks all nodes for the work with that id. It asks once more if a silent node may have the work, because a busy
// node can miss one question.
func (s search) askNodes(ctx context.Context, id string) (journal.Located, error) {
	first, err := s.Locate(ctx, id)
	if err != nil || len(first.Targets) > 0 || len(first.Silent) == 0 {
		return first, err
	}
	second, err := s.Locate(ctx, id)
	if err == nil || isAmbiguous(err) {
		return second, err
	}
	return first, nil // It names the node.
}

// addSilentNodes adds to the reason of an unknown run when it will be settled, and how to do that now. It does the same
// for the unknown runs of a batch in which nothing else runs.
func (s search) addSilentNodes(x *journal.Explanation) {
	q := journal.RunQuery{By: s.owner, States: journal.RunUnknown, Limit: maxBatchRuns}
	switch {
	case x.Outcome != journal.RunUnknown && (x.Of != runs.KindBatch || x.Outcome != journal.RunQueued):
		return
	case x.Of == runs.KindRun:
		q.ID = x.ID
	case x.Of != runs.KindBatch || q.Batch.UnmarshalText([]byte(x.ID)) != nil:
		return
	}
	// Clients show a reason as it is, so it needs the whole command.
	texts := queue.DescribeSilent(queue.SilentNodesOf(s.Runs(q).Runs), time.Now(), func(hint string) string { return hint })
	if x.Reason != "" {
		texts = slices.Insert(texts, 0, x.Reason)
	}
	x.Reason = strings.Join(texts, "; ")
}
