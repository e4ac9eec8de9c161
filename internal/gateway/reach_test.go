package gateway

import (
	"path"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

func TestQ33_aJobOfTheOwnerSharesItsWorkOnlyAtTheActorsThatItCalls(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	b := w.serveLender(pool.Config{Name: "lender", Owner: "alice", Concurrency: 4}).borrow("", as("alice"))
	defer b.finish("return")
	const echo, forWeb = "POST /v1/actors/lender/echo", "X-Tandem-For: web"
	ofWeb := func(headers ...string) string {
		return w.state(202, echo, "1", append(headers, as("alice"), forWeb, inAnHour)...).ID.String()
	}
	for _, same := range []string{"Idempotency-Key: k", "X-Tandem-Unique: u", "X-Tandem-Run: " + identity.New().String()} {
		b.expect(202, ofWeb(same), echo, "1", b.auth, inAnHour, same)
	}

	batch := identity.New().String()
	inBatch, inGroup := "X-Tandem-Batch: "+batch, "X-Tandem-Group: g"
	near := ofWeb(inBatch, inGroup)
	far := path.Base(w.detach("double", "1", as("alice"), forWeb, inAnHour, inBatch, inGroup, "X-Tandem-Unique: far"))
	b.expect(200, near, "GET /v1/runs?limit=1", "", b.auth) // The first page has only far.
	w.expect(200, near, "GET /v1/runs?limit=1&actor=lender", "", as("alice"))
	w.expect(200, near, "GET /v1/runs?limit=1&endpoint=echo", "", as("alice"))
	b.expect(200, `"runs":[]`, "GET /v1/runs?actor=math", "", b.auth)
	for _, headers := range [][]string{
		{"X-Tandem-After: " + far},
		{"X-Tandem-After: " + near + "," + far},
		{"X-Tandem-After: " + batch},
		{inBatch, "X-Tandem-At-Once: 1"},
		{inBatch, "X-Tandem-Repeats: " + far},
	} {
		b.expect(403, "may not call", echo, "1", append(headers, b.auth, queued)...)
	}
	b.expect(409, "an open run of another function", echo, "1", b.auth, "X-Tandem-Unique: far") // It learns neither the id nor the actor.
	for _, request := range []string{"GET /v1/batches/" + batch, "DELETE /v1/batches/" + batch, "DELETE /v1/runs/" + batch, "DELETE /v1/runs/" + far + "?tree=true"} {
		b.expect(403, "may not call", request, "", b.auth)
	}
	next := b.state(202, echo, "1", b.auth, "X-Tandem-After: "+near).ID.String()
	b.expect(202, "", echo, "1", b.auth, queued, inGroup, "X-Tandem-Replace: true")
	b.expect(200, "replaced by run", "GET /v1/runs/"+near+"?wait=1m", "", b.auth)
	b.expect(200, `"state":"canceled"`, "GET /v1/runs/"+next+"?wait=1m", "", b.auth)

	ofApp := strings.NewReplacer("math", "lender", "double", "echo").Replace(yearly)
	w.expect(200, "", "PUT /v1/schedules/far", yearly, as("alice"), forWeb)
	b.expect(403, "may not call", "PUT /v1/schedules/far", ofApp, b.auth)
	b.expect(403, "may not call", "PUT /v1/schedules/new", yearly, b.auth)
	b.expect(200, "", "PUT /v1/schedules/near", ofApp, b.auth, forWeb)
	b.expect(200, ofWeb(), "DELETE /v1/contexts?by=alice/web", "", b.auth)
	if list := b.expect(200, `"paused":true`, "GET /v1/schedules", "", b.auth); strings.Contains(list, "math") {
		t.Errorf("the job sees a schedule of another actor: %s", list)
	}
	w.expect(200, `"paused":false`, "GET /v1/schedules", "", as("alice"))
	w.expect(200, `"state":"queued"`, "GET /v1/runs/"+far, "", as("alice"))
}
