package entity

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

var oldActor, newActor = identity.ActorID{Name: "old", UUID: identity.New()}, identity.ActorID{Name: "new", UUID: identity.New()}

func wantReleased(t *testing.T, got, want *orderedCall) {
	t.Helper()
	if got != want {
		t.Fatalf("the sequencer has released %+v, want %+v", got, want)
	}
}

func TestSequencer_letsCallsPassWhileNoneWaits(t *testing.T) {
	t.Parallel()
	var q sequencer
	if !q.pass(&orderedCall{number: 1}, oldActor) || !q.pass(&orderedCall{number: 2}, oldActor) {
		t.Error("a call waits for another that is on its way to the same actor")
	}
	q.search(&orderedCall{number: 3})
	if q.pass(&orderedCall{number: 4}, oldActor) {
		t.Error("a call has overtaken one that searches")
	}
}

func TestSequencer_releasesTheOldestFirst(t *testing.T) {
	t.Parallel()
	var q sequencer
	first := &orderedCall{number: 1}
	second := &orderedCall{number: 2}
	third := &orderedCall{number: 3}
	for _, each := range []*orderedCall{third, first, second} {
		wantReleased(t, q.search(each), nil)
	}
	wantReleased(t, q.ready(third, newActor), nil)
	wantReleased(t, q.ready(first, newActor), first)
	wantReleased(t, q.sent(first), nil)
	wantReleased(t, q.leave(second), third) // Its caller has given up.
}

func TestSequencer_waitsForCallsThatMayComeBack(t *testing.T) {
	t.Parallel()
	var q sequencer
	first, second := &orderedCall{number: 1}, &orderedCall{number: 2}
	if !q.pass(first, oldActor) || q.pass(second, newActor) {
		t.Fatal("a call goes to the new actor while an older one is on its way to the old")
	}
	q.search(second)
	wantReleased(t, q.ready(second, newActor), nil)
	wantReleased(t, q.search(first), nil) // The old actor has refused it.
	wantReleased(t, q.ready(first, newActor), first)
	wantReleased(t, q.sent(first), second)
}

func TestSequencer_letsOnlyTheOldestInsist(t *testing.T) {
	t.Parallel()
	var q sequencer
	second, third := &orderedCall{number: 2}, &orderedCall{number: 3}
	q.pass(&orderedCall{number: 1}, oldActor) // It runs for long.
	for _, each := range []*orderedCall{second, third} {
		q.search(each)
		q.ready(each, newActor)
	}
	q.insist(third)
	q.insist(second)
	if !second.isReleased || third.isReleased {
		t.Errorf("second: %+v; third: %+v", second, third)
	}
}
