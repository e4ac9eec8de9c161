package enroll

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file is the client's side of getting in with the secret.

// While the secret changes, only some of the copies behind a load balancer may have that of the client. So it asks again.
const (
	secretTries = 30
	secretPause = 30 * time.Millisecond
)

// askProof returns what the server of c says about itself, and an error unless it proves one of the secrets in set. It
// needs no pin, and reveals nothing about set.
func (c Client) askProof(ctx context.Context, set secret.Set) (statement, error) {
	c.isUnverified = true
	asked := challenge{Nonce: rand.Text()}
	var p proof
	_, err := c.doOnce(ctx, http.MethodPost, pathProof, "", asked, &p)
	if errors.Is(err, ErrNoEnrolling) {
		return statement{}, c.failure(ErrNoSecret)
	}
	if err != nil {
		return statement{}, err
	}
	st, err := asked.check(set, p)
	if err != nil {
		return st, c.failure(err)
	}
	return st, nil
}

// showSecret proves set to the server of c, whose pin is known by now, and returns what that yields.
func (c Client) showSecret(ctx context.Context, set secret.Set, asked secretRequest) (*Grant, error) {
	asked.Host, _ = SplitAddress(c.Addr)
	asked.Time = time.Now()
	g := new(Grant)
	chain, err := c.do(ctx, http.MethodPost, pathSecret, passwordFor(set, c.Pin, asked), asked, g)
	if p, ok := errors.AsType[*webcore.Problem](err); ok && p.Code == codeSecret {
		return nil, c.failure(ErrWrongSecret)
	}
	if errors.Is(err, ErrNoEnrolling) {
		return nil, c.failure(ErrNoSecret)
	}
	if err != nil {
		return nil, err
	}
	return g, c.complete(&g.Info, chain)
}

// LogInBySecret gets the token of an administrator from the first of clients whose server proves one of the secrets in
// set. The clients need no pin. It also returns the address of that server.
func LogInBySecret(ctx context.Context, clients []Client, set secret.Set) (addr string, g *Grant, err error) {
	var refusal, absence error
	for _, c := range clients {
		err := tryCopies(ctx, func() error {
			st, err := c.askProof(ctx, set)
			if c.Pin = st.Pin; err == nil && c.Pin == "" {
				return c.failure(webcore.Problemf(http.StatusServiceUnavailable, "not-ready", "it waits for the other copies").WithHint("its log says for which"))
			}
			return err
		})
		switch {
		case err == nil:
			err = tryCopies(ctx, func() (err error) {
				g, err = c.showSecret(ctx, set, secretRequest{Kind: Login})
				return err
			})
			return c.Addr, g, explainLogin(err)
		case errors.Is(err, ErrUnreachable), c.isGuess && !errors.Is(err, ErrWrongSecret): // Any service may have a guessed port.
			absence = cmp.Or(absence, err)
		default:
			refusal = cmp.Or(refusal, err)
		}
	}
	return "", nil, explainLogin(cmp.Or(refusal, absence))
}

// tryCopies repeats try while another copy at the same address, or the same one a little later, may answer differently.
func tryCopies(ctx context.Context, try func() error) error {
	for left, deadline := secretTries, time.Now().Add(startTimeout); ; {
		err, pause := try(), startPause
		p, isProblem := errors.AsType[*webcore.Problem](err)
		mayPass := isProblem && p.Status == http.StatusServiceUnavailable
		if errors.Is(err, ErrWrongSecret) || errors.Is(err, ErrNoSecret) {
			left--
			mayPass, pause = left > 0, secretPause
		}
		if !mayPass || time.Now().After(deadline) || sleep.For(ctx, pause) != nil {
			return err
		}
	}
}

// explainLogin gives an exit code and a hint to err, which may be nil.
func explainLogin(err error) error {
	switch {
	case errors.Is(err, ErrWrongSecret):
		return usererr.Errorf(usererr.Permission, "the secret was not sent; check the address, and give the secret with which the servers run", "%w", err)
	case errors.Is(err, ErrNoSecret):
		return usererr.Errorf(usererr.Permission, "check the address, or log in with --token; "+TokenHint(Login), "%w", err)
	}
	return Explain(err, Login)
}
