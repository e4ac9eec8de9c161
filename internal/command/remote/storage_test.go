package remote

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An ending is a cluster whose runs have that end.
type ending struct {
	Cluster
	end runs.End
}

func (c ending) Attach(context.Context, journal.Run, runs.View, runs.Reader) (runs.End, error) {
	return c.end, nil
}

func TestCheckStored_failsUnlessTheProgramHasBegun(t *testing.T) {
	t.Parallel()
	for _, state := range []string{journal.RunFailed, journal.RunDeadline, journal.RunCanceled, journal.RunLost} {
		for _, exit := range []*job.Exit{nil, {Status: 1}} {
			e := &execution{cluster: ending{end: runs.End{Run: journal.Run{State: state, Kept: true}, Exit: exit}}}
			if err := e.checkStored(t.Context()); (err != nil) != (exit == nil) {
				t.Errorf("a run that is %s with the exit %v: got %v", state, exit, err)
			}
		}
	}
}
