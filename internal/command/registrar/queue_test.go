package registrar

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// checkQueue checks a registrar that gives this answer about its queue.
func checkQueue(t *testing.T, about any) checkResult {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = httpapi.Status{Status: discovery.Status{Version: release.Version}}
		if r.URL.Path == "/v1/queues" {
			answer = about
		}
		if p, ok := answer.(*web.Problem); ok {
			p.Write(w)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	a := addAsker(new(cobra.Command), time.Minute)
	if err := a.cmd.Flags().Set("registrar", server.URL); err != nil {
		t.Fatal(err)
	}
	got, err := a.checkAll(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestCheck_reportsProblemsOfTheQueue(t *testing.T) {
	t.Parallel()
	waiting := []queue.Queue{{Actor: "model", Waiting: 7}}
	for name, c := range map[string]struct {
		answer any
		want   string
	}{
		"lasting":       {queue.Status{Queues: waiting, IsDurable: true}, ""},
		"in memory":     {queue.Status{Queues: waiting}, "--state-dir"},
		"nearly full":   {queue.Status{Bytes: 95, MaxBytes: 100}, "warning: the queue is 95 % full"},
		"on hold":       {queue.Status{Queues: []queue.Queue{{Held: 1}}}, "warning: runs are on hold"},
		"failing runs":  {queue.Status{Queues: []queue.Queue{{Failing: []string{"n"}}}}, "warning: runs fail"},
		"no dispatcher": {web.Problemf(http.StatusServiceUnavailable, "no-dispatcher", "none"), "no registrar serves the queue"},
		"no queue":      {web.Problemf(http.StatusNotImplemented, "no-queue", "none"), ""},
	} {
		got := checkQueue(t, c.answer)
		found := got.Registrars[0].findings()
		if hasCode(got.Registrars[0].found, finding.NoQueue) != (name == "no dispatcher") {
			t.Errorf("%s: the findings are %+v", name, got.Registrars[0].found)
		}
		if got.Healthy != (name != "no dispatcher") || (found == "") != (c.want == "") || !strings.Contains(found, c.want) {
			t.Errorf("%s: got %+v; want the problem %q", name, got, c.want)
		}
	}
}

func TestStatus_showsQueuedRuns(t *testing.T) {
	t.Parallel()
	now := time.Now()
	s := queueState{Queue: &queue.Status{IsDurable: true, Bytes: 1, MaxBytes: 8 << 20, Dispatcher: "r1", Queues: []queue.Queue{
		{Actor: "idle"}, {Actor: "model", Waiting: 7, Held: 2, Oldest: now.Add(-time.Minute)},
	}}}
	const want = "[[queue 7 waiting, 0 running, 1 of 8 MiB, served by r1] [queue model: 7 waiting, the oldest for 1m0s, no pool] [queue runs are on hold (2)"
	if got := fmt.Sprint(s.rows(now)); !strings.HasPrefix(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestQueueFor_comesFromTheFlagAndTheVariable(t *testing.T) {
	for _, c := range []struct {
		variable   string
		args, want []string // Without want, it is an error.
	}{
		{`a,"b,c"`, nil, []string{"a", "b,c"}},
		{"a", []string{"--queue-for=b", "--queue-for=c"}, []string{"b", "c", "a"}},
		{"a,,b", nil, nil},
		{`"a`, nil, nil},
		{"", []string{"--queue-for=a\tb"}, nil},
	} {
		t.Setenv(queueForVar, c.variable)
		var cfg daemon.Config
		cmd := new(cobra.Command)
		AddQueueFlag(cmd, &cfg)
		if err := cmd.ParseFlags(c.args); err != nil {
			t.Fatal(err)
		}
		err := CheckQueueFlag(&cfg)
		if c.want == nil && cli.CodeOf(err) != cli.Usage || c.want != nil && (err != nil || !slices.Equal(cfg.QueueFor, c.want)) {
			t.Errorf("%q and %q: got %q, %v; want %q", c.variable, c.args, cfg.QueueFor, err, c.want)
		}
	}
}

func TestCheck_failsWhileUnknownRunsHoldUpOthers(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "b", UUID: identity.New()}
	for behind := range 2 {
		got := checkQueue(t, queue.Status{
			IsDurable: true, Unknown: 1,
			Queues: []queue.Queue{{Actor: "job", Running: 1, Unknown: 1, Waiting: behind, Behind: behind}},
			Silent: []queue.SilentNode{{Node: node, Runs: 1, Behind: behind, SettlesAt: time.Unix(0, 0)}},
		})
		if got.Healthy != (behind == 0) {
			t.Errorf("with %d runs behind, healthy is %t", behind, got.Healthy)
		}
		if f := got.Registrars[0].found[0]; f.Code != finding.SilentNode || f.Subject != "node b" || f.IsWarning != got.Healthy {
			t.Errorf("with %d runs behind, the finding is %+v", behind, f)
		}
		command := fmt.Sprintf("tandem evict --dead %v --reason gone --registrar %s", node.UUID, got.Registrars[0].Addr)
		for _, want := range []string{"node b is silent", "settled by 1970-01-01T00:00:00Z", command} {
			if found := got.Registrars[0].findings(); strings.Count(found, want) != 1 {
				t.Errorf("with %d runs behind: got %q, want %q once", behind, found, want)
			}
		}
	}
}
