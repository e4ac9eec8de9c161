//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A job of these pools leaves a file. The test takes the only worker of held and of full.
const refusingPools = `pools:
  idle: {command: [sh, -c, 'touch %[1]s/ran; sleep 1000'], protocol: lines, workers: 1}
  held: {command: [sh, -c, 'touch %[1]s/${0:-ran}; sleep 1000'], protocol: lines, workers: 1}
  full: {command: [sh, -c, 'touch %[1]s/${0:-ran}; sleep 1000'], protocol: lines, workers: 1, queue: -1}
  closed: {command: [sh, -c, 'touch %[1]s/ran'], protocol: lines, workers: 1, allow: [nobody]}
`

// A refusedJob is a job that no actor takes, and what every entrance must say of it.
type refusedJob struct {
	name, actor, endpoint string
	arg                   string // JSON for the endpoint. If empty, the job asks for the program where it can.
	code                  string
	status, exit          int
	hint                  string // A part of the hint of commands.
}

var refusedJobs = []refusedJob{
	{"no_actor", "ghost", "run", "", "actor-not-found", 404, 3, "tandem actors"},
	{"no_endpoint", "idle", "typo", "", "endpoint-not-found", 404, 3, "/ENDPOINT"},
	{"no_endpoint_while_busy", "held", "typo", "", "endpoint-not-found", 404, 3, "/ENDPOINT"},
	{"no_function_while_busy", "held", "typo", `{"n":1}`, "endpoint-not-found", 404, 3, "/ENDPOINT"},
	{"full_queue", "full", "run", "", "busy", 429, 1, "try again"},
	{"not_allowed", "closed", "run", "", "not-allowed", 403, 7, "uses the name in"},
	{"bad_argument", "idle", "run", `{"args":5}`, "argument", 422, 2, "--json"},
}

// A jobMode is one way in which an entrance can ask for a job.
type jobMode struct {
	name, header string
	flags        []string
}

var jobModes = []jobMode{
	{"job", "X-Tandem-Unattended: 0", nil},
	{"run", "X-Tandem-Unattended: 1m", []string{"--unattended", "1m"}},
	{"queued", "X-Tandem-Queue: true", []string{"--detach"}},
}

func TestLongEntrances_J3_giveTheSameOutcomeForEachRefusal(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := t.TempDir()
	tools := "tools:\n"
	for _, r := range refusedJobs {
		for _, m := range jobModes[:2] {
			tools += fmt.Sprintf("  %s_%s: {description: A test., actor: %s, endpoint: %s, detach: %t, input: {type: object}}\n",
				r.name, m.name, r.actor, r.endpoint, m.name == "run")
		}
	}
	for name, text := range map[string]string{"tools.yaml": tools, "pools.yaml": fmt.Sprintf(refusingPools, dir)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	join := "--join=" + serve(t).NATS
	gate := start(t, nil, "node", "run", join, "--name", "gate", "--http", anyPort, "--config", filepath.Join(dir, "tools.yaml"))
	start(t, nil, "node", "run", join, "--name", "far", "--config", filepath.Join(dir, "pools.yaml")).prints(4, `"actor registered"`)
	url := gate.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(url) })
	for _, pool := range []string{"held", "full"} {
		start(t, nil, "node", "exec", join, pool, "--", pool)
		testkit.Eventually(t, "a job in "+pool, func() bool {
			_, err := os.Stat(filepath.Join(dir, pool))
			return err == nil
		})
	}
	for _, r := range refusedJobs {
		for _, m := range jobModes {
			// A queue takes work whose turn has not come, and only its worker sees the argument.
			if m.name == "queued" && (r.code == "busy" || r.code == "argument") {
				continue
			}
			t.Run(r.name+"/"+m.name, func(t *testing.T) {
				if m.name == "queued" && r.code == "endpoint-not-found" { // A deploy may bring it.
					m.header += "\nX-Tandem-Deploy-Wait: 0"
				}
				r.checkHTTP(t, url, m)
				r.checkCommand(t, join, m)
				r.checkCommand(t, "--gateway="+url, m)
				if m.name != "queued" { // MCP has no queued runs.
					r.checkMCP(t, url, m)
				}
			})
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
		t.Error("a refused job has run")
	}
}

// checkProblem fails unless text is a problem with the code of r, which says that the work has not begun.
func (r refusedJob) checkProblem(t *testing.T, entrance string, text []byte) {
	t.Helper()
	var p struct {
		Status int
		Code   string
		Begun  *bool
	}
	if err := json.Unmarshal(text, &p); err != nil || p.Status != r.status || p.Code != r.code || p.Begun == nil || *p.Begun {
		t.Errorf("%s answers %s, want %d %s, and not begun", entrance, text, r.status, r.code)
	}
}

func postJSON(t *testing.T, url, body, header string) []byte {
	t.Helper()
	request, err := http.NewRequestWithContext(soon(t), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(header, "\n") {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func (r refusedJob) checkHTTP(t *testing.T, url string, m jobMode) {
	t.Helper()
	r.checkProblem(t, "/v1/actors", postJSON(t, url+"/v1/actors/"+r.actor+"/"+r.endpoint, r.arg, m.header))
	if r.arg == "" {
		r.checkProblem(t, "/v1/exec", postJSON(t, url+"/v1/exec/"+r.actor+"?endpoint="+r.endpoint, "", m.header))
	}
}

func (r refusedJob) checkMCP(t *testing.T, url string, m jobMode) {
	t.Helper()
	arg := r.arg
	if arg == "" {
		arg = "{}"
	}
	call := fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "%s_%s", "arguments": %s}}`, r.name, m.name, arg)
	text := postJSON(t, url+"/mcp", call, "Accept: application/json, text/event-stream")
	var answer struct {
		Result struct{ StructuredContent json.RawMessage }
	}
	if err := json.Unmarshal(regexp.MustCompile(`\{"jsonrpc".*`).Find(text), &answer); err != nil {
		t.Fatalf("MCP answers %s: %v", text, err)
	}
	r.checkProblem(t, "MCP", answer.Result.StructuredContent)
}

func (r refusedJob) checkCommand(t *testing.T, connection string, m jobMode) {
	t.Helper()
	args := append([]string{"exec", connection, r.actor + "/" + r.endpoint}, m.flags...)
	if r.arg != "" {
		args = append(args, "--json", r.arg)
	}
	stdout, stderr, exit := run(t, nil, "node", args...)
	_, hint, _ := strings.Cut(stderr, "hint: ")
	// Only a job that may have begun has an id to explain.
	if exit != r.exit || stdout != "" || !strings.Contains(hint, r.hint) || strings.Contains(hint, "explain") {
		t.Errorf("node %q exits %d, want %d and a hint with %q:\n%s%s", args, exit, r.exit, r.hint, stdout, stderr)
	}
}
