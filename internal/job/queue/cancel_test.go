package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestCancel_losesNothingWhenItIsKept(t *testing.T) {
	t.Parallel()
	want := queue.Cancel{
		ID: identity.New(), Run: identity.New(), Batch: identity.New(), Owner: "alice", By: identity.ActorID{Name: "bob", UUID: identity.New()},
		Reason: "why", Kill: true, Wave: identity.New(), Replaces: true, Span: telemetry.Carrier{1},
	}
	if got := queue.FromKept(new(want.KeptFor(identity.NodeID{}))); *got != want {
		t.Errorf("a kept cancel gives %+v, want %+v", got, want)
	}
}
