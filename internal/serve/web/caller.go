package web

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	// HeaderFor is the header in which a client names the user on whose behalf it sends a request.
	HeaderFor = "X-Tandem-For"
	// HeaderAs has the name under which a command acts where requests have no owners. Elsewhere it counts as [HeaderFor].
	HeaderAs = "X-Tandem-As"

	// anonymous is the caller's name on a server without tokens.
	anonymous = "anyone"
)

// These types are the keys of the values in a request's context.
type (
	admissionKey struct{} // See admission.
	callerKey    struct{} // See Caller.
	ownScopeKey  struct{} // See WithOwnScope.
)

// An admission is the context of a request that has passed a [Guard]. One context has all of its values, because each
// further one would cost a copy of the request and slow every lookup.
type admission struct {
	context.Context
	guard   *Guard
	request *http.Request
	name    string      // that the token proves, or ""; only that of a delegate may have a slash
	writer  *safeWriter // of the response
}

// Value implements [context.Context].
func (a *admission) Value(key any) any {
	if _, ok := key.(admissionKey); ok {
		return a
	}
	return a.Context.Value(key)
}

// admissionOf returns the admission of the request of ctx, or nil.
func admissionOf(ctx context.Context) *admission {
	a, _ := ctx.Value(admissionKey{}).(*admission)
	return a
}

// Caller returns who sent the request of ctx: the owner of its token. If the client acts on behalf of a user, that
// name follows after a slash. The part before the slash is authenticated, and the rest is only a claim. Without
// tokens, that first part is unproved: it is NAME for the token NAME~local or the [HeaderAs] NAME, and otherwise "anyone".
func Caller(ctx context.Context) string {
	name, _ := ctx.Value(callerKey{}).(string)
	return name
}

// Owner returns the name that the token of the request of ctx proves, or "" if there are no tokens.
func Owner(ctx context.Context) string {
	if a := admissionOf(ctx); a != nil {
		owner, _, _ := strings.Cut(a.name, "/")
		return owner
	}
	return ""
}

// LacksTokens reports whether the request of ctx has reached a server that asks for no tokens.
func LacksTokens(ctx context.Context) bool {
	a := admissionOf(ctx)
	return a != nil && a.guard.Tokens == nil && a.guard.Delegates == nil
}

// Require returns an error unless the request of ctx has the scope need. The request must have passed a [Guard].
//
// While the tokens cannot be read, an open request keeps its scopes until [WhileValid] ends it. Handlers would take a
// refusal for a lack of rights, and leave out parts of their answer.
func Require(ctx context.Context, need keys.Scope) *Problem {
	a := admissionOf(ctx)
	refusal := a.guard.require(a.request, need)
	if refusal != nil && refusal.Status == http.StatusServiceUnavailable {
		if w := tokenWatchOf(ctx); w != nil && w.HadScope(need) {
			return nil
		}
	}
	return refusal
}

// RequireOwner returns an error unless the request may act on work that the caller named by has started. If the
// request's token belongs to that caller, the scope that starts work is enough: call, or the one set by [WithOwnScope].
// Any other request needs the scope others.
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

// For returns a context whose caller acts on behalf of whom. If whom is empty, it returns ctx.
func For(ctx context.Context, whom string) context.Context {
	if whom == "" {
		return ctx
	}
	if a := admissionOf(ctx); a != nil && a.name != "" {
		whom = a.name + "/" + whom
	}
	return context.WithValue(ctx, callerKey{}, whom)
}

// localOwner returns the owner of r on a server without tokens: NAME if its token is NAME~local, and otherwise the
// anonymous one.
func localOwner(r *http.Request) (string, *Problem) {
	token, _ := bearer(r)
	owner, isNamed := strings.CutSuffix(token, "~local")
	if !isNamed {
		return anonymous, nil
	}
	if identity.CheckNewName(owner) != nil || strings.Contains(owner, "/") {
		return "", Problemf(http.StatusUnauthorized, "token", "%.80q cannot be the name of an owner; give a name without a slash", owner)
	}
	return owner, nil
}

// withCaller returns r with its admission and caller in the context, or an error if [HeaderFor] is not a valid name.
// name is what its token proves. It is empty on a server without tokens.
func (g *Guard) withCaller(r *http.Request, name string) (*http.Request, *Problem) {
	caller := cmp.Or(name, anonymous)
	as, whom := r.Header.Get(HeaderAs), r.Header.Get(HeaderFor)
	if name == "" && g.Tokens == nil {
		owner, refusal := localOwner(r)
		if refusal != nil {
			return nil, refusal
		}
		caller, as = cmp.Or(as, owner), ""
	}
	// The user never takes the place of the owner, so an app has the same entities and rights with tokens and without.
	if whom = cmp.Or(whom, as); whom != "" {
		caller += "/" + whom
	}
	if caller != name {
		if err := identity.CheckNewName(caller); err != nil {
			return nil, Problemf(http.StatusBadRequest, "for", "%s: %v", HeaderFor, err)
		}
	}
	ctx := context.WithValue(&admission{Context: r.Context(), guard: g, request: r, name: name}, callerKey{}, caller)
	return r.WithContext(ctx), nil
}
