package goworker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/transport"
)

// RedeclareEvery is how often a node repeats its schedules, because a new dispatcher does not know who declares them.
const RedeclareEvery = 30 * time.Second

// A Policy is what a program declares for the runs of an endpoint.
type Policy struct {
	Limit    int
	Shared   *SharedLimit // Nil unless it shares a limit with other endpoints.
	Prefetch *bool
	Defaults runopt.Plain
	Schedule *Schedule
	Err      error // The first mistake in it.
}

// A SharedLimit is one limit for all endpoints whose policies point to it.
type SharedLimit struct{ Runs int }

// A Schedule is one that an endpoint declares.
type Schedule struct {
	Actor, Endpoint         string
	Cron, Timezone, Overlap string
	Options                 runopt.Plain  // Without Unique and ExpiresIn.
	Unique                  string        `cbor:",omitempty"`
	ExpiresIn               time.Duration `cbor:",omitempty"`
}

// A Declaration has the schedules of all Go actors of a node.
type Declaration struct {
	Node      identity.NodeID
	Owner     string
	Schedules []Schedule
}

// A Receipt answers a [Declaration].
type Receipt struct {
	Invalid map[string]string // By the name of an actor, why one of its schedules is refused.
	Denied  map[string]string `cbor:",omitempty"` // The same, if the node may not act as their owner.
}

// A DeclarationField is the field for a [Declaration] in a request to the dispatcher. Programs do not link package queue,
// which has the other fields, and embeds this type.
type DeclarationField struct {
	Actors *Declaration `cbor:"42,keyasint,omitempty"`
}

// A ReceiptField is the same for the [Receipt] in the answer.
type ReceiptField struct {
	Receipt *Receipt `cbor:"42,keyasint,omitempty"`
}

// QueueSubject returns where the node with that id sends requests to the dispatcher.
func QueueSubject(realm, node string) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "reg.in.queue." + node
}

// Send sends d to the dispatcher once, from d.Node.
func (d *Declaration) Send(ctx context.Context, bus transport.Bus, realm string) (Receipt, error) {
	request := struct {
		Protocol int       `cbor:"0,keyasint"`
		Sent     time.Time `cbor:"1,keyasint"`
		DeclarationField
	}{release.Protocol, time.Now(), DeclarationField{d}}
	data, err := bus.Request(ctx, QueueSubject(realm, d.Node.UUID.String()), must.Get(cbor.Marshal(request)))
	if err != nil {
		return Receipt{}, err
	}
	var answer struct {
		Why string `cbor:"2,keyasint"`
		ReceiptField
	}
	if err := cbor.Unmarshal(data, &answer); err != nil {
		return Receipt{}, err
	}
	if answer.Receipt == nil {
		return Receipt{}, errors.New(cmp.Or(answer.Why, "the servers have not confirmed the schedules"))
	}
	return *answer.Receipt, nil
}
