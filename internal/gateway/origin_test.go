package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/testkit"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/worker"
)

// leaveToken writes the gateway and the token of its job to the file arg["file"], and waits for a cancel.
func leaveToken(ctx context.Context, arg map[string]string) (int, error) {
	data, _ := json.Marshal([2]string{os.Getenv(grant.EnvGateway), worker.InfoOf(ctx).Token})
	if err := os.WriteFile(arg["file"], data, 0o600); err != nil {
		return 0, err
	}
	<-ctx.Done()
	return 0, ctx.Err()
}

// pickUp waits for the job that leaves its token in file, and removes that.
func (w *world) pickUp(file string) *borrowed {
	w.Helper()
	var left [2]string
	testkit.Eventually(w, "a token in "+file, func() bool {
		data, _ := os.ReadFile(file)
		return json.Unmarshal(data, &left) == nil
	})
	os.Remove(file)
	inside := *w
	inside.url = left[0]
	return &borrowed{world: &inside, auth: "Authorization: Bearer " + left[1]}
}

func TestRevocation_endsTheTokensOfTheJobsOfRuns(t *testing.T) {
	slow(t)
	registrar, gateway := filepath.Join(t.TempDir(), "keys"), t.TempDir()
	if err := tokens.Create(registrar); err != nil {
		t.Fatal(err)
	}
	write := func(dir, text string) {
		if err := os.WriteFile(filepath.Join(dir, tokens.Tokens), []byte(strings.ReplaceAll(text, "S", secret)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const kept = "admin admin~S\ncall alice~S2\n"
	write(registrar, kept+"call alice~S\n")
	write(gateway, kept+"call alice~S\ncall bob~S\ncall carol~S\n")
	set, err := tokens.OpenTokens(gateway)
	if err != nil {
		t.Fatal(err)
	}
	input := map[string]any{"properties": map[string]any{"file": true}}
	tools := mcptool.Set{"leave": {Description: "Leaves its token.", Actor: "lender", Endpoint: "leave", Input: input, Detach: true}}
	var served atomic.Pointer[pool.Pool]
	w := newWithKeys(t, registrar, Config{Tokens: set, Tools: offer(tools)}, manager.WithPools(func(identity.UUID) *pool.Pool { return served.Load() }))
	l := w.serveLender(pool.Config{Concurrency: 16, Calls: []string{"math", "lender"}})
	served.Store(l.pool)
	defer w.expect(200, "", "DELETE /v1/contexts?by=alice", "", as("admin"))
	defer w.expect(200, "", "DELETE /v1/contexts?by=bob", "", as("admin"))
	defer w.expect(200, "", "DELETE /v1/contexts?by=carol", "", as("admin"))

	const leave, async = "POST /v1/actors/lender/leave", "Prefer: respond-async"
	file := filepath.Join(t.TempDir(), "token")
	arg := fmt.Sprintf(`{"file":%q}`, file)
	start := func(at *world, status int, request, body string, headers ...string) *borrowed {
		t.Helper()
		at.expect(status, "", request, body, headers...)
		return w.pickUp(file)
	}
	ending := map[string]*borrowed{
		"detached":            start(w, 202, leave, arg, async, as("alice"), "Idempotency-Key: k"),
		"queued":              start(w, 202, leave, arg, async, queued, as("alice")),
		"only at the gateway": start(w, 202, leave, arg, async, as("bob")),
	}
	use := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"leave","arguments":` + arg + `}}`
	ending["tool"] = start(w, 200, "POST "+pathMCP, use, "Content-Type: application/json", "Accept: application/json, text/event-stream", as("alice"))
	w.expect(200, "", "PUT /v1/schedules/s", `{"cron":"@yearly","actor":"lender","endpoint":"leave","arg":`+arg+`}`, as("alice"))
	ending["scheduled"] = start(w, 200, "POST /v1/schedules/s/run?by=alice", "", as("admin"))
	batch := identity.New()
	start(w, 202, leave, arg, append(inBatch(batch, "b", "alice"), async)...)
	w.expect(200, "", "DELETE /v1/batches/"+batch.String(), "", as("alice"))
	w.awaitCounts("b", "1 canceled", as("alice"))
	ending["repeated"] = start(w, 200, "POST /v1/batches/b/retry", `{"also":["canceled"]}`, as("alice"))
	single := identity.New()
	start(w, 202, leave, arg, async, queued, as("alice"), "X-Tandem-Run: "+single.String())
	w.expect(200, "", "DELETE /v1/runs/"+single.String(), "", as("alice"))
	ending["retried"] = start(w, 202, "POST /v1/runs/"+single.String()+"/retry", "", as("alice"))
	ending["of a run"] = start(ending["queued"].world, 202, leave, arg, async, queued, ending["queued"].auth)
	caller := l.borrow("", as("alice"))
	ending["of a call"] = start(caller.world, 202, leave, arg, async, caller.auth)
	caller.finish("end")
	lasting := map[string]*borrowed{
		"another token of the owner": start(w, 202, leave, arg, async, as("alice")+"2"),
		"only at the gateway":        start(w, 202, leave, arg, async, as("carol")),
	}
	w.expect(202, "", leave, arg, async, as("alice")+"2", "Idempotency-Key: k")
	open := []*clientStream{ending["detached"].leaf(), ending["only at the gateway"].leaf()}

	write(registrar, kept)
	write(gateway, kept+"call alice~S\ncall carol~S\n") // For alice, only the registrar knows.
	for _, s := range open {
		if _, err := io.ReadAll(s.resp.Body); err != io.ErrUnexpectedEOF {
			t.Errorf("a stream of a job ends with %v, want it broken off", err)
		}
		if err := w.end(); !strings.Contains(err.Error(), "the token that has started this job was revoked") {
			t.Errorf("its work ends with %v", err)
		}
	}
	for name, job := range ending {
		testkit.Eventually(t, "the end of the token: "+name, func() bool {
			resp, body := job.do("POST", "/v1/actors/math/double", "2", job.auth)
			return resp.StatusCode == 401 && strings.Contains(body, "was revoked")
		})
	}
	for _, job := range lasting {
		job.expect(200, "4", "POST /v1/actors/math/double", "2", job.auth)
	}
	if got, want := len(w.list("state=running", as("admin")).Runs), len(ending)+len(lasting); got != want {
		t.Errorf("%d runs go on, want %d", got, want)
	}
}
