package entity

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

var oldActor, newActor = identity.ActorID{Name: "old", UUID: identity.New()}, identity.ActorID{Name: "new", UUID: identity.New()}

func wantCalled(t *testing.T, got, want *ticket) {
	t.Helper()
	if got != want {
		t.Fatalf("the line has called %+v, want %+v", got, want)
	}
}

func TestLine_letsCallsPassWhileNoneWaits(t *testing.T) {
	t.Parallel()
	var l line
	if !l.pass(&ticket{number: 1}, oldActor) || !l.pass(&ticket{number: 2}, oldActor) {
		t.Error("a call waits for another that is on its way to the same actor")
	}
	l.search(&ticket{number: 3})
	if l.pass(&ticket{number: 4}, oldActor) {
		t.Error("a call has overtaken one that searches")
	}
}

func TestLine_callsTheOldestFirst(t *testing.T) {
	t.Parallel()
	var l line
	first := &ticket{number: 1}
	second := &ticket{number: 2}
	third := &ticket{number: 3}
	for _, each := range []*ticket{third, first, second} {
		wantCalled(t, l.search(each), nil)
	}
	wantCalled(t, l.ready(third, newActor), nil)
	wantCalled(t, l.ready(first, newActor), first)
	wantCalled(t, l.sent(first), nil)
	wantCalled(t, l.leave(second), third) // Its caller has given up.
}

func TestLine_waitsForCallsThatMayComeBack(t *testing.T) {
	t.Parallel()
	var l line
	first, second := &ticket{number: 1}, &ticket{number: 2}
	if !l.pass(first, oldActor) || l.pass(second, newActor) {
		t.Fatal("a call goes to the new actor while an older one is on its way to the old")
	}
	l.search(second)
	wantCalled(t, l.ready(second, newActor), nil)
	wantCalled(t, l.search(first), nil) // The old actor has refused it.
	wantCalled(t, l.ready(first, newActor), first)
	wantCalled(t, l.sent(first), second)
}

func TestLine_letsOnlyTheOldestInsist(t *testing.T) {
	t.Parallel()
	var l line
	second, third := &ticket{number: 2}, &ticket{number: 3}
	l.pass(&ticket{number: 1}, oldActor) // It runs for long.
	for _, each := range []*ticket{second, third} {
		l.search(each)
		l.ready(each, newActor)
	}
	l.insist(third)
	l.insist(second)
	if !second.isCalled || third.isCalled {
		t.Errorf("second: %+v; third: %+v", second, third)
	}
}
