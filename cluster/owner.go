package cluster

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// maxUser is how many bytes an owner and a user may have each, so that OWNER/USER is a valid name.
const maxUser = identity.MaxName / 2

// OnBehalfOf returns a ctx in which [Func.Queue], the calls of a client and all cancels act as OWNER/user. Lists and
// cancels then name the person who has pressed the button. It gives and takes no rights: check yourself whether that
// user may cancel the work.
//
// The cancels are those of runs, calls, actors and entities, as by [Run.Cancel], [Node.CancelID] and [Portal.Cancel]. They
// include the cancel that follows when the ctx of a call, a nursery or a singleton is done. Endpoints do not inherit the
// user from their callers.
//
// user may be any text. One that is no valid name is percent-encoded, and one of more than 127 bytes is cut.
func OnBehalfOf(ctx context.Context, user string) context.Context {
	if len(user) > maxUser {
		user = strings.ToValidUTF8(user[:maxUser], "")
	}
	if identity.CheckName(user) != nil {
		user = fmt.Sprintf("%.*s", maxUser, url.PathEscape(user))
	}
	return context.WithValue(ctx, driver.UserKey{}, user)
}

// checkOwner returns an error unless owner can be a [Config.Owner].
func checkOwner(owner string) error {
	isReserved := strings.Contains(owner, "/") || strings.HasPrefix(owner, "app:")
	if isReserved || len(owner) > maxUser || identity.CheckNewName(owner) != nil {
		return fmt.Errorf(`%w: Owner %.40q: want up to %d bytes of printable text, without "/" or the prefix "app:"`, ErrMisuse, owner, maxUser)
	}
	return nil
}
