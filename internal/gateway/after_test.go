package gateway

import (
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestAfter_aRunReadsWhatItHasWaitedForAndNothingElse(t *testing.T) {
	t.Parallel()
	var served atomic.Pointer[pool.Pool]
	w := newRegistered(t, Config{Tokens: people(t)}, manager.WithPools(func(identity.UUID) *pool.Pool { return served.Load() }))
	l := w.serveLender(pool.Config{Name: "lender", Concurrency: 4, Calls: []string{"math"}})
	served.Store(l.pool)
	const gather = "POST /v1/actors/lender/gather"
	alice := as("alice")
	add := func(arg string) identity.UUID { return w.state(202, postDouble, arg, alice, "X-Tandem-Queue: true").ID }
	member, other := add("1"), add("2")
	last := w.state(202, gather, other.String()+"\n"+member.String()+"\nnull", alice, "X-Tandem-After-Count: 2")
	w.expect(200, `"result":[4,2]`, "GET /v1/runs/"+last.ID.String()+"?wait=20s", "", alice)
	for range 2 { // The retry of a retry still has the inputs.
		ended := " /v1/runs/" + last.ID.String()
		testkit.Eventually(w, "the end in the history", func() bool { return w.state(200, "GET"+ended, "", alice).State == journal.RunOK })
		last = w.state(202, "POST"+ended+"/retry", `{}`, alice)
		w.expect(200, `"result":[4,2]`, "GET /v1/runs/"+last.ID.String()+"?wait=20s", "", alice)
	}
	w.expect(400, "does not begin with 2", gather, "null", alice, "X-Tandem-After-Count: 2")
	w.expect(400, "at most", gather, "null", alice, "X-Tandem-After-Count: 30001")

	b := l.borrow("", alice)
	defer b.finish("return")
	own := b.state(202, postDouble, "1", b.auth, "X-Tandem-Queue: true").ID.String()
	b.expect(403, "can wait only", postDouble, "1", b.auth, "X-Tandem-After: "+own+","+other.String())
	b.expect(403, "cannot cancel a chain", "DELETE /v1/runs/"+own+"?chain=true", "", b.auth)
	b.expect(404, "no other work", "GET "+attempt.AfterPath, "", b.auth)

	tokenFor := func(caller string, id identity.UUID) string {
		g := &grant.Grant{Caller: caller, Awaited: &attempt.Awaited{ID: id, State: journal.RunOK}}
		w.Cleanup(func() { g.Revoke(false) })
		return "Authorization: Bearer " + l.forJobs.Grants.Issue(g)
	}
	reader, path := tokenFor("alice", member), " /v1/runs/"+member.String()
	if got := b.state(200, "GET"+path, "", reader); string(got.Result) != "2" || got.Arguments != nil {
		w.Errorf("got the result %s and the arguments %s, want only the result 2", got.Result, got.Arguments)
	}
	for _, request := range []string{"GET /v1/runs/" + other.String(), "DELETE" + path, "GET" + path + "/events?logs=true", "POST /v1/contexts", postDouble} {
		b.expect(403, "only reads", request, "", reader)
	}
	b.expect(200, "result-gone", "GET "+attempt.AfterPath, "", tokenFor("bob", member))

	self, shared := identity.New(), identity.New()
	narrow := &grant.Grant{
		Caller: "alice", Lineage: journal.Lineage("").With(member, self),
		Awaited: &attempt.Awaited{ID: member, State: journal.RunOK, IsHidden: true},
	}
	hidden := "Authorization: Bearer " + l.forJobs.Grants.Issue(narrow)
	defer narrow.Revoke(false)
	narrow.AddShared(shared)
	for spec, want := range map[*job.Spec]bool{
		{Options: runopt.Options{After: self}}: false, {Options: runopt.Options{After: member}}: true, {Options: runopt.Options{After: shared}}: false, {Options: runopt.Options{After: shared, AfterTree: true}}: true,
	} {
		if awaitsUnreadable(narrow, spec) != want {
			w.Errorf("hiding the results of %+v: want %t", spec, want)
		}
	}
	b.expect(200, "may not read", "GET "+attempt.AfterPath, "", hidden)
	b.expect(403, "only reads", "GET"+path, "", hidden)
}
