//go:build unix

package integration_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// startJob starts a job of owner in the pool of app, and returns a visitor with the token of that job.
func (w *world) startJob(owner, app string) visitor {
	me, job := visitor{owner, "call"}, visitor{owner, "job of " + app}
	start := request{line: "POST /v1/actors/" + app + "-pool/lend", headers: []string{"Prefer: respond-async", "X-Tandem-For: carol"}}
	id := w.await(me, start, `"state"`).header.Get("X-Tandem-Run")
	var run journal.Run
	w.must(json.Unmarshal([]byte(w.await(me, request{line: "GET /v1/runs/" + id}, `"progress"`).body), &run))
	w.urls[atNode], w.tokens[job], _ = strings.Cut(run.Progress.Text, " ")
	return job
}

func TestJobs_seeNothingOfWorkThatTheyHaveNotStarted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	ids := w.addWork("alice")
	for _, job := range []visitor{w.startJob("alice", "alice"), w.startJob("bob", "bob"), w.startJob("bob", "shop")} {
		for _, r := range table {
			if r.about == nil {
				r.about = about{"": ""}
			}
			for name := range r.about {
				for _, at := range []server{r.at, atNode} {
					got := w.send(at, job, r.request(ids.Replace(name)))
					// The shop may call the program, so bob's job gets a run of his own there.
					isOwnRun := at == atNode && got.status == http.StatusAccepted && strings.Contains(got.body, `"by":"bob/`)
					body := got.body
					if isOwnRun { // It has the text that the job has sent.
						body = strings.Replace(body, secret("alice", "unique"), "", 1)
					}
					if got.status < http.StatusBadRequest && !isOwnRun || secrets.MatchString(body) {
						t.Errorf("%s: %s for %s by %v: %d, %.2000s; want a refusal without secrets", at, r.route, name, job, got.status, got.body)
					}
				}
			}
		}
	}
}

func TestJobs_seeTheContentOfRunsThatTheyHaveStarted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	job := w.startJob("alice", "alice")
	for endpoint, places := range map[string]string{"succeed": "argument result", "fail": "argument error type stack", "wait": "argument progress"} {
		start := request{line: "POST /v1/actors/alice-pool/" + endpoint, body: fmt.Sprintf("%q", secret("alice", "argument")), headers: []string{"Prefer: respond-async"}}
		id := w.send(atNode, job, start).header.Get("X-Tandem-Run")
		testkit.Retry(w, func() error {
			got := w.send(atNode, job, request{line: "GET /v1/runs/" + id})
			for place := range strings.FieldsSeq(places) {
				if !strings.Contains(got.body, secret("alice", place)) {
					return fmt.Errorf("%s: %d, lacks the %s: %s", endpoint, got.status, place, got.body)
				}
			}
			return nil
		})
	}
}

func TestJobs_ofAnOwnerSeeWhatItsTokenSeesAtTheActorsThatTheyCall(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.addWork("bob")
	ids := w.addWork("alice")
	lone, shop := w.startJob("alice", "lone"), w.startJob("alice", "shop")
	me := visitor{"alice", "call"}
	w.urls[atGateway], w.tokens[me] = w.urls[atNode], w.tokens[shop] // The job takes the place of the token in the table.
	for _, r := range table {
		if r.at != atGateway {
			continue
		}
		if r.about == nil {
			r.about = about{"": ""}
		}
		for name := range r.about {
			got := w.send(atNode, lone, r.request(ids.Replace(name)))
			if secrets.MatchString(got.body) || name != "" && got.status < http.StatusBadRequest {
				t.Errorf("%s for %s by %v: %d, %.2000s; want nothing of other actors", r.route, name, lone, got.status, got.body)
			}
			testkit.Retry(w, func() error { return w.check(r, me, name, ids.Replace(name)) })
		}
	}
}
