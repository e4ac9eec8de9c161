package driver

import (
	"context"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// UserKey is the ctx key for the name of the user on whose behalf the code acts, as a string. An empty one is nobody.
type UserKey struct{}

// WithoutUser returns a ctx that names no user, for work that no single user has asked for. Unlike an empty name, that
// does not replace the user of the run in which the code works.
func WithoutUser(ctx context.Context) context.Context { return context.WithValue(ctx, UserKey{}, nil) }

// Canceller returns who asks for a cancel that the actor me makes in ctx. If ctx acts for a user, the name is OWNER/USER,
// as for the cancel of a run. The UUID stays that of me, by which openers and nurseries know their own cancels.
func (h *Host) Canceller(ctx context.Context, me identity.ActorID) identity.ActorID {
	user, _ := ctx.Value(UserKey{}).(string)
	if user == "" {
		return me
	}
	owner := h.Cfg.RunOwner
	if run := attempt.Of(ctx); run != nil { // The handler of a run acts for the owner of that run.
		owner, _, _ = strings.Cut(run.By, "/")
	}
	// A cancel must arrive even if a very long owner leaves no room for the user.
	if name := owner + "/" + user; identity.CheckName(name) == nil {
		me.Name = name
	}
	return me
}

// cancellerAt returns the canceller of a cancel that peer has sent, and that names claimed. A peer cannot cancel as
// another actor. It can name a user, because it also chooses the name under which it opens a context.
func cancellerAt(peer, claimed identity.ActorID) identity.ActorID {
	if claimed.Equal(peer) && identity.CheckName(claimed.Name) == nil {
		peer.Name = claimed.Name
	}
	return peer
}
