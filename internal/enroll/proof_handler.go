package enroll

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// This file is the server's side of letting in those who have the secret.

const (
	pathProof  = Path + "/proof"  // POST takes a challenge from anyone, and returns a proof.
	pathSecret = Path + "/secret" // POST takes a secretRequest with its password, and returns a Grant.
)

// codeSecret refuses a password that follows from no secret of the server.
const codeSecret = "secret"

// secretLoginTTL keeps the logins of scripts from filling the ledger, and ends those by a secret that was changed.
//
// Limit (cluster): Time for which a login by the secret is valid: {}. Then log in again.
const secretLoginTTL = 30 * day

// A secretRequest asks for a [Grant] without a token.
type secretRequest struct {
	Kind Kind   `json:"kind"`
	Host string `json:"host"` // The name by which the client has reached the server.
	// Time is that of the client. A password is valid only around it.
	Time time.Time `json:"time"`
	// Copy says where one that asks for the keys listens, and has the id of its statement.
	Copy Server `json:"copy,omitzero"`
}

// prove answers the challenge in r.
func prove(r *http.Request, set secret.Set, st statement) (proof, error) {
	if len(set) == 0 {
		return proof{}, webcore.Problemf(http.StatusNotFound, "not-found", "the server has no secret")
	}
	var c challenge
	if err := decode(r, maxRequest, &c); err != nil {
		return proof{}, err
	}
	return c.answer(set, st), nil
}

// enrollBySecret checks the password of r, and returns what it yields.
func (s *Service) enrollBySecret(r *http.Request, port Port) (g *Grant, err error) {
	var asked secretRequest
	if err := decode(r, maxRequest, &asked); err != nil {
		return nil, err
	}
	if !sharesSecret(bearer(r), s.Secret, s.State.Pin(), asked) {
		return nil, s.refuse(r, codeSecret, "the secret is not that of the server")
	}
	if err := s.checkProtocol(r, asked.Kind); err != nil {
		return nil, err
	}
	if err := checkSkew(asked.Time, time.Now()); err != nil {
		return nil, webcore.Problemf(http.StatusConflict, "clock", "%v", err).WithHint(hintClock)
	}
	g = &Grant{Info: s.info(port)}
	switch asked.Kind {
	case Login:
		g.Token, err = s.mintAdmin(r.Context(), asked.Host)
	case JoinServer:
		if err = s.checkNewcomer(r.Context(), asked.Copy); err == nil {
			err = s.State.addAllKeys(g)
		}
	default:
		err = webcore.Problemf(http.StatusBadRequest, CodeWrongKind, "the secret does not replace a %.16q token", asked.Kind)
	}
	if err != nil {
		return nil, err
	}
	// Log: The holder of the secret at `peer` has logged in as admin, or has got the keys as the copy `name`.
	s.Log.Info("secret accepted", slog.String("peer", r.RemoteAddr), slog.String("kind", string(asked.Kind)),
		slog.String("name", cmp.Or(asked.Copy.Name, "admin")))
	return g, nil
}

// checkNewcomer returns a problem unless the copy can become a further server. It soon counts for the majority, so one
// that cannot be reached would hold up the others.
func (s *Service) checkNewcomer(ctx context.Context, c Server) error {
	if s.HasDatabase {
		return webcore.Problemf(http.StatusConflict, "database", "its cluster has a database").WithHint("give this copy the same --database, and no --peers")
	}
	ctx, stop := context.WithTimeout(ctx, roundTimeout)
	defer stop()
	st, err := Client{Addr: c.At(c.API)}.askProof(ctx, s.Secret)
	if err == nil && st.ID != c.ID {
		err = fmt.Errorf("another server answers at %s", c.At(c.API))
	}
	for what, port := range map[string]int{"its gossip": c.Gossip, "its NATS": c.Route} {
		if err == nil && port != 0 {
			err = CheckPort(ctx, c.At(port), what)
		}
	}
	if err != nil {
		const hint = "give this copy an --advertise at which the others reach it, and open its ports to them"
		return webcore.Problemf(http.StatusConflict, "copy-unreachable", "it cannot reach this copy: %v", err).WithHint(hint)
	}
	return nil
}

// mintAdmin returns a new token for an administrator who has reached the server as host.
func (s *Service) mintAdmin(ctx context.Context, host string) (string, error) {
	if err := s.certify(host); err != nil {
		return "", err
	}
	text, _, err := s.State.Mint(Token{
		Kind: Login, Owner: "admin", Scopes: []keys.Scope{keys.Admin}, MadeBy: "a holder of the secret",
		Expires: time.Now().UTC().Truncate(time.Second).Add(secretLoginTTL),
	})
	if err != nil {
		return "", err
	}
	telling, stop := context.WithTimeout(ctx, TellTimeout)
	defer stop()
	_ = s.State.Tell(telling) // The next request may reach any server. One that is away hears of the token later.
	s.State.AwaitReload(ctx)
	return text, nil
}
