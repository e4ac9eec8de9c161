package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// ownerOf returns the owner of a caller's jobs.
func ownerOf(caller identity.ActorID) string { return spread.OwnerOf(caller.Name) }

// isApp reports whether owner is that of the schedules which a pool without [Config].Owner declares.
func isApp(owner string) bool { return strings.HasPrefix(owner, queue.AppOwner("")) }

// checkOwners calls wrong for each mistake in Allow and Owner.
func (c Config) checkOwners(wrong func(format string, args ...any)) {
	for _, owner := range c.Allow {
		if err := identity.CheckName(owner); err != nil {
			wrong("allow: %w", err)
		} else if name, _, isToken := strings.Cut(owner, "~"); isToken {
			wrong("allow: an entry looks like a whole token; give only the name before the ~, %q", name)
		} else if strings.Contains(owner, "/") {
			wrong("allow: %q has a slash, and no token proves what follows it; give only the name before the slash", owner)
		}
	}
	if c.Owner == "" {
		return
	}
	if name, _, isToken := strings.Cut(c.Owner, "~"); isToken {
		wrong("owner: it looks like a whole token; give only the name before the ~, %q", name)
	} else if err := keys.CheckOwner(c.Owner); err != nil {
		wrong("owner: no token can have the %w", err)
	} else if len(c.Allow) > 0 && !slices.Contains(c.Allow, c.Owner) {
		wrong("allow: it lacks the pool's owner; add %s", c.Owner)
	}
	if c.Protocol == HTTP || c.Protocol == MCP {
		wrong("owner: the jobs of protocol: %s get no token; leave owner out, and give the server a token in env", c.Protocol)
	}
}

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

// admitJob is [Pool.Admit] for a job. Where the caller's name gives access, that name must also be the caller's to use.
func (p *Pool) admitJob(ctx context.Context) error {
	s := p.config()
	hasOwnKeys := s.PerKey && !s.SharedKeys
	givesAccess := len(s.Allow) > 0 || hasOwnKeys
	if err := p.Admit(ctx); err != nil || s.CheckCaller == nil || !givesAccess {
		return err
	}
	err := s.CheckCaller(ctx)
	if queue.IsRefused(err, queue.ForeignName) {
		return &notAllowedError{err.Error()}
	}
	return err
}

// Allows returns an error if owner may not use the pool.
func (p *Pool) Allows(owner string) error { return p.config().allows(owner) }

// Owners returns the owners that may use the pool, or none if all may. The caller must not change them.
func (p *Pool) Owners() []string { return p.config().owners() }

// owners returns the owners that may use the pool; an empty list allows all. If Allow restricts a pool whose workers
// declare schedules, app:POOL is added, so that their runs are not refused. Such runs may also be left from before the
// pool had an Owner.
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
