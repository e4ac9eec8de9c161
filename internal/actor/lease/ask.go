package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/transport"
)

const (
	askTimeout = 3 * time.Second
	// takeover is how long a name counts as taken after a term, because another node may be about to get it.
	takeover = 3 * time.Second
)

// holderSubject is where nodes ask all voters who holds a name.
func holderSubject(realm string) string { return namespace.Of(realm) + "api.holder" }

// A Holding is what one voter knows about the present of a name.
type Holding struct {
	Holder  identity.NodeID `cbor:"1,keyasint,omitzero"`  // Zero if the name is free.
	IsTaken bool            `cbor:"2,keyasint,omitempty"` // It has a holder, or has just had one.
}

var errUnanswered = errors.New("no registrar has said in time who holds the name")

// Ask returns what the fastest voter knows of name. If no registrar listens, that is the zero Holding.
func (c *Client) Ask(ctx context.Context, name string) (h Holding, err error) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	data, err := c.cfg.Bus.Request(ctx, holderSubject(c.cfg.Realm), []byte(name))
	switch {
	case err == nil:
		err = cbor.Unmarshal(data, &h)
		return h, err
	case ctx.Err() != nil:
		return h, errUnanswered
	case errors.Is(err, fault.ErrUnreachable):
		return h, nil
	}
	return h, fmt.Errorf("no registrar can be asked who holds the name: %w", err)
}

func (s *Server) answerHolder(_, reply string, name []byte) {
	var found []Lease
	if identity.CheckName(string(name)) == nil {
		found, _ = s.Leases(string(name), 1)
	}
	sendHolding(s.cfg.Bus, reply, found)
}

// sendHolding answers [Client.Ask] with the lease in found, which may be empty.
func sendHolding(bus transport.Bus, reply string, found []Lease) {
	var h Holding
	if len(found) > 0 {
		h = Holding{found[0].Holder, found[0].Fence != 0 || time.Since(found[0].Last.At).Abs() < takeover}
	}
	if data, err := cbor.Marshal(h); err == nil && reply != "" {
		_ = bus.Publish(reply, "", data) // The node that asks has a deadline.
	}
}
