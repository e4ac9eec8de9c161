// Package saved lets commands use the clusters of package logins, when no flag or variable names a cluster.
package saved

import (
	"strings"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// lend makes the token, the authority and the gateways of c the defaults of b.
func lend(c *logins.Cluster, b *cli.Bearer) {
	b.FallBack(c.Token, c.CA)
	b.AcceptAnyName(c.AnyName)
	b.FailOverTo(c.Gateways)
	b.Prefer(c.Preferred)
	b.Watch(c.Stamp)
}

// CheckName returns a usage error unless a cluster can be saved under name.
func CheckName(name string) error {
	if name == logins.LocalName || name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || cli.Printable(r) != r }) {
		return cli.Errorf(cli.Usage, "give --name one word other than "+logins.LocalName+", like production", "%.64q cannot be the name of a saved cluster", name)
	}
	return nil
}

// Save saves c under name, and makes it the current cluster.
func Save(name string, c logins.Cluster) error {
	return logins.Update(func(all *logins.Saved) error {
		c.ForgetLearned()
		all.Clusters[name] = c
		all.Current = name
		return nil
	})
}

// SaveAside saves c under name, and makes it the current cluster only if there is none. It reports whether c is now the
// current one.
func SaveAside(name string, c logins.Cluster) (isCurrent bool, err error) {
	err = logins.Update(func(all *logins.Saved) error {
		c.ForgetLearned()
		all.Clusters[name] = c
		if all.Current == "" {
			all.Current = name
		}
		isCurrent = all.Current == name
		return nil
	})
	return isCurrent, err
}
