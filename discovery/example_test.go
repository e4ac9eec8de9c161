package discovery_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// This example embeds a registrar, registers an actor of one node, and lists what the registrar knows.
// Between processes, use a bus from [transport.Dial] in place of the one in memory.
func Example() {
	ctx := context.Background()
	broker := transport.NewMemory()
	registrarBus, nodeBus := broker.Attach(), broker.Attach()
	defer registrarBus.Close()
	defer nodeBus.Close()

	registrar, err := discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Bus: registrarBus})
	if err != nil {
		log.Fatal(err)
	}
	defer registrar.Close(ctx)

	node := identity.NodeID{Name: "worker-1", UUID: identity.New()}
	client, err := discovery.Join(ctx, discovery.ClientConfig{Bus: nodeBus, Node: node})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(ctx)

	actor := identity.ActorID{Name: "resizer", UUID: identity.New(), Node: node}
	if err := client.Register(ctx, actor, []string{"resize"}); err != nil {
		log.Fatal(err)
	}

	for _, r := range registrar.List(discovery.Query{}) {
		fmt.Println(r.Actor.Name, "on", r.Actor.Node.Name, "is", r.State, "with", r.Endpoints)
	}
	// Output: resizer on worker-1 is up with [resize]
}
