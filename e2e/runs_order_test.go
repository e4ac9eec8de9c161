//go:build unix

package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// orderScript writes its name $2 to the logbook $1. A job named block waits for the test. One named old never ends by itself,
// and is slow to clean up.
const orderScript = `echo $2 >>$1
case $2 in
block) while [ ! -e $1.go ]; do sleep 0.05; done ;;
old) trap 'sleep 0.3; echo gone >>$1; exit 1' INT TERM; echo ready; echo ready >>$1; while :; do sleep 0.05; done ;;
*) echo did $2 ;;
esac
`

const orderPools = `pools:
  one: {command: [sh, job.sh], dir: ., protocol: lines, workers: 1}
  many: {command: [sh, job.sh], dir: ., protocol: lines, workers: 4, ladder: {interrupt: 1m, terminate: 1m}}
`

const orderTools = `tools:
  low: {description: d, actor: one, args: ["{logbook}", "{name}"], detach: true, priority: -1}
  high: {description: d, actor: one, args: ["{logbook}", "{name}"], detach: true, priority: 5}
  deploy: {description: d, actor: many, args: ["{logbook}", "{name}"], detach: true, group: "g {logbook}", replace: true}
`

// A queuer queues the job with that name as one of orderTools would, and returns the id of its run.
type queuer func(tool, logbook, name string) string

func TestLongOrder_holdsAtEveryEntrance(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := newRunCluster(t)
	o.write("job.sh", orderScript)
	o.write("pools.yaml", orderPools)
	o.write("tools.yaml", orderTools)
	o.openGate("tools")
	o.worker("work")
	joined := []string{"--as", "alice"}
	viaGateway := []string{"--as", "alice", "--gateway", o.url, "--token-file", o.path("alice")}
	for name, queue := range map[string]queuer{
		"joined": o.queueByCommand(joined), "gateway": o.queueByCommand(viaGateway), "http": o.queueByHTTP, "mcp": o.queueByMCP(),
	} {
		o.checkPriority(name+"-priority", queue)
		o.checkReplace(name+"-replace", queue)
	}
	for name, way := range map[string][]string{"joined": joined, "gateway": viaGateway} {
		o.checkFollower(name+"-follower", way)
		o.checkList(name+"-list", way)
	}
}

// awaitLogbook waits until a logbook has as many lines as want has words, and compares them.
func (o *runCluster) awaitLogbook(logbook, want string) {
	o.Helper()
	var got []string
	testkit.Eventually(o.T, want+" in "+logbook, func() bool {
		text, _ := os.ReadFile(o.path(logbook))
		got = strings.Fields(string(text))
		return len(got) >= len(strings.Fields(want))
	})
	if !slices.Equal(got, strings.Fields(want)) {
		o.Fatalf("%s has %q, want %s", logbook, got, want)
	}
}

func (o *runCluster) checkPriority(logbook string, queue queuer) {
	queue("low", logbook, "block")
	o.awaitLogbook(logbook, "block")
	queue("low", logbook, "low")
	queue("high", logbook, "high")
	o.write(logbook+".go", "")
	o.awaitLogbook(logbook, "block high low")
}

func (o *runCluster) checkReplace(logbook string, queue queuer) {
	older := queue("deploy", logbook, "old")
	o.awaitLogbook(logbook, "old ready")
	reader := o.watch(o.ask("alice", "GET", "/v1/runs/"+older+"/events"))
	newer := queue("deploy", logbook, "new")
	o.awaitLogbook(logbook, "old ready gone new")
	if p := reader.next("end").Problem; p == nil || p.Reason != "replaced by run "+newer[len(newer)-8:] || !strings.HasPrefix(p.Canceller, "alice") {
		o.Errorf("%s: the reader of the older run gets %#v", logbook, p)
	}
}

// checkFollower checks a command without -d.
func (o *runCluster) checkFollower(logbook string, way []string) {
	follow := func(name string, flags ...string) (p *program, id string) {
		p = start(o.T, o.env, "node", slices.Concat([]string{"exec", "many", "--group", logbook}, way, flags, []string{"--", logbook, name})...)
		return p, p.prints(1, `^run (\w+)$`)[1]
	}
	older, _ := follow("old")
	older.prints(1, `^ready$`)
	interrupted, id := follow("interrupted")
	interrupted.prints(1, "its turn in the group")
	if code := interrupted.stop(syscall.SIGINT); code != 130 {
		o.Errorf("%s: Ctrl-C exits with %d", logbook, code)
	}
	if out, _ := o.node("explain", id); !strings.Contains(out, "canceled by alice") {
		o.Errorf("%s: the interrupted run is explained as\n%s", logbook, out)
	}
	waiting, _ := follow("waiting")
	newer, id := follow("new", "--replace")
	for _, p := range []*program{older, waiting} {
		p.prints(1, `canceled by alice\S*: replaced by run `+id)
		if code := p.wait(); code != 1 {
			o.Errorf("%s: a replaced command exits with %d", logbook, code)
		}
	}
	newer.prints(1, `^did new$`)
	o.awaitLogbook(logbook, "old ready gone new")
}

// checkList checks --each, with and without -d.
func (o *runCluster) checkList(logbook string, way []string) {
	each := func(list string, flags ...string) string {
		o.write("list", list)
		args := slices.Concat([]string{"exec", "many", "--each", o.path("list"), "--results", o.TempDir()}, way, flags, []string{"--", logbook, "{}"})
		out, errOut, code := run(o.T, o.env, "node", args...)
		if code != 0 {
			o.Fatalf("node %q exits with %d: %s", args, code, errOut)
		}
		return out
	}
	if out := each("x/a\nx/b\nx/c", "--group", logbook+" {//}", "-k"); out != "did x/a\ndid x/b\ndid x/c\n" {
		o.Errorf("%s: the command prints %q", logbook, out)
	}
	o.awaitLogbook(logbook, "x/a x/b x/c")
	each("block\nlate", "-d", "-j", "1", "--group", logbook+" {#}", "--priority", "2")
	o.awaitLogbook(logbook, "x/a x/b x/c block")
	if out, _ := o.node("ps", "-o", "wide"); !strings.Contains(out, " 2  ") || !strings.Contains(out, logbook+" 2\n") {
		o.Errorf("%s: node ps prints\n%s", logbook, out)
	}
	o.write(logbook+".go", "")
	o.awaitLogbook(logbook, "x/a x/b x/c block late")
}

func (o *runCluster) queueByCommand(way []string) queuer {
	return func(tool, logbook, name string) string {
		flags := map[string][]string{
			"low": {"one", "--priority", "-1"}, "high": {"one", "--priority", "5"}, "deploy": {"many", "--group", logbook, "--replace"},
		}
		out, code := o.node(slices.Concat([]string{"exec", "-d"}, way, flags[tool], []string{"--", logbook, name})...)
		if code != 0 {
			o.Fatalf("%s: %s", logbook, out)
		}
		return strings.TrimSpace(out)
	}
}

func (o *runCluster) queueByHTTP(tool, logbook, name string) string {
	request := map[string][]string{
		"low": {"one", "X-Tandem-Priority: -1"}, "high": {"one", "X-Tandem-Priority: 5"}, "deploy": {"many", "X-Tandem-Group: " + logbook, "X-Tandem-Replace: true"},
	}[tool]
	return o.ask("alice", "POST", fmt.Sprintf("/v1/exec/%s?arg=%s&arg=%s", request[0], logbook, name), request[1:]...).Header.Get("X-Tandem-Run")
}

func (o *runCluster) queueByMCP() queuer {
	transport := &mcp.StreamableClientTransport{Endpoint: o.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(o.tokens["alice"])}}
	s, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(o.Context(), transport, nil)
	o.check(err)
	o.Cleanup(func() { _ = s.Close() })
	return func(tool, logbook, name string) string {
		result, err := s.CallTool(soon(o.T), &mcp.CallToolParams{Name: tool, Arguments: map[string]string{"logbook": logbook, "name": name}})
		o.check(err)
		run, _ := result.StructuredContent.(map[string]any)
		id, ok := run["id"].(string)
		if !ok {
			o.Fatalf("%s: the answer is %+v", logbook, result.Content[0])
		}
		return id
	}
}
