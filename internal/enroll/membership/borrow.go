package membership

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// connectWithKeys is Connect for a process that uses the directory of keys of another one, and leaves it as it is.
func (j *Joiner) connectWithKeys(ctx context.Context, dir string) (Access, error) {
	m, err := enroll.Borrow(dir)
	if err != nil {
		return Access{}, usererr.ExplainKeys(err)
	}
	hasServers := len(m.Servers) > 0
	err = j.awaitServer(ctx, func(ctx context.Context) (isFinal bool, err error) { return hasServers, j.move(ctx, m) })
	switch {
	case hasServers && isAway(err): // Another server may answer.
		j.warnOfWait(j.addrs[0], err)
	case errors.Is(err, enroll.ErrFalseServer):
		const hint = "check the address, and that this machine trusts a proxy in front of the server"
		return Access{}, usererr.Errorf(usererr.Permission, hint, "the server %s is not of the cluster whose keys are in %s", j.addrs[0], dir)
	case err != nil:
		return Access{}, enroll.Explain(err, enroll.Join)
	}
	j.member = m
	return j.openRoute(ctx, Access{Keys: dir})
}
