package web

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/keys"
)

const (
	// HeaderFor is the header in which clients say for whom they ask.
	HeaderFor = "X-Tandem-For"

	// nobody is who asks where there are no tokens.
	nobody = "anyone"
)

// Keys of the values of a ctx.
type (
	ownerKey    struct{} // Of the token, or "".
	callerKey   struct{} // See Caller.
	rightsKey   struct{} // See Require.
	ownScopeKey struct{} // See WithOwnScope.
)

// Caller returns who sent the request of ctx: the owner of its token. If the client says for whom it
// asks, that follows after a slash. So what stands before the slash is proved, and the rest is a
// claim. Without tokens there is only the claim, or anyone.
func Caller(ctx context.Context) string {
	name, _ := ctx.Value(callerKey{}).(string)
	return name
}

// Owner returns the name that the token of the request of ctx proves, or "" if there are no tokens.
func Owner(ctx context.Context) string {
	name, _ := ctx.Value(ownerKey{}).(string)
	return name
}

// Require returns why the request of ctx may not do something that needs that scope, or nil. The
// request has passed a [Guard].
func Require(ctx context.Context, need keys.Scope) *Problem {
	return ctx.Value(rightsKey{}).(func(keys.Scope) *Problem)(need)
}

// RequireOwner is [Require] for something that the caller by has started. If the token proves that
// name, the scope that starts work is enough: call, or what [WithOwnScope] says.
func RequireOwner(ctx context.Context, by string, others keys.Scope) *Problem {
	own, _ := ctx.Value(ownScopeKey{}).(keys.Scope)
	if proved, _, _ := strings.Cut(by, "/"); proved != "" && proved == Owner(ctx) && Require(ctx, cmp.Or(own, keys.Call)) == nil {
		return nil
	}
	return Require(ctx, others)
}

// WithOwnScope returns ctx for a route at which the scope own starts work.
func WithOwnScope(ctx context.Context, own keys.Scope) context.Context {
	return context.WithValue(ctx, ownScopeKey{}, own)
}

// For returns ctx with another claim for whom the caller asks, if it is not empty.
func For(ctx context.Context, whom string) context.Context {
	if whom == "" {
		return ctx
	}
	if owner := Owner(ctx); owner != "" {
		whom = owner + "/" + whom
	}
	return context.WithValue(ctx, callerKey{}, whom)
}

// named returns r with its caller, or what is wrong with its claim. If there are no tokens, owner is
// empty.
func named(r *http.Request, owner string) (*http.Request, *Problem) {
	ctx := context.WithValue(r.Context(), ownerKey{}, owner)
	ctx = context.WithValue(ctx, callerKey{}, cmp.Or(owner, nobody))
	if whom := r.Header.Get(HeaderFor); whom != "" {
		ctx = For(ctx, whom)
		if err := identity.CheckNewName(Caller(ctx)); err != nil {
			return nil, Problemf(http.StatusBadRequest, "for", "%s: %v", HeaderFor, err)
		}
	}
	return r.WithContext(ctx), nil
}
