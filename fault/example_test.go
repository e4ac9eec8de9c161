package fault_test

import (
	"errors"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A registered error still matches after it has crossed the network.
func ExampleValue() {
	errDeclined := errors.New("card declined")
	types, err := fault.NewTypes(fault.Value("shop.card_declined", errDeclined))
	if err != nil {
		log.Fatal(err)
	}

	// Nodes do these two steps when an endpoint returns an error.
	billing := identity.ActorID{Name: "billing", UUID: identity.New()}
	data := types.Marshal(fmt.Errorf("order 7: %w", errDeclined), billing)
	received, err := types.Unmarshal(data)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(received)
	fmt.Println(errors.Is(received, errDeclined))
	// Output:
	// billing: order 7: card declined
	// true
}

func ExampleCancellation() {
	operator := identity.ActorID{Name: "operator", UUID: identity.New()}
	err := fmt.Errorf("crawl: %w", &fault.Canceled{Canceller: operator, Cause: errors.New("wrong site")})

	// c is nil if err is only a plain context.Canceled.
	if c, ok := fault.Cancellation(err); ok && c != nil {
		fmt.Printf("%v canceled it: %s\n", c.Canceller, c.Reason())
	}
	// Output: operator canceled it: wrong site
}
