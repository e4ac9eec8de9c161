// Package owners tells the servers for which owners a node works. A joined machine may list and manage only the work of
// those; package machines enforces that.
//
// The servers ask the node, so a claim needs no store, and holds at once at a server that has just started.
package owners

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

const (
	askTimeout = 5 * time.Second
	yes        = "yes"
)

// An Access says whether machines may work for an owner. Its value is the answer of a registrar.
type Access string

// The kinds of access.
const (
	Open        Access = yes
	Closed      Access = "no"
	ClosedLogin Access = "login" // The owner is a login that no operator has named. That closes even the schedules of the default owner.
)

func prefix(realm string) string { return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) }

// claimSubject returns where node answers if it works for owner. No other node can subscribe there.
func claimSubject(realm string, node identity.UUID, owner string) string {
	return prefix(realm) + "n." + node.String() + ".owner." + hex.EncodeToString([]byte(owner))
}

// Claim says that node works for owner, until release is called or bus closes. A node in memory has a nil bus.
func Claim(bus hedge.Bus, realm string, node identity.UUID, owner string) (release func(), err error) {
	if bus == nil {
		return func() {}, nil
	}
	release, err = bus.Subscribe(claimSubject(realm, node, owner), "", func(_, reply string, _ []byte) {
		_ = bus.Publish(reply, "", []byte(yes)) // If it is lost, the node repeats its request, and is asked again.
	})
	if err != nil {
		return nil, fmt.Errorf("name the owner %q to the servers: %w", owner, err)
	}
	return release, nil
}

// IsClaimed asks node whether it works for owner. After an error, that is unknown.
func IsClaimed(ctx context.Context, bus hedge.Bus, realm string, node identity.UUID, owner string) (bool, error) {
	answer, err := bus.Request(ctx, claimSubject(realm, node, owner), nil)
	if errors.Is(err, fault.ErrUnreachable) && ctx.Err() == nil {
		return false, nil
	}
	return string(answer) == yes, err
}

// askSubject returns where node asks the registrars.
func askSubject(realm, node string) string { return prefix(realm) + "reg.in.owner." + node }

// Serve makes a registrar answer [Ask], until bus closes.
func Serve(bus hedge.Bus, realm string, accessOf func(owner string) Access) error {
	_, err := bus.Subscribe(askSubject(realm, "*"), "", func(_, reply string, owner []byte) {
		_ = bus.Publish(reply, "", []byte(accessOf(string(owner)))) // The node has a deadline.
	})
	return err
}

// Ask has node ask the registrars whether machines may work for owner.
func Ask(ctx context.Context, bus hedge.Bus, realm string, node identity.UUID, owner string) (Access, error) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	answer, err := bus.Request(ctx, askSubject(realm, node.String()), []byte(owner))
	return Access(answer), err
}
