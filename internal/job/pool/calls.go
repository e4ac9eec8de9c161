package pool

import (
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
)

// This file lets jobs call the actors that the setting calls names; see package grant.

// checkCalls reports the mistakes in Calls.
func (c Config) checkCalls(wrong func(format string, args ...any)) {
	for _, name := range c.Calls {
		if err := identity.CheckName(name); err != nil {
			wrong("calls: %w", err)
		}
	}
	if c.FurtherWorkers > 0 && (c.PerKey || len(c.Slots) > 0) {
		wrong("further_workers: with slots or per_key, a further worker would have no slot or key; leave it out")
	}
	if len(c.Calls) > 0 && (c.Protocol == HTTP || c.Protocol == MCP) {
		wrong("calls: the jobs of protocol: %s get no token; leave calls out, and give the server a token in env", c.Protocol)
	}
}

// withheld returns the variables of the node that the pool's processes do not inherit. Clients prefer them to the token of
// their job, and would act with the rights of the node's operator.
func (c Config) withheld() []string {
	logins := []string{envUse, grant.EnvNoLogin, grant.EnvNoUse}
	if len(c.Calls) == 0 {
		return logins
	}
	return append(logins, "TANDEM_GATEWAY", "GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE")
}

// holdGateway keeps the gateway for jobs at url until release is called. Without Calls, url is empty.
//
// Settings hold the gateway while they apply or are on trial. Each process holds it too, because it may outlast them.
func (c *Config) holdGateway() (url string, release func(), err error) {
	switch {
	case len(c.Calls) == 0:
		return "", func() {}, nil
	case c.Grants == nil:
		return "", nil, errors.New("pool: calls: this process has no gateway for jobs")
	}
	if url, release, err = c.Grants.Hold(); err != nil {
		return "", nil, fmt.Errorf("pool: calls: %w", err)
	}
	return url, release, nil
}

// issueToken returns the token with which j may call others until its grant is revoked, or "" without Calls.
func (s *settings) issueToken(j *job) string {
	if len(s.Calls) == 0 {
		return ""
	}
	j.grant.Calls = s.Calls
	j.grant.Lineage = parent.LineageOf(j.ctx)
	j.grant.Origin = work.OriginOf(j.ctx)
	return s.Grants.Issue(&j.grant)
}

// revokeToken invalidates the token with which j calls other actors, and cancels its open requests. They learn that j
// failed if it was not canceled, and ended with an error or without an answer. It may be called twice.
func (j *job) revokeToken() {
	j.grant.Revoke(j.ctx.Err() == nil && (j.answer == nil || j.answer.err != nil))
}
