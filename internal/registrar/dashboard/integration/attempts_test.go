package integration_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestPage_showsAttemptsAndProgressAsText(t *testing.T) {
	t.Parallel()
	run := journal.Run{
		ID: identity.New(), By: "alice", Since: time.Now(), State: journal.RunRunning, Attempt: 2, Retries: 3, Unique: "doc-42",
		Attempts: &[]journal.Attempt{{Number: 1, Node: identity.NodeID{Name: "gpu-1"}, State: journal.RunFailed, Reason: "<i>no disk</i>"}},
		Progress: &journal.Progress{Done: 3, Total: 10, Text: "<b>pages</b>"},
	}
	path := "/runs/" + run.ID.String()
	p := open(t, withAnswer(t, "/dashboard"+path, func(*http.Request) any {
		return map[string]any{"run": run, "unreadable": "no", "trace": "0abc", "trace_url": "http://127.0.0.1/trace/0abc"}
	})+path)
	p.Shows("#run-facts", "3 of 10: <b>pages</b>", "2 of 4", "doc-42")
	p.Shows(`#run-facts a[href$="/trace/0abc"]`, "0abc")
	p.Shows("#attempts", "gpu-1", "failed <i>no disk</i>")
}

func TestRoutes_showAnEarlierAttemptAndTheTrace(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Call}, "olga": {keys.Observe}})
	o.run("alice", identity.New(), identity.UUID{}, script{}) // After it, the registrar knows the actor.
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{7}, TraceFlags: trace.FlagsSampled})
	ctx := o.node.Internal(door.Key{}).As(trace.ContextWithSpanContext(t.Context(), span), "alice", identity.New())
	run, err := runs.Client{Node: o.node}.Starter().Queue(ctx, "player", jobs.Spec{
		Endpoint: "play", Arg: []byte(`{"say":"page","times":1,"fail":"no size"}`), Unattended: runs.Forever, NoInput: true,
		Options: runopt.Options{Retries: new(1), RetryDelay: time.Hour},
	})
	if err != nil {
		t.Fatal(err)
	}
	alice, path := users["alice"], "dashboard/runs/"+run.ID.String()
	alice.await(path, `"attempts"`)
	alice.expect(path+"?attempt=1", "", 200, `"attempt_error"`, "KeyError", "in look_up_size", "/trace/"+span.TraceID().String())
	alice.expect(path+"/log?attempt=1", "", 200, "page 0", `"over":true`)
	alice.expect(path+"/log?attempt=2", "", 200, `"pieces":[]`)
	for _, wrong := range []string{"?attempt=3", "/log?attempt=x", "/log.txt?attempt=0"} {
		alice.expect(path+wrong, "", 404, "no attempt")
	}
	if got := users["olga"].expect(path+"?attempt=1", "", 200); strings.Contains(got, "look_up_size") {
		t.Errorf("an observer gets the stack trace: %s", got)
	}
}

func TestPage_cancelsTheTreeOfARunThatHasEnded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Actions: true, QueueFor: []string{"ocr"}})
	n := w.node("one")
	client := runs.Client{Node: n}
	queue := func(parent identity.UUID) journal.Run {
		spec := jobs.Spec{Endpoint: "run", Unattended: runs.Forever, Options: runopt.Options{Delay: time.Hour}, Parent: parent}
		run, err := client.Starter().Queue(n.Internal(door.Key{}).As(t.Context(), "alice", identity.New()), "ocr", spec)
		if err != nil {
			t.Fatal(err)
		}
		return run
	}
	root := queue(identity.UUID{})
	queue(root.ID)
	queue(identity.UUID{})
	p := open(t, w.HTTPURL+"/runs/"+root.ID.String())
	p.Click(".heading button", "Cancel this run")
	p.Run(`document.getElementById("cancel-reason").value = "only the root"`)
	p.Click("#cancel-submit")
	p.Shows("#outcome", "1 descendant goes on")
	p.Click("#tree a", "List its runs")
	p.Counts("#run-list tbody tr", 2)
	p.Shows("#run-list", "due in")
	p.Click(".heading button", "Cancel this tree")
	p.Run(`document.getElementById("cancel-reason").value = "all of it"`)
	p.Click("#cancel-submit")
	p.Shows("#outcome", "It is canceled")
	p.Shows("#run-list", "all of it")
}
