package saved

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

const (
	// askEvery is how often commands ask a saved cluster for its gateways.
	askEvery = time.Minute
	// askTimeout is how long the answer may delay the end of a command.
	askTimeout = 2 * time.Second
)

// rememberGateway saves the gateway with which the command of b has stayed, if that has changed. b may be nil.
func (c *choice) rememberGateway(b *cli.Bearer) {
	if b == nil || b.Preferred() == c.Preferred || !isReplaceable() {
		return
	}
	c.Preferred = b.Preferred()
	_ = c.amend(func(now *logins.Cluster) { now.Preferred = c.Preferred }) // A later command finds it again.
}

// learnGateways saves the gateways and registrars that the cluster of c has now. It reports no failure, because the command has done its
// work, and a gateway that is no server has no such list.
func (c *choice) learnGateways(ctx context.Context) {
	mayBeServer := c.name != logins.LocalName && c.CA != "" && strings.HasPrefix(c.Gateway, "https://")
	if !mayBeServer {
		return
	}
	isDue := time.Since(c.AskedAt).Abs() >= askEvery
	if !isDue || ctx.Err() != nil || !isReplaceable() {
		return
	}
	// The time comes first, so that commands that cannot write the file never wait for an answer.
	if c.amend(func(now *logins.Cluster) { now.AskedAt = time.Now().UTC().Truncate(time.Second) }) != nil {
		return
	}
	if all, err := c.askForServers(ctx); err == nil {
		_ = c.amend(func(now *logins.Cluster) { renew(now, all) }) // A later command asks again.
	}
}

// renew replaces the further gateways of c, and its registrars unless the user has chosen those.
func renew(c *logins.Cluster, all client.Servers) {
	c.Gateways = all.Gateways
	if c.AnyName && !all.IsGuess {
		c.Registrars = all.Registrars
	}
}

// isReplaceable reports whether a command may rewrite the saved clusters unasked. That would cut a link, and under sudo
// it would take the file from its user.
func isReplaceable() bool {
	path, err := logins.PathOf(logins.ClustersFile)
	if err != nil {
		return false
	}
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	return info.Mode().IsRegular() && info.Mode().Perm()&0o200 != 0 && isOwn(info)
}

// amend applies change to what is saved under the name of c, unless that is another cluster by now.
func (c *choice) amend(change func(*logins.Cluster)) error {
	return logins.Update(func(all *logins.Saved) error {
		now, err := all.Find(c.name)
		if err == nil && now.Gateway == c.Gateway && now.CA == c.CA {
			change(&now)
			all.Clusters[c.name] = now
		}
		return err
	})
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
