package remote

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestExec_saysWhyAGatewayHasNotQueuedTheRun(t *testing.T) {
	t.Parallel()
	id := identity.New()
	problem := func(status int, code, more string) string {
		return fmt.Sprintf(`{"status": %d, "code": %q, "detail": "detail", "instance": "%v" %s}`, status, code, id, more)
	}
	const notBegun = `, "begun": false`
	for _, tt := range []struct {
		status     int
		answer     string
		text       string
		code       cli.Code
		refusal    Refusal
		isCanceled bool
	}{
		{422, problem(422, "invalid", `, "errors": [{"message": "unknown query parameter"}]`), "does not know a part", cli.Failed, Denied, false},
		{422, problem(422, "invalid", `, "errors": [{"message": "unexpected property"}]`), "does not know a part", cli.Failed, Denied, false},
		{503, problem(503, "no-dispatcher", notBegun), "detail", cli.Unreachable, Busy, false},
		{429, problem(429, "busy", notBegun), "detail", cli.Failed, Busy, false},
		{502, problem(502, "link-lost", ""), "detail", cli.Unreachable, NotRefused, false},
		{202, fmt.Sprintf(`{"id": "%v", "state": "queued"}`, id), "ignored its priority", cli.Failed, Denied, true},
	} {
		var isCanceled atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				isCanceled.Store(true)
			} else if got := fmt.Sprint(r.URL.Query()["lost_after"], r.Header["X-Tandem-Priority"], r.Header["X-Tandem-Group"], r.Header["X-Tandem-Replace"]); got != "[1m] [3] [a%20b] [true]" {
				t.Errorf("the request has %s", got)
			}
			w.WriteHeader(tt.status)
			fmt.Fprint(w, tt.answer)
		}))
		t.Cleanup(server.Close)
		gw, err := client.New(server.URL, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(gw.Close)
		var out bytes.Buffer
		j := Job{Actor: "a", Queue: true, Detach: true, Unattended: runs.Forever, Options: runopt.Options{Priority: 3, Group: "a b", Replace: true, LostAfter: time.Minute}, Stdout: &out, Stderr: &out}
		ctx, giveUp := context.WithCancel(t.Context())
		t.Cleanup(giveUp)
		var sent identity.UUID
		j.OnQueue = func(id identity.UUID) error {
			if id == sent { // It repeats a start in doubt.
				giveUp()
			}
			sent = id
			return nil
		}
		result, err := Exec(ctx, Through(gw), j)
		if err == nil || !strings.Contains(err.Error(), tt.text) || cli.CodeOf(err) != tt.code || result.Refusal != tt.refusal || isCanceled.Load() != tt.isCanceled {
			t.Errorf("%+v: %+v, %v, canceled: %t", tt, result, err, isCanceled.Load())
		}
		if mayExist := tt.refusal == NotRefused; (result.ID == sent && sent != identity.UUID{}) != mayExist {
			t.Errorf("%+v: the id is %v", tt, result.ID)
		}
	}
}

func TestOutcome_ofARunThatNoNodeHasHad(t *testing.T) {
	t.Parallel()
	run := journal.Run{State: journal.RunCanceled, Canceller: identity.ActorID{Name: "alice", UUID: identity.New()}, Reason: "replaced by run 3f2a91c4"}
	if err := outcome(runs.End{Run: run}); cli.CodeOf(err) != cli.Failed || !strings.HasSuffix(err.Error(), "canceled by alice: replaced by run 3f2a91c4") {
		t.Errorf("outcome = %v, with the code %v", err, cli.CodeOf(err))
	}
}
