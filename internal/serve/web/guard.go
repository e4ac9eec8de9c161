package web

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Guard decides which requests are carried out. With tokens, a request needs one that
// allows it. Without tokens, every process that can connect may read, and only processes
// on this host may change anything. Web pages of other sites may do neither, unless they are among the Origins.
type Guard struct {
	// Where names the server's process in errors: "registrar" or "node".
	Where string
	// Tokens say who may do what. If nil, there are none.
	Tokens *keys.TokenSet
	// Needs returns the scope that a request needs if it changes something.
	Needs func(r *http.Request) keys.Scope
	// Defers reports whether the handler of a request checks its rights, with [Require]. Such a request
	// needs only a token that is known. If nil, no handler does.
	Defers func(r *http.Request) bool
	// Exempts reports whether a request reads something that has no data, and so needs no token. If nil, only probes and
	// the OpenAPI document need none.
	Exempts func(r *http.Request) bool
	// Delegates, unless it is nil, takes the place of Tokens. It returns the context for a request with token, and the
	// name under which that request acts, or the reason to refuse it. Such a request has the scope call and no other.
	Delegates func(ctx context.Context, token string) (_ context.Context, caller string, refusal *Problem)
	// WatchDelegate returns a function that tells why the request of ctx, which Delegates has admitted, must end; see
	// [WhileValid]. Both the field and its result may be nil.
	WatchDelegate func(ctx context.Context) func() error
	// Sessions let in browsers whose users have entered one of the Tokens on /login. If nil,
	// there is no such page.
	Sessions *keys.Sessions
	// Public is set if other hosts can connect to the server. Reads are then allowed with any Host header. It has
	// no effect if there are Tokens.
	Public bool
	// Insecure lets every process that can connect change things. It has no effect if
	// there are Tokens.
	Insecure bool
	// LocalOwners gives requests their owners as if there were tokens, so that their lists and keys are separate. The owner is
	// NAME with the token NAME~local, which proves nothing, and otherwise "anyone". It has no effect if there are Tokens.
	LocalOwners bool
	// Origins are the sites whose pages may send requests (CORS), as [ParseOrigin] returns them. All other rules
	// apply to these requests, too.
	Origins []string
	// Count is called with the status of each response when its request has ended. It may be nil.
	Count func(r *http.Request, status int)
	// Open has routes that check credentials of their own, and to which none of the other rules apply.
	Open Mount
	// Trouble returns why clients should prefer another server, or nil; see [webcore.HeaderFailover]. Holds reports whether a
	// request belongs to this server all the same, and Standby gets those of clients that cannot leave. All may be nil.
	Trouble func() error
	Holds   func(r *http.Request) bool
	Standby *Standby
	// OtherWorks reports whether a server in trouble knows of one that works. It may be nil.
	OtherWorks func() bool

	crossOrigin http.CrossOriginProtection
	refusals    refusalLog
}

// check returns r with its [Caller] and rights in the context, or the reason to refuse it.
func (g *Guard) check(r *http.Request) (*http.Request, *Problem) {
	if g.Delegates != nil {
		return g.checkDelegate(r)
	}
	owner, refusal := g.admit(r)
	if refusal != nil {
		return nil, refusal
	}
	if g.LocalOwners && g.Tokens == nil {
		if owner, refusal = localOwner(r); refusal != nil {
			return nil, refusal
		}
	}
	return g.withCaller(r, owner)
}

// checkDelegate returns r with the caller that Delegates finds for its token, or the reason to refuse it.
func (g *Guard) checkDelegate(r *http.Request) (*http.Request, *Problem) {
	token, _ := bearer(r)
	ctx, caller, refusal := g.Delegates(r.Context(), token)
	if refusal != nil {
		refusal.GetHeaders().Set("WWW-Authenticate", `Bearer realm="tandem"`)
		return nil, refusal
	}
	return g.withCaller(r.WithContext(ctx), caller)
}

// Admit returns ctx as Delegates admit it, for a caller in this process that needs no HTTP. whom is as [HeaderFor].
func (g *Guard) Admit(ctx context.Context, whom string) (context.Context, *Problem) {
	var header http.Header
	if whom != "" {
		header = http.Header{HeaderFor: {whom}}
	}
	r, refusal := g.checkDelegate((&http.Request{Header: header}).WithContext(ctx))
	if refusal != nil {
		return nil, refusal
	}
	return r.Context(), nil
}

// require returns an error unless r, which admit has accepted, may do what needs the given scope.
func (g *Guard) require(r *http.Request, need keys.Scope) (refusal *Problem) {
	switch {
	case g.Delegates != nil:
		if need != keys.Call {
			refusal = Problemf(http.StatusForbidden, "scope", "this token does not have the scope %s", need)
		}
	case g.Tokens != nil:
		_, refusal = g.checkToken(r, need)
	case need != keys.Observe && !g.Insecure:
		refusal = g.checkLocal(r)
	}
	return refusal
}

// admit returns the owner of r's token, if the server has tokens, or the reason to refuse r.
func (g *Guard) admit(r *http.Request) (owner string, refusal *Problem) {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	if reads && r.ContentLength != 0 {
		return "", Problemf(http.StatusBadRequest, "body", "%s takes no body", r.Method)
	}
	if !reads && !g.allowsOrigin(r) {
		if err := g.crossOrigin.Check(r); err != nil {
			return "", Problemf(http.StatusForbidden, "cross-site", "web pages of other sites may not change anything: %v", err).WithHint(passHost)
		}
	}
	switch {
	case g.Tokens != nil:
		return g.admitByToken(r, reads)
	case g.Insecure, reads && g.Public:
		return "", nil
	case reads:
		return "", checkHost(r)
	}
	return "", g.checkLocal(r)
}

// admitByToken returns the owner of r's token, or the reason to refuse r. reads says that r changes nothing.
func (g *Guard) admitByToken(r *http.Request, reads bool) (owner string, refusal *Problem) {
	if g.Defers != nil && g.Defers(r) { // The handler checks the scopes, so any valid token is enough here.
		if owner, _ := g.rights(r, keys.Observe); owner != "" {
			return owner, nil
		}
	}
	if !reads {
		return g.checkToken(r, g.Needs(r))
	}
	if g.Exempts != nil && g.Exempts(r) {
		return "", nil
	}
	return g.checkToken(r, keys.Observe)
}

// passHost is the hint for a cross-site error, which a proxy can cause for the server's own pages.
const passHost = "if the page is from this server, a proxy has changed the header Host and must pass it on; in nginx: proxy_set_header Host $http_host"

// IsOpen reports whether path can be read without a token. That holds for probes and the OpenAPI document.
func IsOpen(path string) bool {
	switch path {
	case "/livez", "/readyz", "/openapi.json", "/openapi.yaml":
		return true
	}
	return false
}

// checkToken returns the owner of r's token, or an error if the token is unknown or lacks the scope need.
func (g *Guard) checkToken(r *http.Request, need keys.Scope) (owner string, refusal *Problem) {
	if need == keys.Observe && IsOpen(r.URL.Path) {
		return "", nil
	}
	switch owner, allowed := g.rights(r, need); {
	case allowed:
		return owner, nil
	case owner != "":
		return "", Problemf(http.StatusForbidden, "scope", "this token does not have the scope %s", need).
			WithHint("the file tokens in the keys directory of the " + g.Where + " says what each token may do")
	}
	if why := g.unreadable(); why != nil {
		return "", unchecked(why)
	}
	p := Problemf(http.StatusUnauthorized, "token", "missing or unknown token").
		WithHint("send the header Authorization: Bearer TOKEN, with a token from the file tokens in the keys directory of the " + g.Where)
	if token, ok := bearer(r); ok {
		if at := g.Tokens.Expired(token); !at.IsZero() {
			p.Detail, p.Hint = "this token expired at "+at.Format(time.RFC3339), "ask for a new one; tandem keys token makes it"
		}
	}
	p.GetHeaders().Set("WWW-Authenticate", `Bearer realm="tandem"`)
	return "", p
}

// rights returns the owner of r's token or session, or "" if there is none, and whether it has the scope need.
func (g *Guard) rights(r *http.Request, need keys.Scope) (owner string, allowed bool) {
	if token, ok := bearer(r); ok {
		return g.Tokens.Check(token, need)
	}
	if c, err := r.Cookie(cookieName); err == nil && g.Sessions != nil {
		return g.Sessions.Check(c.Value, need)
	}
	return "", false
}

// bearer returns the token in the header Authorization of r.
func bearer(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// checkHost returns an error if a server without tokens must refuse to let r read.
//
// A web page can have the name of its own site point to 127.0.0.1 (DNS rebinding). A browser
// on this host then lets the page read the answers of our server, as if they came from its
// site. Such a request has the name of that site as its Host. If the server is [Guard.Public],
// the check is pointless: the name can point to another address of this host.
func checkHost(r *http.Request) *Problem {
	if !address.IsLoopback(r.RemoteAddr) || !isSite(r.Host) || IsOpen(r.URL.Path) {
		return nil
	}
	return Problemf(http.StatusForbidden, "host", "without keys, this server does not answer requests from its own host for %.200q", r.Host).
		WithHint("use localhost or 127.0.0.1; a proxy on this host must send that as Host, too, or this server needs --keys")
}

// isSite reports whether host, with or without a port, may be the name of a site in public DNS.
// Addresses are not, nor are names without a dot, as hosts and services have them in a network.
func isSite(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err != nil && strings.Contains(host, ".") && !strings.HasSuffix(host, ".localhost")
}

// checkLocal returns an error unless r comes directly from a process on this host. Without tokens, only such
// requests may change anything.
func (g *Guard) checkLocal(r *http.Request) *Problem {
	why := ""
	switch {
	case !address.IsLoopback(r.RemoteAddr):
		why = "this request came from " + r.RemoteAddr
	case g.isProxied(r):
		why = "this request came through a proxy"
	case !address.IsLoopback(r.Host): // See checkHost.
		return Problemf(http.StatusForbidden, "loopback-only", "without keys, requests to %.200q may not change anything", r.Host).
			WithHint("use localhost or 127.0.0.1, or start the " + g.Where + " with --keys and send a token")
	default:
		return nil
	}
	return Problemf(http.StatusForbidden, "loopback-only", "without keys, only processes on the host of the %s may change anything or read the output of runs; %s", g.Where, why).
		WithHint("start the " + g.Where + " with --keys, and send a token")
}

// proxyHeaders are headers that proxies add.
var proxyHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"}

// isProxied reports whether r shows signs of a proxy. A local proxy connects from this host even if its client is
// remote. A proxy that adds none of the headers may still speak HTTP/1.0, as nginx does by default in most
// versions, or pass on the Origin of a page that knows this server by another name. A proxy that shows no sign at
// all looks like any process on this host.
func (g *Guard) isProxied(r *http.Request) bool {
	if r.Header.Get("Origin") == "" {
		return ShowsProxy(r)
	}
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || origin.Host == "" {
		return ShowsProxy(r)
	}
	isRenamed := !strings.EqualFold(origin.Host, r.Host) && !g.allowsOrigin(r)
	return isRenamed || ShowsProxy(r)
}

// ShowsProxy reports whether r has a header that proxies add, is of HTTP/1.0, or has come to the port for a proxy.
func ShowsProxy(r *http.Request) bool {
	hasHeader := func(name string) bool { return len(r.Header.Values(name)) > 0 }
	return !r.ProtoAtLeast(1, 1) || isAtProxyPort(r) || slices.ContainsFunc(proxyHeaders, hasHeader)
}
