package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// A meaning is what an id stands for. It has a run, or targets, or a batch. With a batch, targets may have a request of
// the same id.
type meaning struct {
	run     *journal.Run
	batch   *journal.Run // The newest run of the batch.
	targets []journal.Target
	doubt   error // Why the targets may belong to a run or a batch nevertheless.
}

// briefSearch limits a search that only completes what is known already, so that it does not wait for silent nodes.
const briefSearch = 1500 * time.Millisecond

// resolve decides what the id of o stands for. A run comes first, because its manager reaches it also while it is queued
// or moves. Then comes other work that runs or waits. A batch comes last: clients choose its id, so it must not hide
// anything.
func (c Client) resolve(ctx context.Context, o *Order) (meaning, error) {
	if !journal.IsID(o.ID) {
		return meaning{}, &refusalError{fmt.Sprintf("%.40q is not an id", o.ID), cluster.ErrNotFound}
	}
	whole, isWhole := wholeID(o.ID)
	run, doubt := c.lookUpRun(ctx, o.ID)
	switch {
	case errors.As(doubt, new(*journal.AmbiguousError)):
		return meaning{}, doubt
	case run != nil && run.IsOver() && !isWhole:
		return meaning{run: run}, c.checkUnique(ctx, o.ID, run)
	case run != nil:
		return meaning{run: run}, nil
	}
	var m meaning
	if isWhole && !isUnlisted(doubt) {
		var batchDoubt error
		m.batch, batchDoubt = c.lookUpBatch(ctx, whole, o.Owner)
		doubt = cmp.Or(doubt, batchDoubt)
	}
	var err error
	if m.batch != nil {
		m.targets, _ = c.locateBriefly(ctx, o.ID) // The batch is canceled even if the search for its command fails.
	} else if m.targets, err = c.locate(ctx, o.ID); err != nil {
		return c.resolveAgain(ctx, o, err, doubt)
	}
	m.doubt = doubt
	switch {
	case len(m.targets) == 0:
	case !m.targets[0].IsRequest():
		m.batch = nil
	case !isWhole && !isUnlisted(doubt):
		m.batch, _ = c.lookUpBatch(ctx, m.targets[0].Opener.UUID, o.Owner) // A command cancels its own runs.
	}
	return m, nil
}

// resolveAgain is called when the search for running work has failed with missing. doubt says why the earlier questions
// may have missed a run or a batch, or is nil.
func (c Client) resolveAgain(ctx context.Context, o *Order, missing, doubt error) (meaning, error) {
	// The questions about runs may have used up the time, because they have waited for a silent node.
	if errors.Is(missing, context.DeadlineExceeded) && doubt != nil && !isUnlisted(doubt) {
		missing = doubt
	}
	isDenied := errors.Is(missing, cluster.ErrNotFound)
	if !isDenied && (!errors.Is(missing, cluster.ErrUnreachable) || isUnlisted(doubt)) {
		return meaning{}, missing
	}
	ctx = context.WithoutCancel(ctx) // The search may have used up the time. Each question has a deadline.
	// A request may have become a run meanwhile, and a registrar that has just started may know more.
	run, runDoubt := c.lookUpRun(ctx, o.ID)
	if isDenied && errors.Is(doubt, errNoLists) && errors.Is(runDoubt, errNoLists) { // The registrars answer, but know no runs.
		return meaning{}, missing
	}
	if isDenied && run == nil && runDoubt != nil {
		run, runDoubt = c.awaitRun(ctx, o.ID)
	}
	if run != nil {
		return meaning{run: run}, nil
	}
	batch, batchDoubt := c.searchBatch(ctx, o, doubt != nil)
	switch {
	case batch != nil:
		return meaning{batch: batch}, nil
	case isDenied && (runDoubt != nil || batchDoubt != nil):
		doubt = cmp.Or(runDoubt, batchDoubt)
		return meaning{}, &refusalError{doubt.Error(), errors.Join(doubt, ErrMayBeRun)}
	}
	return meaning{}, missing
}

// ErrMayBeRun is matched by an error of [Client.Stop] if all nodes have denied the id, and only the list of runs leaves
// a doubt.
var ErrMayBeRun = errors.New("the id may be that of a run or a batch")

// An unlistedError says that no registrar has answered a question about runs.
type unlistedError struct{ error }

// Unwrap returns the error of [Client.List].
func (e unlistedError) Unwrap() error { return e.error }

func isUnlisted(err error) bool { return errors.As(err, new(unlistedError)) }

// lookUpRun asks once for the run whose id ends with id. If it returns nil and there may be one, the error says why.
func (c Client) lookUpRun(ctx context.Context, id string) (*journal.Run, error) {
	list, err := c.List(ctx, c.queryFor(id))
	if err != nil {
		return nil, unlistedError{err}
	}
	return onlyRun(&list, id)
}

// onlyRun returns the one run in the answer to a question for id. If there is none, the error says why one may exist.
func onlyRun(list *journal.RunList, id string) (*journal.Run, error) {
	switch {
	case len(list.Runs) == 1:
		return &list.Runs[0], nil
	case len(list.Runs) > 1:
		return nil, &journal.AmbiguousError{ID: id, Matches: []string{list.Runs[0].ID.String(), list.Runs[1].ID.String()}}
	case list.Doubt != "":
		return nil, &refusalError{fmt.Sprintf("run %s was not found, but may exist: %s", id, list.Doubt), cluster.ErrUnreachable}
	}
	return nil, nil //nolint:nilnil // All nodes have denied the run.
}

// awaitRun is lookUpRun, but asks again for a while if there is a doubt.
func (c Client) awaitRun(ctx context.Context, id string) (*journal.Run, error) {
	switch run, err := c.Find(ctx, id); {
	case err == nil:
		return &run, nil
	case errors.As(err, new(*UnknownError)):
		return nil, nil //nolint:nilnil // All nodes have denied the run.
	default:
		return nil, err
	}
}

// checkUnique returns a [*journal.AmbiguousError] if the digits of a run that is over also fit work that goes on.
func (c Client) checkUnique(ctx context.Context, id string, run *journal.Run) error {
	targets, err := c.locateBriefly(ctx, id)
	if errors.As(err, new(*journal.AmbiguousError)) {
		return err
	}
	for _, t := range targets {
		if w := workOf(t, id); w.ID != run.ID {
			return &journal.AmbiguousError{ID: id, Matches: []string{w.Kind + " " + w.ID.String(), "run " + run.ID.String()}}
		}
	}
	return nil
}

func (c Client) locateBriefly(ctx context.Context, id string) ([]journal.Target, error) {
	ctx, stop := context.WithTimeout(ctx, briefSearch)
	defer stop()
	return c.locate(ctx, id)
}

// lookUpBatch returns the newest run of a batch. If it returns nil and there may be one, the error says why.
func (c Client) lookUpBatch(ctx context.Context, id identity.UUID, owner string) (*journal.Run, error) {
	newest, ok, err := FindBatch(ctx, c.List, id, owner)
	if !ok {
		return nil, err
	}
	return &newest, nil
}

// searchBatch is lookUpBatch for the id of o, which nothing else has. A whole id has been looked up before, so it is
// looked up again only after a doubt. For the last digits, the explanation of a registrar has the whole id.
func (c Client) searchBatch(ctx context.Context, o *Order, hadDoubt bool) (*journal.Run, error) {
	id, isWhole := wholeID(o.ID)
	if isWhole && !hadDoubt {
		return nil, nil //nolint:nilnil // The registrars have denied the batch.
	}
	if !isWhole {
		x, err := c.Explain(ctx, o.ID)
		if err != nil {
			return nil, batchDoubtOf(o.ID, err)
		}
		// Whatever is explained, a batch may have its id.
		if id.UnmarshalText([]byte(x.ID)) != nil || !endsWith(id, o.ID) {
			return nil, nil //nolint:nilerr,nilnil // There is no such batch.
		}
	}
	return c.lookUpBatch(ctx, id, o.Owner)
}

// batchDoubtOf returns why a batch may have id although its explanation has failed with err, or nil if there is none.
func batchDoubtOf(id string, err error) error {
	several, isAmbiguous := errors.AsType[*journal.AmbiguousError](err)
	switch {
	case isAmbiguous && slices.ContainsFunc(several.Matches, func(m string) bool { return strings.HasPrefix(m, KindBatch+" ") }):
		return &journal.AmbiguousError{ID: id, Matches: []string{"a batch", "something else"}} // Their ids may be those of others.
	case errors.Is(err, cluster.ErrMisuse): // What matches has ended, or only begins with these digits.
		return nil
	case errors.Is(err, errors.ErrUnsupported): // Registrars of earlier releases know a batch only by its whole id.
		return nil
	case errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, cluster.ErrUnreachable):
		return nil
	}
	return &refusalError{fmt.Sprintf("%s was not found, but may be a batch: %v", id, err), cluster.ErrUnreachable}
}
