package worker

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// failing is a backend whose work has ended in one way.
type failing runapi.Failure

func (f failing) Try(context.Context, runapi.Request) runapi.Answer {
	return runapi.Answer{Failure: new(runapi.Failure(f))}
}

func TestFailure_saysWhetherACalleeWasInterrupted(t *testing.T) {
	t.Parallel()
	for f, want := range map[failing]bool{
		{Kind: runapi.Lost}:                       true,
		{Kind: runapi.Canceled, IsIndirect: true}: true,
		{Kind: runapi.Unreachable}:                true,
		{Kind: runapi.Busy, IsIndirect: true}:     true,
		{Kind: runapi.Failed, IsIndirect: true}:   true,
		{Kind: runapi.Busy}:                       false,
		{Kind: runapi.Canceled}:                   false,
		{Kind: runapi.Failed}:                     false,
	} {
		_, err := runapi.Do(t.Context(), f, runapi.Request{Op: runapi.Call})
		if got := new(Job).failure(fmt.Errorf("charge: %w", err)).Interrupted; got != want {
			t.Errorf("%+v counts as an interruption: %t", f, got)
		}
		if new(Job).failure(errors.Join(errors.New("disk on fire"), err)).Interrupted {
			t.Errorf("%+v hides the job's own error", f)
		}
		if got := new(Job).failure(errors.Join(err, err, context.Canceled)).Interrupted; got != want {
			t.Errorf("%+v, joined with a cancel, counts as an interruption: %t", f, got)
		}
		if errors.As(err, new(*fault.Canceled)) != (f.Kind == runapi.Canceled) {
			t.Errorf("%+v becomes %v", f, err)
		}
	}
}
