package enroll

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// codeState says that a server cannot use its state directory.
const codeState = "state"

// IsServerFault reports whether a server has answered that it cannot do what another one may, as with a full or failed disk.
func IsServerFault(err error) bool {
	p, ok := errors.AsType[*webcore.Problem](err)
	return ok && p.Code == codeState || webcore.IsCannotServe(err)
}

// JoinAnother sends a join token to the other servers in info, which is from the server of c. It returns the first grant
// with the route to its server, or nil. All get the same applicant, so the cluster gains only one machine (E10).
func (c Client) JoinAnother(ctx context.Context, info *Info, token string) (*Grant, Route) {
	for _, s := range info.Servers[1:] {
		c.Addr = s.At(s.API)
		other, err := c.Info(ctx)
		if err != nil {
			continue
		}
		route, err := c.FindNATS(ctx, &other)
		if err != nil {
			continue
		}
		if grant, err := c.Enroll(ctx, Join, token); err == nil {
			return grant, route
		}
	}
	return nil, Route{}
}
