package gateway

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const (
	postDouble = "POST /v1/actors/math/double"
	tomorrow   = "X-Tandem-Delay: 1d"
)

// state returns the run in the answer to a request, which must have that status.
func (w *world) state(status int, request, body string, headers ...string) (state RunState) {
	w.Helper()
	if err := json.Unmarshal([]byte(w.expect(status, "", request, body, headers...)), &state); err != nil {
		w.Fatal(err)
	}
	return state
}

// until returns the next frame of that type.
func (r *clientStream) until(kind string) Frame {
	r.w.Helper()
	for {
		if f := r.next(); f.Type == kind {
			return f
		}
	}
}

// asParent returns the header by which b names itself at an ordinary gateway.
func (b *borrowed) asParent(l *lender) string {
	return headerParent + ": " + l.forJobs.Grants.Find(strings.Fields(b.auth)[2]).Job.String() + "@near"
}

func TestPlan_wrongHeadersAreRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Insecure: true})
	id := identity.New().String()
	for headers, want := range map[string]string{
		"Retries: -1": "from 0 to", "Retries: 1|Retries: 2": "twice", "Retry-On: rain": "X-Tandem-Retry-On", "Retry-Delay: 0": "above 0s",
		"Delay: NaN": "want a duration", "At: noon": "with its zone", "Expires: 0": "above 0s", "Delay: 1|At: 2100-01-01T00:00:00Z": "only one",
		"Unique: ": "is empty", "Unique: 100%": "percent-encode", "Unique: a%0Ab": "control", "Delay: 1|Queue: false": "only a queued run",
		"After: 3f2a91c4": "whole id", "After-Any: true": "something to wait for", "After: " + id + "|After-Tree: " + id: "only one",
		"Dealy: 1h": "X-Tandem-Dealy is no header", "Queue: true|Max-Retries: 3": "X-Tandem-Max-Retries is no header",
		"Run: 3f2a91c4": "not a UUID", "Run: ffffffff-ffff-ffff-ffff-ffffffffffff": "reserved", "Run: 00000000-0000-4000-8123-456789abcdef": "reserved",
	} {
		w.expect(400, want, postDouble, "1", strings.Split("X-Tandem-"+strings.ReplaceAll(headers, "|", "|X-Tandem-"), "|")...)
	}
	w.expect(400, "ends with its client", postDouble+"?call=true", "1", "Prefer: respond-async")
	w.expect(200, "2", postDouble, "1", "X-Tandem-After-Any: false")
}

func TestBackground(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	l := w.serveLender(pool.Config{Concurrency: 8, Calls: []string{"math", "lender"}})
	alice, bob := as("alice"), as("bob")

	l.run("an old id starts one run", func(w *world, _ *lender) {
		const id = "01800000-0000-7000-8000-000000000001"
		w.expect(202, id, postDouble, "1", alice, headerRun+": "+id)
		w.expect(200, `"result":2`, "GET /v1/runs/"+id+"?wait=1m", "", alice)
		w.expect(202, id, postDouble, "1", alice, headerRun+": "+id)
		w.expect(422, "id-reused", postDouble, "2", alice, headerRun+": "+id)
		w.expect(422, "id-reused", postDouble, "1", bob, headerRun+": "+id)
	})
	l.run("attempts are read, and an ended run is repeated once", func(w *world, _ *lender) {
		s := w.open("/v1/actors/math/double?call=true", "-1", alice, "X-Tandem-Retries: 1", "X-Tandem-Retry-Delay: 1ms")
		if end := s.until(frameEnd); end.Run == nil || end.Run.Attempt != 2 {
			w.Errorf("the call ends with %+v, want its second attempt", end)
		}
		path := pathRuns + "/" + s.id
		w.expect(404, "attempt-not-found", "GET "+path+"/events?attempt=3", "", alice)
		w.expect(200, "it is negative", "GET "+path+"/events?attempt=1", "", alice)
		for _, who := range []string{"bob", "observe", "cancel"} {
			w.expect(403, "", "POST "+path+"/retry", "", as(who))
		}
		w.expect(400, "dry run", "POST "+path+"/retry", `{"dry_run": true}`, alice)
		testkit.Eventually(w, "the end in the history", func() bool { return w.state(200, "GET "+path, "", alice).State == journal.RunFailed })
		repeat := w.state(202, "POST "+path+"/retry", "", alice)
		w.expect(202, repeat.ID.String(), "POST "+path+"/retry", "", alice)
	})
	l.run("a tree reaches through calls, but not to another owner", func(w *world, l *lender) {
		top := l.borrow("", alice)
		inner := *l
		inner.world = top.world
		middle := inner.borrow("", top.auth)
		for _, run := range []RunState{
			middle.state(202, postDouble, "1", middle.auth, tomorrow),
			w.state(202, postDouble, "1", alice, middle.asParent(l), tomorrow),
		} {
			if run.Parent.String() != middle.stream.id {
				w.Errorf("the parent is %v, want %v", run.Parent, middle.stream.id)
			}
		}
		if run := w.state(202, postDouble, "1", bob, middle.asParent(l), tomorrow); run.Parent != (identity.UUID{}) {
			w.Error("the run of bob has joined the tree of alice")
		}
		middle.finish("return")
		testkit.Eventually(w, "two runs in the tree", func() bool { return len(w.list("tree="+top.stream.id, alice).Runs) == 2 })
		w.expect(403, "", "DELETE /v1/runs/"+top.stream.id+"?tree=true", "", bob)
		w.expect(200, `"descendants":2`, "DELETE /v1/contexts/"+top.stream.id+"?tree=true", "", alice)
	})
	l.run("a tree outlasts its root", func(w *world, l *lender) {
		top := l.borrow("", alice, "X-Tandem-Unattended: 1h")
		path := pathRuns + "/" + top.stream.id
		top.expect(202, "", postDouble, "1", top.auth, tomorrow)
		late := top.asParent(l)
		elsewhere := &world{T: w.T, near: w.far}
		elsewhere.serve(Config{Tokens: people(w.T)})
		elsewhere.expect(202, `"parent":"`+top.stream.id, postDouble, "1", alice, tomorrow, late)
		w.expect(200, `"go_on":2`, "DELETE "+path, "", alice)
		w.expect(200, `"over":false`, "GET "+path+"?tree=true&wait=1ms", "", alice)
		w.expect(200, `"descendants":2`, "DELETE "+path+"?tree=true", "", alice)
		w.expect(409, "parent-canceled", postDouble, "1", alice, queued, late)
		w.expect(200, `"over":true`, "GET "+path+"?tree=true", "", alice) // Although the registrar has just started.
	})
	l.run("a job does not reach other runs of its owner", func(w *world, l *lender) {
		other := w.state(202, postDouble, "1", alice, tomorrow, "X-Tandem-Unique: other").ID.String()
		b, second := l.borrow("", alice), l.borrow("", alice)
		defer b.finish("return")
		defer second.finish("return")
		b.expect(403, "can wait only", postDouble, "1", b.auth, "X-Tandem-After: "+other)
		b.expect(409, "an open run of another function", "POST /v1/actors/lender/echo", "1", b.auth, "X-Tandem-Unique: other")
		w.expect(409, other+" of another function, math/double", "POST /v1/actors/lender/echo", "1", alice, "X-Tandem-Unique: other")
		w.expect(409, `"begun":false`, "POST /v1/actors/math/repeat", "1", alice, "X-Tandem-Unique: other", "Idempotency-Key: k")
		w.expect(409, "unique-held", "POST /v1/actors/math/repeat?call=true", "1", alice, "X-Tandem-Unique: other")
		b.expect(422, "id-reused", postDouble, "1", b.auth, tomorrow, headerRun+": "+other)
		b.expect(404, "", "DELETE /v1/runs/"+other, "", b.auth)
		b.expect(202, other, postDouble, "1", b.auth, "X-Tandem-Unique: other")
		b.expect(403, "only read", "DELETE /v1/runs/"+other+"?tree=true", "", b.auth)
		b.expect(403, "only read", "DELETE /v1/contexts/"+other, "", b.auth)
		b.expect(403, "only read", "POST /v1/runs/"+other+"/messages", "1", b.auth)
		b.expect(200, `"state":"queued"`, "GET /v1/runs/"+other, "", b.auth)
		mine := b.state(202, postDouble, "1", b.auth, tomorrow, "X-Tandem-Unique: mine").ID.String()
		b.expect(202, mine, postDouble, "1", b.auth, "X-Tandem-Unique: mine")
		b.expect(200, `"state":"canceled"`, "DELETE /v1/runs/"+mine, "", b.auth)
		own := identity.New().String()
		b.expect(202, own, postDouble, "1", b.auth, headerRun+": "+own)
		b.expect(202, own, postDouble, "1", b.auth, "X-Tandem-After: "+own)
		second.expect(422, "id-reused", postDouble, "1", second.auth, headerRun+": "+own)
	})
	l.run("a queued call ends with its caller", func(w *world, l *lender) {
		const call = "/v1/actors/math/repeat?call=true"
		s := w.open(call, "0", alice, tomorrow)
		s.resp.Body.Close()
		w.expect(200, "client disconnected", "GET /v1/runs/"+s.id+"?wait=20s", "", alice)

		b := l.borrow("", alice)
		inside := b.open(call, "0", b.auth, "X-Tandem-Priority: 5")
		inside.until(frameValue)
		outside, foreign := w.open(call, "0", alice, b.asParent(l), tomorrow), w.open(call, "0", bob, b.asParent(l), tomorrow)
		w.expect(200, "", "DELETE /v1/contexts/"+b.stream.id+"?reason=typo", "", as("admin"))
		for id, want := range map[string]string{inside.id: "admin: typo", outside.id: "admin: typo", foreign.id: "bob: its parent was canceled or has failed"} {
			run := w.state(200, "GET /v1/runs/"+id+"?wait=20s", "", as("admin"))
			if got := run.Canceller.Name + ": " + run.Reason; got != want {
				w.Errorf("the call is canceled by %q, want %q", got, want)
			}
		}
	})
	l.run("a gateway that stops cancels its calls, but no unique run that they have found", func(w *world, _ *lender) {
		const call, unique = "/v1/actors/math/double?call=true", "X-Tandem-Unique: shared"
		shared := w.state(202, postDouble, "1", alice, tomorrow, unique).ID.String()
		stopping := &world{T: w.T, near: w.far}
		stopping.serve(Config{Tokens: people(w.T)})
		own, found := stopping.open(call, "1", alice, tomorrow), stopping.open(call, "1", alice, unique)
		if err := stopping.gateway.Close(testkit.Soon(w)); err != nil || found.id != shared {
			w.Errorf("Close = %v, and the call has got %s, want %s", err, found.id, shared)
		}
		own.until(frameEnd)
		w.expect(200, `"state":"canceled"`, "GET /v1/runs/"+own.id+"?wait=20s", "", alice)
		w.expect(200, `"state":"queued"`, "GET /v1/runs/"+shared+"?wait=50ms", "", alice)
	})
}
