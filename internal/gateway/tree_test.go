package gateway

import (
	"path"
	"testing"
)

func TestTree_keepsNoJobWaitingForASharedRunThatWaitsForIt(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	begun := w.serveMiddleJobs()
	start := func(header string) string {
		return w.state(202, "POST /v1/actors/middle/job", "0", as("alice"), queued, header).ID.String()
	}
	first := start("X-Tandem-Label: first")
	waiter := begun()
	later := path.Base(w.detach("double", "1", as("alice"), "X-Tandem-Unique: later", "X-Tandem-After: "+first))
	tree := "GET /v1/runs/" + start(waiter.header) + "?tree=true"
	w.expect(202, later, "POST /v1/actors/math/double", "1", as("alice"), "X-Tandem-Unique: later", begun().header)
	w.expect(200, `"open":2`, tree, "", as("alice"))
	w.expect(200, `"open":1`, tree, "", as("alice"), waiter.header)
}
