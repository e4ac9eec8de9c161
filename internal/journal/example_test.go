package journal_test

import (
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func ExampleExplain() {
	node := identity.NodeID{Name: "east", UUID: identity.New()}
	operator := identity.ActorID{Name: "operator", UUID: identity.New(), Node: node}
	crawler := identity.ActorID{Name: "crawler", UUID: identity.New(), Node: node}

	// In a cluster, the node records this event when the actor is canceled, and a Collector gathers it.
	events := []journal.Event{{
		Node: node, Time: time.Now(),
		Kind: journal.ActorCanceled, Actor: crawler, Canceller: operator, Reason: "wrong site", Wave: identity.New(),
	}}

	x, err := journal.Explain(events, crawler.UUID.String())
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%v was %s by %v: %s\n", x.Actor, x.Outcome, x.Canceller, x.Reason)
	// Output: crawler@east was canceled by operator@east: wrong site
}
