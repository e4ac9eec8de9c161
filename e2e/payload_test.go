//go:build unix

package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/external"
)

// A narrowCluster runs on a NATS server with the max_payload that deploy/nats.conf asks for.
type narrowCluster struct {
	t         *testing.T
	dir, http string
	env       []string
	processes []*program
}

// startNarrow starts a registrar, and a node with the pool sh and so many further pools. No pool serves the name mail.
func startNarrow(t *testing.T, pools int) *narrowCluster {
	t.Helper()
	c := &narrowCluster{t: t, dir: t.TempDir()}
	url := external.Start(t, "max_payload: 64KB", nil).ClientURL()
	c.env = []string{"HOME=" + c.dir, "TANDEM_CLUSTER=" + url, "TANDEM_AS=ann", patientLinks}
	registrar := start(t, c.env, "tandem", "registrar", "start", "--nats", url, "--state-dir", filepath.Join(c.dir, "state"),
		"--http", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--queue-for", "mail")
	c.http = "http://" + registrar.prints(1, `http\W+(127\.0\.0\.1:\d+)`)[1]
	settings := "pools:\n  sh: {command: [sh, -c], protocol: lines, workers: 2}\n"
	for i := range pools {
		settings += fmt.Sprintf("  p%0200d: {command: [sh, -c], protocol: lines, workers: 1}\n", i)
	}
	c.processes = []*program{registrar, start(t, c.env, "tandem", "start", "--config", c.write("node.yaml", settings))}
	askUntil(t, "the queue knows the pool", func() bool {
		_, _, code := run(t, c.env, "tandem", "exec", "sh", "--queue", "--", "true")
		return code == 0
	})
	return c
}

func (c *narrowCluster) write(name, text string) (path string) {
	path = filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// expect runs a command, and returns its standard output. Both outputs together must match pattern.
func (c *narrowCluster) expect(pattern string, args ...string) string {
	c.t.Helper()
	out, errOut, code := run(c.t, c.env, "tandem", args...)
	if !regexp.MustCompile(pattern).MatchString(out + errOut) {
		c.t.Errorf("%.200q exits with %d, and prints nothing like %q:\n%.1000s\n%.1000s", args, code, pattern, out, errOut)
	}
	return out
}

// succeed runs a command that must exit with 0, and returns its standard output.
func (c *narrowCluster) succeed(args ...string) string {
	c.t.Helper()
	out, errOut, code := run(c.t, c.env, "tandem", args...)
	if code != 0 {
		c.t.Fatalf("%.200q exits with %d:\n%.1000s\n%.1000s", args, code, out, errOut)
	}
	return out
}

// expectLines runs a command that must print n lines.
func (c *narrowCluster) expectLines(n int, args ...string) {
	c.t.Helper()
	if got := strings.Count(c.succeed(args...), "\n"); got != n {
		c.t.Errorf("%.200q prints %d lines, want %d", args, got, n)
	}
}

// retriesFailures lets n runs expire, and retries them.
func (c *narrowCluster) retriesFailures(n int) {
	c.t.Helper()
	list := c.write("list", strings.Repeat("letter\n", n))
	c.succeed("exec", "mail", "--each", list, "-d", "--label", "letters", "--expires", "1s")
	c.expect(fmt.Sprintf(`%d runs: %[1]d `, n), "wait", "letters")
	c.expect(fmt.Sprintf(`queued %d runs again`, n), "failures", "retry", "--pool", "mail")
}

// keepsLargeRecords checks that the history has arguments and output which together exceed a message.
func (c *narrowCluster) keepsLargeRecords() {
	c.t.Helper()
	script := "printf %030000d 7; exit 1 # " + strings.Repeat("x", 50_000)
	id := strings.TrimSpace(c.succeed("exec", "sh", "--queue", "-d", "--label", "large", "--", script))
	c.expect(`status 1|error`, "wait", id)
	askUntil(c.t, "the history has the output", func() bool {
		return strings.Contains(c.get("/v1/runs/"+id+"/output"), strings.Repeat("0", 29_999)+"7")
	})
	c.expect(`queued 1 run again`, "failures", "retry", "--pool", "sh") // That takes the arguments from the history.
}

func (c *narrowCluster) get(path string) string {
	c.t.Helper()
	request, _ := http.NewRequestWithContext(soon(c.t), http.MethodGet, c.http+path, nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: status %d, %v: %.500s", path, response.StatusCode, err, body)
	}
	return string(body)
}

func (c *narrowCluster) hasDroppedNothing() {
	c.t.Helper()
	for _, p := range c.processes {
		if strings.Contains(strings.Join(p.printed(), "\n"), "message too large") {
			c.t.Errorf("%v has dropped a message", p.cmd.Args)
		}
	}
}

func TestLeastPayload_carriesFailuresAndRecords(t *testing.T) {
	t.Parallel()
	c := startNarrow(t, 0)
	c.retriesFailures(600)
	c.keepsLargeRecords()
	c.hasDroppedNothing()
}

func TestLongLeastPayload_carriesMuchData(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const (
		runs      = 3000
		pools     = 1000
		schedules = 100
		owners    = 200
	)
	c := startNarrow(t, pools)
	askUntil(t, "all pools are listed", func() bool {
		return strings.Count(c.succeed("actors", "-o", "name", "--limit", "0", "--registrar", c.http), "p00") == pools
	})
	c.retriesFailures(runs)
	c.keepsLargeRecords()
	c.expectLines(runs, "runs", "--label", "letters", "--limit", fmt.Sprint(runs), "-o", "name")

	long := strings.Repeat("x", 200)
	c.succeed("exec", "mail", "--each", c.write("parcels", strings.Repeat("parcel\n", runs)), "-d", "--label", long)
	c.expect(`mail`, "ps")
	c.expect(`mail`, "explain", long)
	c.expect(fmt.Sprint(runs), "cancel", "--label", long, "--reason", strings.Repeat("y", 1000))
	c.expect(fmt.Sprintf(`%d runs: %[1]d canceled`, runs), "wait", long)
	c.expect(`yyy`, "explain", long)

	for i := range schedules {
		c.succeed("schedule", "add", fmt.Sprint("s", i), "sh", "--cron", "@yearly", "--", "true # "+strings.Repeat("z", 3500))
	}
	c.expectLines(schedules, "schedule", "list", "-o", "name")
	for i := range owners { // Each has a queue of its own, and a group of failures.
		owner := fmt.Sprint(long, i)
		c.succeed("exec", "mail", "--queue", "-d", "--as", owner)
		c.succeed("exec", "sh", "--queue", "-d", "--as", owner, "--", fmt.Sprintf("printf %%0900d %d >&2; exit %d", i, 1+i%200))
	}
	c.expect(`"mail"`, "queue", "-o", "json")
	c.expect(`"sh"`, "failures", "-o", "json")
	for _, path := range []string{"/v1/actors", "/v1/runs?limit=1000", "/v1/queues", "/v1/pools", "/v1/contexts", "/metrics"} {
		c.get(path)
	}
	c.succeed("exec", "mail", "--queue", "-d") // The retried letters may all have expired.
	c.expect(`cancel`, "cancel", "--by", "ann")
	backup := filepath.Join(c.dir, "backup")
	c.succeed("backup", backup, "--registrar", c.http)
	if _, err := os.Stat(backup); err != nil {
		t.Error(err)
	}
	c.hasDroppedNothing()
}
