package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// ownerOf returns the owner of a caller's jobs.
func ownerOf(caller identity.ActorID) string { return spread.OwnerOf(caller.Name) }

// isApp reports whether owner is that of the schedules which a pool declares.
func isApp(owner string) bool { return strings.HasPrefix(owner, queue.AppOwner("")) }

// A notAllowedError refuses an owner that [Config].Allow does not list, or a job that [Config].Accept does not allow.
type notAllowedError struct{ text string }

// Error names the setting. It does not reveal what is allowed.
func (e *notAllowedError) Error() string { return e.text }

// ErrorType returns the label of this error in telemetry.
func (*notAllowedError) ErrorType() string { return jobs.TypeNotAllowed }

// Admit returns an error if the caller of the endpoint that runs in ctx may not use the pool.
func (p *Pool) Admit(ctx context.Context) error {
	state, _ := cluster.Current(ctx)
	return p.Allows(ownerOf(state.Peer))
}

// Allows returns an error if owner may not use the pool.
func (p *Pool) Allows(owner string) error { return p.config().allows(owner) }

// Owners returns the owners that may use the pool, or none if all may. The caller must not change them.
func (p *Pool) Owners() []string { return p.config().owners() }

// owners returns the owners that may use the pool; an empty list allows all. If Allow restricts a pool whose workers
// declare schedules, the owner of these schedules is added, so that their runs are not refused.
func (s *settings) owners() []string {
	if len(s.Allow) == 0 || len(s.schedules) == 0 {
		return s.Allow
	}
	return append(slices.Clip(s.Allow), spread.OwnerOf(queue.AppOwner(s.Name)))
}

// allows returns an error if owner may not use the pool. An empty Allow list admits everyone.
func (s *settings) allows(owner string) error {
	if len(s.Allow) > 0 && !slices.Contains(s.owners(), owner) {
		return &notAllowedError{fmt.Sprintf("%q may not use this pool; the pool's operator can add that name to its setting allow", owner)}
	}
	return nil
}
