//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const failingProgram = `
import worker
def look_up_size(model: str) -> int:
    return {"small": 128}[model]
def embed(job: worker.Job, arg: dict) -> int:
    return look_up_size(arg["model"])
worker.serve(embed)
`

// failingPools needs the directories of the commands and of the keys.
const failingPools = `pools:
  shop: {command: [python3, main.py], dir: ., workers: 1}
  vault: {command: [python3, main.py], dir: ., workers: 1, history: false}
  sh: {command: [sh, -c], protocol: lines, workers: 4, calls: [sh], env: {BIN: %q, TANDEM_KEYS: %q}}
`

// withFailingPools returns a cluster, and the node that has failingPools.
func withFailingPools(t *testing.T) (*runCluster, *program) {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	o := newRunCluster(t)
	helper, err := os.ReadFile("../worker/worker.py")
	o.check(err)
	testkit.WritePythonModule(t, o.path("worker.py"), string(helper))
	o.write("main.py", failingProgram)
	o.write("pools.yaml", fmt.Sprintf(failingPools, bin, o.path("keys")))
	o.write("tools.yaml", "tools: {embed: {description: Embeds., actor: shop, endpoint: embed, input: {properties: {model: {type: string}}}}}")
	o.openGate("tools")
	work := o.worker("work")
	work.prints(3, `"actor registered"`)
	return o, work
}

// listed returns what who gets from the list of runs.
func (o *runCluster) listed(who, query string) []journal.Run {
	o.Helper()
	var list journal.RunList
	o.check(json.NewDecoder(o.ask(who, "GET", "/v1/runs?"+query).Body).Decode(&list))
	return list.Runs
}

// failedCall waits for the failed call whose summary or reason has that text.
func (o *runCluster) failedCall(text string) (call journal.Run) {
	o.Helper()
	testkit.Retry(o, func() error {
		all := o.listed("bob", "calls=true")
		i := slices.IndexFunc(all, func(r journal.Run) bool { return r.Call && strings.Contains(r.Summary+r.Reason, text) })
		if i < 0 {
			return fmt.Errorf("no call has %q: %+v", text, all)
		}
		call = all[i]
		return nil
	})
	return call
}

func TestFailedCall_isKeptFromEveryEntrance(t *testing.T) {
	t.Parallel()
	o, _ := withFailingPools(t)
	asAlice := []string{"--gateway", o.url, "--token-file", o.path("alice")}
	o.answer("alice", "POST", o.url+"/v1/actors/shop/embed", `{"model": "small"}`)
	o.answer("alice", "POST", o.url+"/v1/actors/shop/missing", `{}`)
	_, byHTTP := o.answer("alice", "POST", o.url+"/v1/actors/shop/embed", `{"model": "by-http"}`)
	_, byMCP := o.answer("alice", "POST", o.url+"/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"embed","arguments":{"model":"by-mcp"}}}`,
		"Content-Type: application/json", "Accept: application/json, text/event-stream")
	o.exits(3, "", "exec", "sh", "--as", "alice", "--", "echo joined; exit 3")
	o.exits(4, "", append(append([]string{"exec", "sh"}, asAlice...), "--", "echo through; exit 4")...)
	for text, answer := range map[string]string{"by-http": byHTTP, "by-mcp": byMCP} {
		if !strings.Contains(answer, "KeyError") {
			t.Fatalf("the call %s gives %s", text, answer)
		}
		id := o.failedCall(text).ID.String()
		if link := regexp.MustCompile(`/explain/([0-9a-f-]+)`).FindStringSubmatch(answer); link != nil && link[1] != id {
			t.Errorf("%s has the id %s, and its error links to %s", text, id, link[1])
		}
		for _, way := range [][]string{asAlice, {"--join", o.registrar.NATS}} {
			o.exits(cli.OK, "look_up_size", append([]string{"logs", id[28:]}, way...)...)
			o.exits(cli.OK, "type    KeyError", append([]string{"explain", id}, way...)...)
			o.exits(cli.NotFound, "", append([]string{"retry", id}, way...)...)
		}
		o.exits(cli.OK, "look_up_size", "explain", id, "--token-file", o.path("bob"))
		for _, path := range []string{"/v1/runs/" + id + "?calls=true", "/v1/runs/" + id + "/events", "/v1/runs?calls=true&id=" + id} {
			if _, text := o.answer("alice", "GET", o.url+path, ""); !strings.Contains(text, `"call":true`) {
				t.Errorf("its owner gets %s from %s", text, path)
			}
			if _, text := o.answer("agents", "GET", o.url+path, ""); strings.Contains(text, "shop") {
				t.Errorf("another owner gets %s from %s", text, path)
			}
		}
		if status, text := o.answer("alice", "GET", o.url+"/v1/runs/"+id, ""); status != http.StatusNotFound {
			t.Errorf("it passes for a run: %s", text)
		}
	}
	for _, text := range []string{"joined", "through"} {
		o.exits(cli.OK, text+"\n", append([]string{"logs", o.failedCall(text).ID.String()}, asAlice...)...)
	}
	o.exits(cli.OK, "exit status 4 (call)", append([]string{"runs", "--calls"}, asAlice...)...)
	if calls := o.listed("alice", "calls=true"); len(calls) != 4 {
		t.Errorf("the calls are %+v, want four", calls)
	}
	if runs, others := o.listed("bob", ""), o.listed("agents", "calls=true"); len(runs)+len(others) > 0 {
		t.Errorf("the runs are %+v, and another owner sees %+v", runs, others)
	}
}

func TestFailedCall_hasItsParentAndItsKindOfEnd(t *testing.T) {
	t.Parallel()
	o, work := withFailingPools(t)
	o.answer("alice", "POST", o.url+"/v1/actors/vault/embed", `{"model": "secret"}`)
	private := o.failedCall("keeps the details out").ID.String()
	if _, text := o.answer("alice", "GET", o.url+"/v1/runs/"+private+"?calls=true", ""); strings.Contains(text, "secret") || !strings.Contains(text, "KeyError") {
		t.Errorf("the call of a pool without a history is %s", text)
	}

	out, _, _ := run(t, o.env, "node", "exec", "sh", "--detach", "--", filepath.Join("$BIN", "node")+" exec sh -- 'exit 5' || true")
	root := strings.TrimSpace(out)
	if child := o.failedCall("exit status 5"); !strings.HasSuffix(child.Parent.String(), root) {
		t.Errorf("the parent is %v, want %s", child.Parent, root)
	}
	o.exits(cli.OK, "", "wait", "--tree", root)
	o.exits(cli.OK, "exit status 5", "runs", "--calls", "--tree", root)

	canceled := start(t, o.env, "node", "exec", "sh", "--", "echo begun; sleep 1000")
	canceled.prints(1, `^begun`)
	canceled.stop(syscall.SIGINT)
	o.exits(cli.Timeout, "", "exec", "sh", "--timeout", "300ms", "--", "sleep 1001")
	lost := start(t, o.env, "node", "exec", "sh", "--", "echo begun; sleep 1002")
	lost.prints(1, `^begun`)
	work.stop(syscall.SIGKILL)
	lost.wait()
	testkit.Retry(t, func() error {
		var states []string
		for _, r := range o.listed("bob", "calls=true") {
			states = append(states, r.State)
		}
		if want := []string{journal.RunLost, journal.RunDeadline, journal.RunFailed, journal.RunOK, journal.RunFailed}; !slices.Equal(states, want) {
			return fmt.Errorf("the states are %q, want %q", states, want)
		}
		return nil
	})
}
