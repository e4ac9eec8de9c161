package logins

import (
	"errors"
	"os"
)

var errNotAmended = errors.New("the login is not saved, or its file must not be replaced")

// Amend applies change to each saved login that has the gateway and the authority of c. It is for what a client learns
// unasked, so it leaves the file alone if that is a link, or belongs to another user, as under sudo.
func (c *Cluster) Amend(change func(*Cluster)) error {
	path, err := PathOf(ClustersFile)
	if err != nil {
		return err
	}
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Mode().Perm()&0o200 == 0 || !isOwn(info) {
		return errNotAmended
	}
	return Update(func(all *Saved) error {
		err := errNotAmended
		for name, now := range all.Clusters {
			if now.Gateway == c.Gateway && now.CA == c.CA {
				change(&now)
				all.Clusters[name], err = now, nil
			}
		}
		return err
	})
}
