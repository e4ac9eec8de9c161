package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Voter is the part of a registrar in the vote on names: a [*lease.Server] or a [*lease.Shared].
type Voter interface {
	List(ctx context.Context, name string, limit int) (list []lease.Lease, total int, err error)
	Check() error
	LacksMajority() bool
}

// Leases lists the names of singletons and entities, as this registrar has granted them.
type Leases struct {
	Head
	Total  int           `json:"total" doc:"How many names there are, also beyond the limit."`
	Leases []lease.Lease `json:"leases" doc:"Singletons come before entities, and held names before free ones."`
}

// A LeaseQuery selects leases. Its zero value selects all.
type LeaseQuery struct {
	Name  string `query:"name" maxLength:"255" doc:"Only the lease on this name."`
	Limit int    `query:"limit" minimum:"0" maximum:"1000000" doc:"Maximum number of leases. 0 is no limit."`
}

// listLeases returns who holds the names that only one actor may have at a time. Registrars grant these names by vote,
// and the list is empty if this one takes no part in that.
func (s *Server) listLeases(ctx context.Context, q *LeaseQuery) (*headed[Leases], error) {
	v := s.currentView()
	// Staleness is how long ago the nodes in an answer were heard from. The leases are the registrar's own data, so it
	// is 0.
	list := Leases{Head: v.headWithStaleness(0), Leases: []lease.Lease{}}
	if s.cfg.Voter != nil {
		var err error
		if list.Leases, list.Total, err = s.cfg.Voter.List(ctx, q.Name, q.Limit); err != nil {
			return nil, web.Problemf(http.StatusServiceUnavailable, "stale", "%v", err).WithRetry(1)
		}
	}
	return answerWith(v, list.Head, list), nil
}

// Leases returns the leases that q selects.
func (c *Client) Leases(ctx context.Context, q LeaseQuery) (Leases, error) {
	return get[Leases](ctx, c, "v1/leases", url.Values{"name": {q.Name}, "limit": {strconv.Itoa(q.Limit)}})
}
