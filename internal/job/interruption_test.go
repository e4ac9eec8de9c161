package job_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
)

func TestIsInterruption_needsAllMembersOfAJoinedFailure(t *testing.T) {
	t.Parallel()
	shop := identity.ActorID{Name: "shop", UUID: identity.New()}
	own, lost := errors.New("disk on fire"), &fault.LinkLost{Why: "silence"}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("charge: %w", lost), true},
		{errors.Join(lost, fault.ErrUnreachable), true},
		{errors.Join(lost, context.Canceled), true},
		{fmt.Errorf("%w: %w", fault.ErrUnreachable, context.DeadlineExceeded), true},
		{errors.Join(own, lost), false},
		{errors.Join(fault.ErrUnreachable, own), false},
		{errors.Join(context.DeadlineExceeded, context.Canceled), false},
	} {
		sent, _ := fault.Unmarshal(fault.Marshal(c.err, shop))
		if got := job.IsInterruption(sent, shop); got != c.want {
			t.Errorf("%q counts as an interruption: %t", c.err, got)
		}
	}
}
