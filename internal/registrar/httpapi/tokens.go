package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A TokenRequest describes a token to make.
type TokenRequest struct {
	Kind    enroll.Kind  `json:"kind" enum:"join,server,login"`
	Name    string       `json:"name,omitempty" maxLength:"64" doc:"The owner of a login token."`
	Scopes  []keys.Scope `json:"scopes,omitempty" maxItems:"5" enum:"observe,tools,call,cancel,admin" doc:"Those of a login token."`
	Expires time.Time    `json:"expires,omitzero" required:"false" doc:"If it is absent, the token never expires."`

	RemoveAfter string `json:"remove_after,omitempty" maxLength:"32" doc:"It makes the machines of a join token ephemeral: each is removed when it has been gone for this long, like 10m."`
}

// removeAfter parses r.RemoveAfter, and returns zero if that is empty.
func (r TokenRequest) removeAfter() (time.Duration, error) {
	switch {
	case r.RemoveAfter == "":
		return 0, nil
	case r.Kind != enroll.Join:
		return 0, errors.New("only a join token can be ephemeral")
	}
	return enroll.ParseRemoveAfter(r.RemoveAfter)
}

// A Token describes a token without its secret.
type Token struct {
	ID      string       `json:"id"`
	Kind    enroll.Kind  `json:"kind" enum:"join,server,login"`
	Name    string       `json:"name,omitempty"`
	Scopes  []keys.Scope `json:"scopes,omitempty"`
	State   string       `json:"state" enum:"valid,revoked,expired"`
	Created time.Time    `json:"created"`
	Expires time.Time    `json:"expires,omitzero"`

	RemoveAfter string `json:"remove_after,omitempty" doc:"It is present if the token makes its machines ephemeral."`
}

// Tokens is a list of tokens, the oldest first.
type Tokens struct {
	API    string  `json:"api" enum:"v1"`
	Tokens []Token `json:"tokens"`
	Untold string  `json:"untold,omitempty" doc:"Which servers have not heard of the change yet."`
}

// A NewToken is a token with its secret, which no server keeps.
type NewToken struct {
	API string `json:"api" enum:"v1"`
	Token
	Text   string `json:"token"`
	Server string `json:"server" doc:"The host and port that this server advertises."`
	Untold string `json:"untold,omitempty" doc:"Which servers have not heard of the token yet."`
}

// A Revocation selects tokens.
type Revocation struct {
	Token string `json:"token" minLength:"1" maxLength:"255" doc:"The id or the text of a token, or the name in login tokens."`
}

// LocalTokens manages the tokens of a server, in its state directory. A [Client] does the same from anywhere.
type LocalTokens struct {
	*enroll.State
	By string // Who makes the changes, for the logs of the servers.
}

// describeTokens returns the tokens as the API lists them: with their states, without secrets, and the oldest first.
func describeTokens(all ...enroll.Token) Tokens {
	list := Tokens{API: apiVersion, Tokens: []Token{}}
	for _, t := range all {
		one := Token{t.ID(), t.Kind, t.Owner, t.Scopes, "valid", t.Created, t.Expires, runopt.LostAfter(t.RemoveAfter).String()}
		switch {
		case t.IsRevoked:
			one.State = "revoked"
		case t.HasExpired(time.Now()):
			one.State = "expired"
		}
		list.Tokens = append(list.Tokens, one)
	}
	slices.SortStableFunc(list.Tokens, func(a, b Token) int { return a.Created.Compare(b.Created) })
	return list
}

// Tokens returns all tokens.
func (l LocalTokens) Tokens(context.Context) (Tokens, error) {
	ledger, err := l.Ledger()
	return describeTokens(ledger.Tokens...), err
}

// MakeToken creates a token, and tells the other servers. The result has its secret, the address at which to use it,
// and which servers were not reached. The token works at this server when MakeToken returns.
func (l LocalTokens) MakeToken(ctx context.Context, r TokenRequest) (NewToken, error) {
	addr, err := l.AddressFor(r.Kind)
	if err != nil {
		return NewToken{}, err
	}
	removeAfter, err := r.removeAfter()
	if err != nil {
		return NewToken{}, err
	}
	// text is the secret. The expiry is stored in UTC, whatever zone the client used.
	text, t, err := l.Mint(enroll.Token{Kind: r.Kind, Owner: r.Name, Scopes: r.Scopes, Expires: r.Expires.UTC(), RemoveAfter: removeAfter, MadeBy: l.By})
	if err != nil {
		return NewToken{}, err
	}
	// Login tokens work only after the server reloads them, which it can do while the other servers are told. Other
	// kinds are looked up in the stored list on use.
	if r.Kind == enroll.Login {
		defer l.AwaitReload(ctx)
	}
	return NewToken{apiVersion, describeTokens(t).Tokens[0], text, addr, l.tellOtherServers(ctx)}, nil
}

// RevokeTokens revokes the tokens that r selects, and returns them. If there are any, it tells the other servers, notes
// in Untold which were not reached, and waits until this server refuses the tokens.
func (l LocalTokens) RevokeTokens(ctx context.Context, r Revocation) (Tokens, error) {
	revoked, err := l.Revoke(r.Token, l.By)
	list := describeTokens(revoked...)
	if err == nil && len(revoked) > 0 {
		list.Untold = l.tellOtherServers(ctx)
		l.AwaitReload(ctx)
	}
	return list, err
}

// tellOtherServers sends the changed tokens to the other servers. It returns a text that says which were not reached,
// or "". The wait is limited, because a server that misses the change gets it later in the background.
func (l LocalTokens) tellOtherServers(ctx context.Context) string {
	telling, stop := context.WithTimeout(ctx, 2*enroll.TellTimeout)
	defer stop()
	if err := l.Tell(telling); err != nil {
		return err.Error()
	}
	return ""
}

// registerTokens declares the operations that list, create and revoke tokens.
func (s *Server) registerTokens(api huma.API) {
	list := readOperation("list-tokens", "/v1/tokens", "List the tokens of a server's cluster", http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusServiceUnavailable)
	list.Description = "This needs a token with the scope admin."
	huma.Register(api, list, func(ctx context.Context, _ *struct{}) (*answer[Tokens], error) {
		return withLocalTokens(ctx, s, func(l LocalTokens) (Tokens, error) { return l.Tokens(ctx) })
	})
	huma.Register(api, adminOperation("make-token", "/v1/tokens", "Make a token", "Only this answer has its secret.", http.StatusNotFound), s.makeToken)
	huma.Register(api, adminOperation("revoke-tokens", "/v1/tokens/revoke", "Revoke tokens", "The answer lists them, and is empty if none was selected.", http.StatusNotFound), s.revokeTokens)
}

// withLocalTokens calls use with the server's tokens, and answers with the result. It refuses if the client is no
// admin, or if this registrar is not part of a server.
func withLocalTokens[T any](ctx context.Context, s *Server, use func(LocalTokens) (T, error)) (*answer[T], error) {
	if refusal := web.Require(ctx, keys.Admin); refusal != nil {
		return nil, refusal
	}
	if s.cfg.Server == nil {
		return nil, noServerProblem()
	}
	v, err := use(LocalTokens{s.cfg.Server.State, web.Caller(ctx)})
	if err != nil {
		return nil, ledgerProblem(err)
	}
	return &answer[T]{v}, nil
}

type makeTokenInput struct {
	Authorization string `header:"Authorization" hidden:"true"`
	Body          TokenRequest
}

// makeToken validates the request of an admin, and creates a token. The request must carry a bearer token, not a
// browser's session. An expiry must be in the future, and its year must have four digits, as JSON times require.
func (s *Server) makeToken(ctx context.Context, in *makeTokenInput) (*answer[NewToken], error) {
	// A stolen cookie must not yield rights that outlast its token. cfg.Server keeps the tokens. If it is nil, nobody
	// can make any here, and withLocalTokens says so with a 404.
	if scheme, _, _ := strings.Cut(in.Authorization, " "); s.cfg.Server != nil && !strings.EqualFold(scheme, "Bearer") {
		return nil, web.Problemf(http.StatusForbidden, "scope", "the login of a browser cannot make tokens").WithHint("send the token of an admin")
	}
	r := in.Body
	if _, err := r.removeAfter(); err != nil {
		return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "remove_after: %v", err)
	}
	// The secret is discarded. This call only validates the name.
	_, badName := keys.NewSecret(r.Name)
	switch isLogin := r.Kind == enroll.Login; {
	case isLogin && badName != nil:
		return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "%v", badName)
	case isLogin && len(r.Scopes) == 0, !isLogin && (r.Name != "" || len(r.Scopes) > 0):
		return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "a login token needs a name and scopes, and the other kinds have neither")
	case !r.Expires.IsZero() && (r.Expires.Before(time.Now()) || r.Expires.UTC().Year() > 9999):
		return nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "expires: want a time after that of the server, which is %s", time.Now().UTC().Format(time.RFC3339))
	}
	return withLocalTokens(ctx, s, func(l LocalTokens) (NewToken, error) { return l.MakeToken(ctx, r) })
}

// revokeTokens revokes the selected tokens for an admin.
func (s *Server) revokeTokens(ctx context.Context, in *answer[Revocation]) (*answer[Tokens], error) {
	return withLocalTokens(ctx, s, func(l LocalTokens) (Tokens, error) {
		// Revoking the client's own token cancels ctx, but the other servers must still be told.
		return l.RevokeTokens(context.WithoutCancel(ctx), in.Body)
	})
}

// Tokens returns all tokens of the server's cluster, without their secrets.
func (c *Client) Tokens(ctx context.Context) (Tokens, error) {
	return get[Tokens](ctx, c, "v1/tokens", nil)
}

// MakeToken asks the server to create a token. Only this answer has the token's secret.
func (c *Client) MakeToken(ctx context.Context, r TokenRequest) (NewToken, error) {
	return submit[NewToken](ctx, c, "v1/tokens", r)
}

// RevokeTokens asks the server to revoke the tokens that r selects, and returns them.
func (c *Client) RevokeTokens(ctx context.Context, r Revocation) (Tokens, error) {
	return submit[Tokens](ctx, c, "v1/tokens/revoke", r)
}
