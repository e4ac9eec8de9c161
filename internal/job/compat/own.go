package compat

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file tells the nodes of our own commands from the services of users, which do the same work. Later releases ask
// the nodes of this one, so the subject and the answer must not change. A service never sees the question.

const ownAnswer = "own"

// ownSubject returns where node answers if it is one of ours. No other node can subscribe there.
func ownSubject(realm string, node identity.UUID) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "n." + node.String() + ".own"
}

// DeclareOwn says that node belongs to one of our own commands, until bus closes. The registrars of a later release
// drain such a node when it is too old for them, so the program of a user must never call DeclareOwn.
func DeclareOwn(bus journal.Bus, realm string, node identity.UUID) error {
	_, err := bus.Subscribe(ownSubject(realm, node), "", func(_, reply string, _ []byte) {
		_ = bus.Publish(reply, "", []byte(ownAnswer)) // If it is lost, the registrar asks again.
	})
	if err != nil {
		return fmt.Errorf("tell the registrars that this node is a command of Tandem: %w", err)
	}
	return nil
}

// IsOwn reports whether node has called [DeclareOwn], which no node of 0.6.0 or earlier does. After an error, that is
// unknown.
func IsOwn(ctx context.Context, bus release.Bus, realm string, node identity.UUID) (bool, error) {
	answer, err := bus.Request(ctx, ownSubject(realm, node), nil)
	if errors.Is(err, fault.ErrUnreachable) && ctx.Err() == nil { // Nobody listens.
		return false, nil
	}
	return string(answer) == ownAnswer, err
}
