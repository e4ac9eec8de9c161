package queue

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A desertedBus has no server, and counts its requests.
type desertedBus struct {
	journal.Bus
	requests int
}

func (b *desertedBus) Request(context.Context, string, []byte) ([]byte, error) {
	b.requests++
	return nil, fault.ErrUnreachable
}

func TestBelieves_holdsUpNoCancelWithoutServers(t *testing.T) {
	t.Parallel()
	bus := new(desertedBus)
	c := &Client{Bus: bus}
	if !c.Believes(t.Context(), identity.New(), NameQuestion{Owner: "alice"}) || bus.requests != 1 {
		t.Errorf("it has asked %d times, or doubts the name", bus.requests)
	}
}
