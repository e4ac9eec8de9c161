package pool

import (
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

func TestCalls_namesMistakes(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]Config{
		"calls: ":                              {Calls: []string{"a", ""}},
		"the jobs of protocol: mcp get no":     {Calls: []string{"a"}, Protocol: MCP},
		"the jobs of protocol: http get no":    {Calls: []string{"a"}, Protocol: HTTP},
		"this process has no gateway for jobs": {Calls: []string{"a"}, Protocol: Lines},
	} {
		cfg.Command = []string{os.Args[0]}
		if _, err := Start(t.Context(), cfg, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start with calls %q and protocol %q = %v, want %q", cfg.Calls, cfg.Protocol, err, want)
		}
	}
}

func TestOwner_namesMistakes(t *testing.T) {
	t.Parallel()
	for want, cfg := range map[string]Config{
		`have the name "app:shop"`: {Owner: "app:shop"},
		`have the name "shop/ann"`: {Owner: "shop/ann"},
		`have the name "token-1"`:  {Owner: "token-1"},
		"like a whole token":       {Owner: "shop~SECRET"},
		"lacks the pool's owner":   {Owner: "shop", Allow: []string{"ann"}},
		"leave owner out":          {Owner: "shop", Protocol: MCP},
	} {
		cfg.Command = []string{os.Args[0]}
		if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("the owner %q: got %v, want %q", cfg.Owner, err, want)
		}
	}
}

func TestOwner_onlyItsJobsGainRights(t *testing.T) {
	t.Parallel()
	type rights struct {
		isOwner       bool
		calls, origin string
	}
	wide, narrow := rights{true, "mail pool", ""}, rights{false, "mail", "token"}
	for _, c := range []struct {
		owner, caller string
		want          rights
	}{
		{"shop", "shop", wide},
		{"shop", "shop/ann", wide},
		{"shop", "ann/shop", narrow},
		{"shop", "shop2", narrow},
		{"shop", "app:pool", narrow},
		{"", "shop", narrow},
		{"", "", narrow},
	} {
		s := &settings{Config: Config{Name: "pool", Owner: c.owner, Calls: []string{"mail"}, Grants: grant.NewTable(nil)}}
		j := &job{ctx: work.WithOrigin(t.Context(), "token"), owner: ownerOf(identity.ActorID{Name: c.caller})}
		g := s.Grants.Find(s.issueToken(j))
		if got := (rights{g.IsOwner, strings.Join(g.Calls, " "), g.Origin}); got != c.want {
			t.Errorf("with the owner %q, a job of %q has %+v, want %+v", c.owner, c.caller, got, c.want)
		}
	}
}

func TestAfter_jobLearnsWhyTheNodeCannotListen(t *testing.T) {
	t.Parallel()
	grants := grant.NewTable(func() (string, func(), error) { return "", nil, os.ErrPermission })
	s := &settings{Config: Config{Grants: grants}}
	j := &job{tracker: &Tracker{attempt: Attempt{Awaited: new(attempt.Awaited)}}}
	if url, _, problem := s.issueAfterToken(j); url != "" || !strings.Contains(problem, os.ErrPermission.Error()) {
		t.Errorf("got the URL %q and the problem %q, want only the error of the listener", url, problem)
	}
}
