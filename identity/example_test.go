package identity_test

import (
	"fmt"

	"github.com/tandem-actors/tandem/identity"
)

func ExampleActorID_Equal() {
	node := identity.NodeID{Name: "east", UUID: identity.New()}
	a := identity.ActorID{Name: "crawler", UUID: identity.New(), Node: node}
	b := identity.ActorID{Name: "crawler", UUID: identity.New(), Node: node}
	fmt.Println(a, b, a.Equal(b))
	// Output: crawler@east crawler@east false
}

func ExampleCheckNewName() {
	fmt.Println(identity.CheckNewName("image resizer"))
	fmt.Println(identity.CheckNewName("resizer "))
	// Output:
	// <nil>
	// name "resizer " begins or ends with a space
}
