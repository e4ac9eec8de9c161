package broker_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// This example starts a broker on a free loopback port and sends a message through it.
func ExampleStart() {
	ctx := context.Background()
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()

	bus, err := transport.Dial(ctx, transport.DialConfig{URL: b.URL()})
	if err != nil {
		log.Fatal(err)
	}
	defer bus.Close()

	received := make(chan string, 1)
	if _, err := bus.Subscribe("greeting", "", func(_, _ string, data []byte) { received <- string(data) }); err != nil {
		log.Fatal(err)
	}
	if err := bus.Publish("greeting", "", []byte("hello")); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-received)
	// Output: hello
}
