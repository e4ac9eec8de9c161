package saved

import (
	"context"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

const (
	// askEvery is how often commands ask a saved cluster for its gateways, if no answer says that they have changed.
	askEvery = time.Minute
	// askTimeout is how long the answer may delay the end of a command.
	askTimeout = 2 * time.Second
)

// rememberGateway saves the gateway with which the command of b has stayed, if that has changed. b may be nil.
func (c *choice) rememberGateway(b *cli.Bearer) {
	if b == nil || b.Preferred() == c.Preferred || c.name == logins.LocalName {
		return
	}
	c.Preferred = b.Preferred()
	_ = c.Amend(func(now *logins.Cluster) { now.Preferred = c.Preferred }) // A later command finds it again.
}

// learnGateways saves the gateways and registrars that the cluster of c has now. It reports no failure, because the command has done its
// work, and a gateway that is no server has no such list.
func (c *choice) learnGateways(ctx context.Context) {
	mayBeServer := c.name != logins.LocalName && c.CA != "" && strings.HasPrefix(c.Gateway, "https://")
	if !mayBeServer {
		return
	}
	isDue := time.Since(c.AskedAt).Abs() >= askEvery
	if !isDue || ctx.Err() != nil {
		return
	}
	// The time comes first, so that commands that must not write the file never wait for an answer.
	if c.Amend(func(now *logins.Cluster) { now.AskedAt = time.Now().UTC().Truncate(time.Second) }) != nil {
		return
	}
	// After a failure, a later command asks again.
	if all, err := c.askForServers(ctx); err == nil {
		_ = c.Amend(all.SaveIn)
	} else if c.Preferred != "" { // It may be gone, and would take all the time again.
		_ = c.Amend(func(now *logins.Cluster) { now.Preferred = "" })
	}
}

// askForServers returns the addresses that a server of the cluster names. It sends no token.
func (c *choice) askForServers(ctx context.Context) (all client.Servers, err error) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	gw, err := client.New(c.Gateway, "")
	if err != nil {
		return all, err
	}
	defer gw.Close()
	var bearer cli.Bearer
	anonymous := c.Cluster
	anonymous.Token = ""
	lend(&anonymous, &bearer)
	if err := bearer.Equip(gw); err != nil {
		return all, err
	}
	return gw.Servers(ctx)
}
