package node

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// A topic is what explain is asked about: an id, or else a label.
type topic struct {
	id    string
	label batches.Ref
	notes io.Writer // It is told what the label stands for.
}

// idIn returns the id that is to be explained. describe finds the runs of a label.
func (t topic) idIn(ctx context.Context, describe func(context.Context, batches.Ref) (batches.Batch, error)) (string, error) {
	if t.id != "" {
		return t.id, nil
	}
	b, err := describe(ctx, t.label)
	switch {
	case err != nil:
		return "", err
	case b.IsBatch():
		return b.ID.String(), nil
	}
	fmt.Fprint(t.notes, cli.Text(fmt.Sprintf("%s: %s; run %s decides their state", b.Name(), b.Counts.Text(), journal.Short(b.Run))))
	return b.Run.String(), nil
}

// listAt returns the function that lists the runs of a registrar.
func listAt(c *httpapi.Client) func(context.Context, journal.RunQuery) (journal.RunList, error) {
	return func(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
		list, err := c.Runs(ctx, q)
		return list.RunList, failure(err)
	}
}

// describeAt returns the function that finds a batch in the lists of a registrar.
func describeAt(c *httpapi.Client) func(context.Context, batches.Ref) (batches.Batch, error) {
	finder := batches.Finder{List: listAt(c)}
	return func(ctx context.Context, ref batches.Ref) (b batches.Batch, err error) {
		s, err := finder.Find(ctx, ref)
		if errors.Is(err, batches.ErrNoDigits) { // Lists cannot find the last digits of an id.
			ref.Kind = batches.KindLabel
			s, err = finder.Find(ctx, ref)
		}
		b.Selection = s
		if err == nil && !s.IsBatch() {
			b, err = finder.Describe(ctx, s)
		}
		return b, remote.ExplainBatch(err)
	}
}
