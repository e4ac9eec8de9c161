package batch

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestGroup_hasThePlaceholdersOfItsLine(t *testing.T) {
	t.Parallel()
	template := Template{Job: remote.Job{Actor: "a", Options: runopt.Options{Priority: 2, Group: "{/.}", Replace: true}}}
	job, err := template.jobFor(Item{Text: "x/y.txt"}, 0)
	if got, want := template.describe(&job), "a --priority 2 --group y --replace -- x/y.txt"; err != nil || got != want {
		t.Errorf("the job is %q, %v, want %q", got, err, want)
	}
	for _, line := range []string{"x/", "a\tb", strings.Repeat("g", 256)} {
		if _, err := template.jobFor(Item{Text: line}, 0); cli.CodeOf(err) != cli.Usage || !strings.Contains(err.Error(), "--group") {
			t.Errorf("the line %q makes the error %v", line, err)
		}
	}
}

// The gateway refuses one run at first, which would let the later ones overtake it.
func TestRun_queuesTheRunsOfAGroupInOrder(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var queued []string
	seen := make(map[string]bool)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/contexts" {
			http.NotFound(w, r)
			return
		}
		if strings.HasSuffix(r.URL.Path, "/size") {
			_, _ = io.WriteString(w, "{}")
			return
		}
		arg, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		if limit := r.Header.Get("X-Tandem-At-Once"); limit != "3" {
			t.Errorf("the limit is %q", limit)
		}
		if line := string(arg); line == "1" && !seen[line] {
			seen[line] = true
			w.WriteHeader(http.StatusTooManyRequests)
			_, _ = io.WriteString(w, `{"status": 429, "code": "busy", "begun": false}`)
			return
		}
		queued = append(queued, string(arg))
		run := journal.Run{ID: identity.New(), State: journal.RunQueued, Group: r.Header.Get("X-Tandem-Group")}
		_ = run.Batch.UnmarshalText([]byte(r.Header.Get("X-Tandem-Batch")))
		_ = json.NewEncoder(w).Encode(run)
	}))
	defer server.Close()
	gw, err := client.New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	defer gw.Close()
	var lines []string
	for i := range 20 {
		lines = append(lines, strconv.Itoa(i))
	}
	items, _ := parseLines(strings.Join(lines, "\n"), false)
	var out bytes.Buffer
	job := remote.Job{Actor: "a", Options: runopt.Options{Group: "g"}, Detach: true, Unattended: runs.Forever}
	b, err := New(Config{Template: Template{Job: job, JSON: "{}"}, Items: items, Jobs: 3, Dir: t.TempDir(), Stdout: &out, Stderr: &out})
	if err != nil {
		t.Fatal(err)
	}
	code, err := b.Run(t.Context(), remote.Through(gw))
	mu.Lock()
	defer mu.Unlock()
	if code != cli.OK || err != nil || !slices.Equal(queued, lines) {
		t.Errorf("Run = %v, %v, and has queued %v\n%s", code, err, queued, &out)
	}
}
