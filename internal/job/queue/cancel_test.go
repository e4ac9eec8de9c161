package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestCancel_mixesWithThePreviousRelease(t *testing.T) {
	t.Parallel()
	want := queue.Cancel{
		ID: identity.New(), Run: identity.New(), Batch: identity.New(), Owner: "alice", By: identity.ActorID{Name: "bob", UUID: identity.New()},
		Reason: "why", Kill: true, Wave: identity.New(), Replaces: true, Span: telemetry.Carrier{1},
	}
	if got := queue.FromKept(new(want.KeptFor(identity.NodeID{}))); *got != want {
		t.Errorf("a kept cancel gives %+v, want %+v", got, want)
	}
	data := queue.Marshal(want)
	want.Span = telemetry.Carrier{}
	var old journal.KeptCancel
	if err := queue.Unmarshal(data, &old); err != nil || old != want.KeptFor(identity.NodeID{}) {
		t.Errorf("the previous release reads %+v, %v; want %+v", old, err, want)
	}
	var got queue.Cancel
	if err := queue.Unmarshal(queue.Marshal(old), &got); err != nil || got != want {
		t.Errorf("its cancel gives %+v, %v; want %+v", got, err, want)
	}
}
