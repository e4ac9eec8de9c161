package transport_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// An inbox is a Receiver that passes frames to a channel. The channel needs room for all of them,
// because a Receiver must not block.
type inbox chan string

func (in inbox) Receive(_ identity.UUID, _ transport.Class, frame []byte) { in <- string(frame) }
func (inbox) Unreachable(identity.UUID)                                   {}
func (inbox) Lost(node identity.UUID, err error)                          { log.Printf("lost %v: %v", node, err) }

// Frames arrive once and in order, although the bus duplicates and reorders messages.
func ExamplePort() {
	network := transport.NewMemory()
	network.SetFaults(transport.Fault{Duplicate: 0.5, Reorder: 0.5})
	senderBus, receiverBus := network.Attach(), network.Attach()
	defer senderBus.Close()
	defer receiverBus.Close()

	receiverID, frames := identity.New(), make(inbox, 3)
	receiver, err := transport.Listen(receiverBus, identity.DefaultRealm, receiverID, frames)
	if err != nil {
		log.Fatal(err)
	}
	defer receiver.Close()
	sender, err := transport.Listen(senderBus, identity.DefaultRealm, identity.New(), make(inbox))
	if err != nil {
		log.Fatal(err)
	}
	defer sender.Close()

	for _, text := range []string{"one", "two", "three"} {
		if err := sender.Send(context.Background(), receiverID, transport.Data, []byte(text)); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(<-frames, <-frames, <-frames)
	// Output: one two three
}
