//go:build unix

package main

import (
	"context"
	"os"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// In the tests, the child processes run the test binary.
func TestMain(m *testing.M) {
	cluster.RunChild(cluster.Config{Kinds: []cluster.Kind{clockKind, guardKind}})
	os.Exit(m.Run())
}

func Example() {
	ctx := context.Background()
	nats, err := broker.Start(ctx, broker.Config{})
	check(err)
	bus, err := transport.Dial(ctx, transport.DialConfig{URL: nats.URL(), Name: "registrar"})
	check(err)
	registrar, err := discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "registrar", Bus: bus})
	check(err)

	check(os.Setenv("TANDEM_CLUSTER", nats.URL()))
	check(os.Unsetenv("TANDEM_KEYS"))
	main()

	check(registrar.Close(ctx))
	check(bus.Close())
	check(nats.Close())
	// Output:
	// tick 1
	// tick 2
	// tick 3
	// canceled by guard: time is up
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
