package node

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
)

// A labeled is a cluster in which each label has runs for the actor render.
type labeled struct {
	remote.Cluster
	labels *anyLabel
}

func (l labeled) Batches() remote.Batches { return l.labels }

type anyLabel struct {
	remote.Batches
	isCanceled bool
}

func (*anyLabel) Describe(context.Context, batches.Ref) (batches.Batch, error) {
	return batches.Batch{Actor: "render"}, nil
}

func (l *anyLabel) Cancel(context.Context, batches.Ref, string, bool) (batches.Selection, int, error) {
	l.isCanceled = true
	return batches.Selection{}, 1, nil
}

func TestCancel_takesAnArgumentForALabelOnlyIfNothingElseFits(t *testing.T) {
	t.Parallel()
	failure := errors.New("no answer")
	for _, tt := range []struct {
		targets []string
		all     bool
		result  error
		want    bool
	}{
		{[]string{"night"}, false, remote.ErrNoMatch, true},
		{[]string{"night"}, false, nil, false},
		{[]string{"night"}, false, failure, false},
		{[]string{"night"}, true, remote.ErrNoMatch, false},
		{[]string{"render"}, false, remote.ErrNoMatch, false},
		{[]string{"decade", "facade"}, false, remote.ErrNoMatch, false},
	} {
		to := labeled{labels: new(anyLabel)}
		err := (&cancellation{all: tt.all}).orLabel(t.Context(), new(transcript), to, tt.targets, tt.result)
		if to.labels.isCanceled != tt.want || (err == nil) != (tt.want || tt.result == nil) {
			t.Errorf("%+v: %v; the label is canceled: %t", tt, err, to.labels.isCanceled)
		}
	}
}
