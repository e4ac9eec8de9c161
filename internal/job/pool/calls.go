package pool

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// This file lets jobs call the actors that the setting calls names; see package grant.

// checkCalls calls wrong for each mistake in Calls, the actors that jobs may call, and in FurtherWorkers, the extra
// workers that start for calls back into the same pool.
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

// givesTokens reports whether some jobs of the pool may call actors.
func (c *Config) givesTokens() bool { return len(c.Calls) > 0 || c.Owner != "" }

// callsOfOwner returns the actors that the jobs of Owner may use: Calls, and the pool itself.
func (c *Config) callsOfOwner() []string {
	self := c.Name
	if c.PerKey {
		self = strings.TrimSuffix(actorname.Address(c.Name, ""), ":") // It stands for all keys.
	}
	if slices.Contains(c.Calls, self) {
		return c.Calls
	}
	return append(slices.Clip(c.Calls), self)
}

// withheld returns the variables of the node that the pool's processes do not inherit. Those that select a saved login
// or have a secret are withheld, so that jobs do not act as the node's operator. If jobs may call other actors (Calls), so
// are the node's gateway and token, even if Inherit names them: clients would prefer them to the job's own token.
func (c Config) withheld() []string {
	logins := append(c.withheldSecrets(), envUse, grant.EnvNoLogin, grant.EnvNoUse)
	if !c.givesTokens() {
		return logins
	}
	return append(logins, "TANDEM_GATEWAY", "GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE")
}

// holdGateway takes a reference to the local HTTP gateway through which jobs call other actors, and returns its URL.
// The gateway runs at least until release is called. If jobs may call nobody, url is empty.
//
// The pool holds one reference for its settings, and one for each process, which may outlast a reload.
func (c *Config) holdGateway() (url string, release func(), err error) {
	switch {
	case !c.givesTokens():
		return "", func() {}, nil
	case c.Grants == nil:
		return "", nil, errors.New("pool: calls: this process has no gateway for jobs")
	}
	if url, release, err = c.Grants.Hold(); err != nil {
		return "", nil, fmt.Errorf("pool: calls: %w", err)
	}
	return url, release, nil
}

// issueToken returns a token with which j may call the actors in Calls until it ends, or "" if no job may call. These
// calls carry the ancestors (lineage) of j, so that their work is attributed to j. The token is valid only as long as
// that of the client that started the work (the origin), unless j works for the pool's Owner.
func (s *settings) issueToken(j *job) string {
	if !s.givesTokens() {
		return ""
	}
	j.grant.Lineage = parent.LineageOf(j.ctx)
	j.grant.IsOwner = s.Owner != "" && j.owner == s.Owner
	if j.grant.IsOwner {
		j.grant.Calls, j.grant.Origin = s.callsOfOwner(), grant.OnlyProof(work.OriginOf(j.ctx))
	} else {
		j.grant.Calls, j.grant.Origin = s.Calls, work.OriginOf(j.ctx)
	}
	return s.Grants.Issue(&j.grant)
}

// revokeToken invalidates the token with which j calls other actors, and cancels its open requests. They learn that j
// failed if it was not canceled, and ended with an error or without an answer. It may be called twice.
func (j *job) revokeToken() {
	j.revoke(j.ctx.Err() == nil && (j.answer == nil || j.answer.err != nil))
}

// revoke ends all tokens of j.
func (j *job) revoke(hasFailed bool) {
	j.grant.Revoke(hasFailed)
	if j.endAfter != nil {
		j.endAfter()
	}
}

// issueAfterToken lets j read the work for which its run has waited, if there is any. The token allows nothing else, so it
// needs no Calls, and outlasts the token that has started the run. It must precede issueToken. problem says why there
// is no token, and fails only a job that reads the results.
func (s *settings) issueAfterToken(j *job) (url, token, problem string) {
	if j.tracker == nil || j.tracker.attempt.Awaited == nil || s.Grants == nil {
		return "", "", ""
	}
	url, release, err := s.Grants.Hold()
	if err != nil {
		return "", "", fmt.Sprintf("the node cannot listen on its loopback interface: %v; check its network and its limit of open files", err)
	}
	j.grant.Awaited = j.tracker.attempt.Awaited
	reader := &grant.Grant{Job: j.grant.Job, Pool: j.grant.Pool, Caller: j.grant.Caller, Awaited: j.grant.Awaited}
	token = s.Grants.Issue(reader)
	j.endAfter = func() {
		reader.Revoke(false)
		release()
	}
	return url + attempt.AfterPath, token, ""
}
