package machine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// How long, and how often, a login asks a copy that has not heard of its new token.
const (
	spreadTimeout = 5 * time.Second
	spreadPause   = 200 * time.Millisecond
)

// readSecret returns the secret with which to log in at server, or none. Its variables count only if nothing else says
// how to log in.
func (l *login) readSecret(server, token string) (secret.Set, error) {
	isGateway := l.ca != "" || len(l.registrars) > 0 || strings.HasPrefix(server, "http://")
	switch {
	case l.secretFlag.file == "" && (token != "" || isGateway):
		return nil, nil
	case l.flags.text != "" || l.flags.file != "":
		return nil, cli.Errorf(cli.Usage, "leave out one of them", "both a token and --secret-file")
	case isGateway:
		return nil, cli.Errorf(cli.Usage, "give the HOST:PORT or the https URL of a server, and neither --ca nor --registrar", "only a server takes the secret")
	}
	return l.secretFlag.read()
}

// bySecret returns a name for the cluster of a server that has the secret, and how to reach it with a new token.
func (l *login) bySecret(ctx context.Context, text, _ string) (name string, c logins.Cluster, err error) {
	addrs, err := enroll.ParseServer(text)
	if err != nil {
		return "", c, err
	}
	addr, grant, err := enroll.LogInBySecret(ctx, loginClients(addrs, ""), l.secret)
	if err != nil {
		return "", c, err
	}
	return nameAt(addr, &grant.Info), reachedAt(addr, &grant.Info, grant.Token), nil
}

// awaitGateway is checkGateway for a token that was just made. Behind a load balancer, the copy that is asked may hear
// of it a little later.
func awaitGateway(ctx context.Context, c logins.Cluster) error {
	for deadline := time.Now().Add(spreadTimeout); ; {
		err := checkGateway(ctx, c)
		p, isProblem := errors.AsType[*web.Problem](err)
		isUnknown := isProblem && p.Status == http.StatusUnauthorized
		if !isUnknown || time.Now().After(deadline) || sleep.For(ctx, spreadPause) != nil {
			return err
		}
	}
}
