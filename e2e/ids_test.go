//go:build unix

package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The pool wide has a worker for everyone. The one worker of full is taken, so its jobs wait.
const idPools = `pools:
  wide: {command: [sh, -c], protocol: lines, workers: 128}
  full: {command: [sh, -c], protocol: lines, workers: 1}
`

// An idCell is one cell of the table: one piece of work, on the cluster that all cells share.
type idCell struct {
	*runCluster
	host *cluster.Node // It has the actors that are canceled.
	mcp  string        // The URL of a second gateway, which has the tools for runs.
	name string        // Unique among the cells.
}

// An idWork is work that alice has started.
type idWork struct {
	id       string
	hasEnded func() bool // It is asked once, when the cancel has been answered.
}

// An idKind is something that has an id.
type idKind struct {
	name  string
	start func(c *idCell) idWork
	line  string // What node cancel prints, as a pattern. ID stands for the last eight digits.
}

var idKinds = []idKind{
	{"running job", func(c *idCell) idWork {
		id := c.post("wide").Header.Get("X-Tandem-Context")
		_, hasEnded := c.process()
		return idWork{id, hasEnded}
	}, `canceled job ID of alice@gate`},
	{"waiting job", func(c *idCell) idWork {
		resp := c.post("full")
		return idWork{resp.Header.Get("X-Tandem-Context"), func() bool {
			frames, _ := io.ReadAll(resp.Body)
			return strings.Contains(string(frames), `"outcome":"canceled"`)
		}}
	}, `canceled request ID of alice@gate`},
	{"context", func(c *idCell) idWork {
		c.post("wide")
		id, hasEnded := c.process()
		return idWork{id, hasEnded}
	}, `canceled job ID, run of wide@work for alice@gate`},
	{"run", func(c *idCell) idWork {
		id := c.post("wide", "Prefer: respond-async").Header.Get("X-Tandem-Run")
		_, hasEnded := c.process()
		return idWork{id, hasEnded}
	}, `run ID canceled by bob\S*: \S+`},
	{"queued run", func(c *idCell) idWork {
		id := c.post("full", "X-Tandem-Queue: true").Header.Get("X-Tandem-Run")
		return idWork{id, func() bool { return c.isCanceled(id) }}
	}, `run ID canceled by bob\S*: \S+`},
	{"batch of runs", func(c *idCell) idWork {
		batch := identity.New().String()
		queued := c.post("full", "X-Tandem-Queue: true", "X-Tandem-Batch: "+batch).Header.Get("X-Tandem-Run")
		c.post("wide", "Prefer: respond-async", "X-Tandem-Batch: "+batch)
		_, hasEnded := c.process()
		return idWork{batch, func() bool { return hasEnded() && c.isCanceled(queued) }}
	}, `canceled 2 runs of batch ID`},
	{"batch of a joined command", func(c *idCell) idWork { return c.each("--as", "alice/"+c.name) }, `canceled request ID of alice/\S+`},
	{"batch through a gateway", func(c *idCell) idWork {
		return c.each("--as", c.name, "--gateway", c.url, "--token-file", c.path("alice"))
	}, `canceled request ID of alice/\S+@gate`},
	{"actor", func(c *idCell) idWork {
		p, err := c.host.Spawn(soon(c.T), c.name)
		c.check(err)
		return idWork{p.ID().UUID.String(), func() bool { return errors.As(p.Wait(soon(c.T)), new(*cluster.Canceled)) }}
	}, `canceled cell\d+@host`},
}

// script writes the ids of its process and its context, and then sleeps.
func (c *idCell) script() string {
	return fmt.Sprintf("echo $$ $TANDEM_JOB_ID >%s; exec sleep 1000", c.path(c.name))
}

// post has alice send the script to a pool, and returns when the answer begins.
func (c *idCell) post(pool string, headers ...string) *http.Response {
	c.Helper()
	body := strings.NewReader(fmt.Sprintf(`{"args": [%q]}`, c.script()))
	r, err := http.NewRequestWithContext(c.Context(), http.MethodPost, c.url+"/v1/actors/"+pool+"/run", body)
	c.check(err)
	for _, h := range append(headers, "Accept: application/x-ndjson", "X-Tandem-Early-Id: true") {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := bearer(c.tokens["alice"]).RoundTrip(r)
	c.check(err)
	c.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(resp.Body)
		c.Fatalf("%s: %s", resp.Status, text)
	}
	return resp
}

// process waits until the script runs, and returns the id of its context.
func (c *idCell) process() (id string, hasEnded func() bool) {
	c.Helper()
	var pid int
	testkit.Eventually(c.T, "the start of the script", func() bool {
		text, _ := os.ReadFile(c.path(c.name))
		_, err := fmt.Sscanf(string(text), "%d %s\n", &pid, &id)
		return err == nil
	})
	return id, func() bool { return !alive(pid) }
}

// each starts node exec --each with two lines, one at a time. The second line must never begin.
func (c *idCell) each(flags ...string) idWork {
	c.Helper()
	second := c.path(c.name + ".second")
	c.write(c.name+".list", c.script()+"\ntouch "+second+"\n")
	args := append([]string{"exec", "wide", "--each", c.path(c.name + ".list"), "--jobs", "1", "--results", c.path(c.name + ".results")}, flags...)
	command := start(c.T, c.env, "node", args...)
	_, hasEnded := c.process()
	var id string
	testkit.Eventually(c.T, "the request of the batch", func() bool {
		var list gateway.Contexts
		c.get(c.url+"/v1/contexts?by=alice/"+c.name, &list)
		for _, work := range list.Contexts {
			if work.Endpoint == "" {
				id = work.Context
			}
		}
		return id != ""
	})
	return idWork{id, func() bool {
		if !hasEnded() || command.wait() == 0 {
			return false
		}
		_, err := os.Stat(second)
		return errors.Is(err, os.ErrNotExist)
	}}
}

// get decodes the answer that bob gets at url, and reports whether its status was 200.
func (c *idCell) get(url string, into any) bool {
	c.Helper()
	status, text := c.answer("bob", http.MethodGet, url, "")
	return status == http.StatusOK && json.Unmarshal([]byte(text), into) == nil
}

func (c *idCell) isCanceled(run string) bool {
	c.Helper()
	var state api.RunState
	return c.get(c.url+"/v1/runs/"+run, &state) && state.State == journal.RunCanceled
}

// command runs a command as bob, which must succeed.
func (c *idCell) command(args ...string) string {
	c.Helper()
	out, code := c.node(args...)
	if code != 0 {
		c.Fatalf("node %q exits with %d: %s", args, code, out)
	}
	return out
}

// succeeds sends a request of bob, whose status must be 200.
func (c *idCell) succeeds(method, url, body string, headers ...string) string {
	c.Helper()
	status, text := c.answer("bob", method, url, body, headers...)
	if status != http.StatusOK || strings.Contains(text, `"isError":true`) || strings.Contains(text, `"error":`) {
		c.Fatalf("%s %s: %d, %s", method, url, status, text)
	}
	return text
}

// explainAt returns the answer of a route as text.
func (c *idCell) explainAt(server, id string) string {
	c.Helper()
	var x journal.Explanation
	if !c.get(server+"/v1/explain/"+id, &x) {
		return "no explanation"
	}
	return strings.Join(x.Lines(), "\n")
}

// An idWay is a way in which bob cancels or explains an id. The reason of a cancel is the name of the cell.
type idWay struct {
	name string
	use  func(c *idCell, id string) (output string)
}

var cancelWays = []idWay{
	{"joined command", func(c *idCell, id string) string { return c.command("cancel", id, "--reason", c.name, "--as", "bob") }},
	{"command through a gateway", func(c *idCell, id string) string {
		return c.command("cancel", id, "--reason", c.name, "--as", "bob", "--gateway", c.url, "--token-file", c.path("bob"))
	}},
	{"route for contexts", func(c *idCell, id string) string {
		return c.succeeds(http.MethodDelete, c.url+"/v1/contexts/"+id+"?reason="+c.name, "")
	}},
	{"route for runs", func(c *idCell, id string) string {
		return c.succeeds(http.MethodDelete, c.url+"/v1/runs/"+id+"?reason="+c.name, "")
	}},
	{"route of the registrar", func(c *idCell, id string) string {
		return c.succeeds(http.MethodDelete, c.registrar.HTTP+"/v1/contexts/"+id+"?reason="+c.name, "")
	}},
	{"run_cancel", func(c *idCell, id string) string {
		call := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"run_cancel","arguments":{"id":%q,"reason":%q}}}`, id, c.name)
		return c.succeeds(http.MethodPost, c.mcp+"/mcp", call, "Content-Type: application/json", "Accept: application/json, text/event-stream")
	}},
}

// The route of the registrar is not here, because every cell uses it.
var explainWays = []idWay{
	{"joined command", func(c *idCell, id string) string { return c.command("explain", id, "--join", c.registrar.NATS) }},
	{"command through a gateway", func(c *idCell, id string) string {
		return c.command("explain", id, "--gateway", c.url, "--token-file", c.path("bob"))
	}},
	{"command at a registrar", func(c *idCell, id string) string {
		return c.command("explain", id, "--registrar", c.registrar.HTTP, "--token-file", c.path("bob"))
	}},
	{"route of a gateway", func(c *idCell, id string) string { return c.explainAt(c.url, id) }},
}

// Each kind of id is canceled in each way, whole and by its last digits. The cells of one kind and form also cover each
// way to explain.
func TestLongIDs_workInEveryWayToCancelAndExplain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := newRunCluster(t)
	o.write("pools.yaml", idPools)
	o.worker("work")
	agents := *o
	agents.write("tools.yaml", "tools: {wide: {description: Runs a script., detach: true}}")
	agents.openGate("agents")
	host, err := cluster.Start(soon(t), cluster.Config{Name: "host", LinkTimeout: linkTimeout(), Join: o.registrar.NATS, Keys: o.path("keys")})
	o.check(err)
	t.Cleanup(func() { _ = host.Close() })
	var cells atomic.Int32
	newCell := func(t *testing.T) *idCell {
		t.Helper()
		own := *o
		own.T = t
		return &idCell{&own, host, agents.url, fmt.Sprint("cell", cells.Add(1))}
	}
	holder := newCell(t)
	holder.post("full", "Prefer: respond-async")
	holder.process()
	t.Run("top", func(t *testing.T) {
		t.Parallel()
		newCell(t).seesOneID()
	})
	for _, kind := range idKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			for form, digits := range map[string]int{"whole": 36, "short": 8} {
				for i, way := range cancelWays {
					t.Run(form+", "+way.name, func(t *testing.T) {
						newCell(t).try(kind, digits, way, explainWays[min(i, len(explainWays)-1)])
					})
				}
			}
		})
	}
}

// try starts work of a kind, and cancels it by the last digits of its id.
func (c *idCell) try(kind idKind, digits int, cancel, explain idWay) {
	work := kind.start(c)
	id := work.id[len(work.id)-digits:]
	if cancel.name == cancelWays[0].name {
		c.awaitExplanation(id, `nothing is known to have ended it|\nqueued`)
	}
	out := cancel.use(c, id)
	if !work.hasEnded() {
		c.Fatalf("the work has not ended after the answer %s", out)
	}
	line := "^" + strings.Replace(kind.line, "ID", work.id[len(work.id)-8:], 1) + "\n$"
	if strings.Contains(cancel.name, "command") && !regexp.MustCompile(line).MatchString(out) {
		c.Errorf("the command prints %q, want %q", out, line)
	}
	verdict := `\ncanceled by bob\S*: ` + c.name + `\n`
	c.awaitExplanation(id, verdict)
	if got := explain.use(c, id); !regexp.MustCompile(verdict).MatchString(got) {
		c.Errorf("explain by the %s: %s", explain.name, got)
	}
}

// awaitExplanation waits until the registrar's explanation of id matches pattern. Events take a moment to get there.
func (c *idCell) awaitExplanation(id, pattern string) {
	c.Helper()
	testkit.Retry(c.T, func() error {
		<-time.After(journal.Interval) // An explanation is costly, and nodes send their events only this often.
		if got := c.explainAt(c.registrar.HTTP, id); !regexp.MustCompile(pattern).MatchString(got) {
			return fmt.Errorf("the registrar explains %s as %q, want %s", id, got, pattern)
		}
		return nil
	})
}

// seesOneID checks that node top and node explain name a job by the id that its client has got.
func (c *idCell) seesOneID() {
	id := c.post("wide").Header.Get("X-Tandem-Context")
	attempt, _ := c.process()
	top := c.command("top", "--token-file", c.path("bob"))
	if !strings.Contains(top, " "+id[len(id)-8:]+" ") || strings.Contains(top, attempt[len(attempt)-8:]) {
		c.Errorf("the job %s has the context %s, and node top prints\n%s", id, attempt, top)
	}
	c.awaitExplanation(id, "^job "+id+": run of wide@work")
}
