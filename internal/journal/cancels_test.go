package journal

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// The history keeps the latest cancels despite other events, thousands of jobs that end normally, and cancels
// that reach very many actors.
func TestCancels_areNotPushedOut(t *testing.T) {
	actor := func(name string) identity.ActorID { return identity.ActorID{Name: name, UUID: identity.New()} }
	var c cancelHistory
	now := time.Now()
	ann, job := actor("ann"), actor("job")
	for i := range 50 {
		at := now.Add(time.Duration(i) * time.Minute)
		for range 4 { // One for each of the contexts that she had open.
			c.add(&Event{Kind: CancelRequested, Time: at, Actor: ann, Peer: job, Context: identity.New(), Opener: true, Canceller: ann, Reason: fmt.Sprint("reason ", i), Wave: identity.New()})
		}
		wave := identity.New()
		for k := range 1000 {
			c.add(&Event{Kind: ContextEnded, Time: at, Actor: job, Context: identity.New(), Outcome: "error"})
			c.add(&Event{Kind: CancelReached, Time: at, Actor: job, Peer: ann, Context: identity.New(), Canceller: ann, Reason: "requested", Wave: identity.New()})
			if i == 49 {
				c.add(&Event{Kind: CancelReached, Time: at.Add(time.Duration(k) * time.Second), Actor: job, Peer: ann, Context: identity.New(), Canceller: ann, Reason: "all", Wave: wave})
			}
		}
	}
	// A forwarded cancel is not a plain close.
	c.add(&Event{Kind: CancelReached, Time: now.Add(time.Hour), Actor: job, Peer: ann, Context: identity.New(), Canceller: ann, Reason: "canceled by bob", Origin: actor("bob"), OriginReason: "requested", Wave: identity.New()})
	reasons := make(map[string]int)
	for _, o := range c.all {
		for _, e := range o.events {
			if e.Canceller != ann {
				t.Errorf("by %v", e.Canceller)
			}
			reasons[e.Reason]++
		}
	}
	if len(c.all) != 52 || len(reasons) != 52 || reasons["reason 0"] != 4 || reasons["all"] != maxCancelEvents {
		t.Errorf("%d cancels, %v", len(c.all), reasons)
	}
}

func TestCancels_leaveOutRoutineEnds(t *testing.T) {
	t.Parallel()
	id := identity.NodeID{Name: "a", UUID: identity.New()}
	node, job := identity.ActorID{Name: id.Name, UUID: id.UUID, Node: id}, identity.ActorID{Name: "job", UUID: identity.New(), Node: id}
	ann := identity.ActorID{Name: "ann", UUID: identity.New(), Node: id}
	for name, c := range map[string]struct {
		event     Event
		isRoutine bool
	}{
		"an idle entity":          {Event{Canceller: node, Reason: reasonIdle}, true},
		"what that entity owned":  {Event{Canceller: ann, Origin: node, OriginReason: reasonIdle, Count: 1}, true},
		"an actor that is done":   {Event{Canceller: job, Reason: "done"}, true},
		"one that its node ends":  {Event{Canceller: node, Reason: "requested"}, true},
		"the same with work":      {Event{Canceller: node, Reason: "requested", Count: 1}, false},
		"the same with a reason":  {Event{Canceller: node, Reason: "it is stuck"}, false},
		"a person":                {Event{Canceller: ann, Reason: "requested"}, false},
		"a person with that text": {Event{Canceller: ann, Reason: reasonIdle}, false},
	} {
		var history cancelHistory
		c.event.Kind = ActorCanceled
		c.event.Actor = job
		c.event.Wave = identity.New()
		history.add(&c.event)
		if (len(history.all) == 0) != c.isRoutine {
			t.Errorf("%s: %d cancels are kept", name, len(history.all))
		}
	}
}
