package gateway

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// spawnBroken starts an actor whose endpoint takes what a program takes, and fails with a long stack trace.
func (w *world) spawnBroken() {
	w.Helper()
	_, err := w.far.Spawn(testkit.Soon(w), "broken", cluster.Func[pool.Run, int]("run").Serve(func(_ context.Context, r pool.Run) (int, error) {
		stack := "Traceback\n" + strings.Repeat("  in a frame\n", 10_000) + "  in look_up\n"
		return 0, &pool.JobError{Type: "KeyError", Message: strings.Repeat("long ", 400) + strconv.Itoa(len(r.Stdin)), Stack: stack}
	}))
	if err != nil {
		w.Fatal(err)
	}
}

// startBroken starts a run of that actor as alice, and returns its path.
func (w *world) startBroken(arg string, headers ...string) string {
	w.Helper()
	var run RunState
	_ = json.Unmarshal([]byte(w.expect(202, "", "POST /v1/actors/broken/run", arg, append(headers, as("alice"), "Prefer: respond-async")...)), &run)
	return pathRuns + "/" + run.ID.String()
}

func TestRuns_showWhyTheyFailedToTheirReaders(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.spawnBroken()
	path := w.startBroken("{}")
	check := func(through *world, query string) {
		var run RunState
		_ = json.Unmarshal([]byte(through.expect(200, "", "GET "+path+query, "", as("alice"))), &run)
		if e := run.Error; e == nil || e.Type != "KeyError" || e.Source != "broken@far" || !strings.HasSuffix(e.Message, "long 0") ||
			!strings.HasPrefix(e.Stack, "Traceback") || !strings.HasSuffix(e.Stack, "in look_up\n") {
			t.Errorf("with %q, the error is %.100v", query, e)
		}
		w.lacks(through.expect(200, `"state":"error"`, "GET "+path+query, "", as("observe")), "KeyError", "look_up")
	}
	check(w, "?wait=1m")
	check(w, "")

	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(Config{Tokens: people(t)})
	if err := w.near.Close(); err != nil {
		t.Fatal(err)
	}
	check(other, "")
	check(other, "?wait=1m")
}

func TestRuns_recordNoStandardInput(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.spawnBroken()
	batch := identity.New().String()
	for _, how := range []string{"X-Tandem-Unattended: forever", queued} {
		path := w.startBroken(`{"args":["shop"],"stdin":"hunter2"}`, how, "X-Tandem-Batch: "+batch)
		w.lacks(w.expect(200, "shop", "GET /v1/runs", "", as("alice")), "hunter2")
		w.expect(200, "long 7", "GET "+path+"?wait=1m", "", as("alice")) // The work has got its input.
		w.lacks(w.expect(200, `"arguments":{"args":["shop"],"stdin":"(not kept)"}`, "GET "+path, "", as("alice")), "hunter2")
	}
	w.awaitCounts(batch, "2 error", as("alice"))
	retry := "POST " + pathBatches + "/" + batch + "/retry"
	if got := w.expect(200, `"queued":0`, retry, "", as("alice")); strings.Count(got, "its input was not kept") != 2 {
		t.Errorf("a retry answers %s", got)
	}
	w.expect(200, `"queued":2`, retry, `{"no_input":true}`, as("alice"))
	w.expect(200, `{\"args\":[\"shop\"],\"stdin\":\"\"}`, "GET /v1/runs", "", as("alice"))
}

func TestMCP_aFailedRunShowsItsTraceAndNotItsInput(t *testing.T) {
	t.Parallel()
	tool := mcptool.Tool{Description: "Fails.", Actor: "broken", Args: mcptool.Args{{"{database}"}}, Stdin: "{password}", Detach: true}
	ordered := tool
	ordered.Group = "{database}"
	w := newRegistered(t, Config{Tools: offer(mcptool.Set{"started": tool, "queued": ordered})})
	w.spawnBroken()
	s := w.agent("2026-07-28", nil)
	for _, name := range []string{"started", "queued"} {
		id := strings.Fields(w.use(s, name, map[string]any{"database": "shop", "password": "hunter2"}))[1]
		got := w.use(s, mcptool.RunStatus, map[string]any{"id": id, "wait": 60})
		if !strings.Contains(got, "in look_up\nKeyError from broken@far\n") || !strings.Contains(got, "long 7\n") {
			t.Errorf("%s: the status ends with %q", name, got[max(0, len(got)-2200):])
		}
		w.lacks(w.use(s, mcptool.RunList, nil)+w.expect(200, "shop", "GET /v1/runs/"+id, ""), "hunter2")
	}
}
