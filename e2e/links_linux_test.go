package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const linkPools = shellPool + `
tools:
  later: {description: Fails later., actor: sh, args: [exit 3], detach: true}
  now: {description: Fails., actor: sh, args: [exit 3]}
`

// A linkUser runs commands in one way, and knows the links that they must print.
type linkUser struct {
	*loneTandem
	way, dashboard string
}

// links runs a command. Its standard error must have exactly one link, whose path matches page, or none if page is empty. It
// returns the standard output and the link.
func (u linkUser) links(code int, page, command string, args ...string) (stdout, link string) {
	u.Helper()
	args = slices.Concat(strings.Fields(command), []string{u.way}, args)
	out, errOut, got := u.run(args...)
	all := regexp.MustCompile(`link: (\S+)\n`).FindAllStringSubmatch(errOut, -1)
	if len(all) > 0 {
		link = all[0][1]
	}
	isRight := page == "" && link == "" || len(all) == 1 && regexp.MustCompile("^"+regexp.QuoteMeta(u.dashboard)+page+"$").MatchString(link)
	if got != code || !isRight || strings.Contains(out, "link: ") {
		u.Fatalf("td %q exits %d and prints %q and %q, want %d and a link to %q", args, got, out, errOut, code, page)
	}
	return strings.TrimSpace(out), link
}

// started runs a command that prints only an id, and links to the page of that kind. It returns the id.
func (u linkUser) started(kind string, args ...string) string {
	u.Helper()
	id, link := u.links(0, "/"+kind+"/"+wholeID, "exec", args...)
	if link != u.dashboard+"/"+kind+"/"+id {
		u.Fatalf("td exec %q prints %q and links to %s", args, id, link)
	}
	return id
}

const wholeID = `[-0-9a-f]{36}`

func TestLongLinks_arePrintedByCommands(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l := newLoneTandem(t, shellPool)
	local, ways := l.startLocal()
	dashboard := local.prints(1, `export REGISTRAR_ADDR=(\S+)`)[1]
	list := filepath.Join(l.dir, "list")
	succeed(t, os.WriteFile(list, []byte("0\n3\n3\n"), 0o600))
	for _, way := range ways {
		u := linkUser{l, way, dashboard}
		testkit.Eventually(t, "the address of the dashboard", u.knowsDashboard)
		good, bad := u.started("runs", "-d", "sh", "--", "true"), u.started("runs", "--queue", "sh", "--", "exit 3")
		u.links(0, "", "wait", good)
		u.links(3, "/runs/"+bad, "wait", good, bad[28:], bad)
		u.links(0, "/runs/"+bad, "explain", bad[28:])
		linkUser{l, "--registrar=" + dashboard, dashboard}.links(0, "/runs/"+bad, "explain", bad)
		u.hasMember("/runs/"+bad, "explain", bad)

		// Scripts get only the standard error of a program, unless the command adds an error.
		u.links(3, "", "attach", bad)
		u.links(3, "", "exec", "sh", "--", "exit 3")
		u.links(3, "", "exec", "--unattended=1m", "sh", "--", "exit 3")
		u.links(3, "", "exec", "nobody")
		u.links(137, "/runs/"+wholeID, "exec", "--unattended=1m", "sh", "--", "kill -9 $$")
		_, link := u.links(137, "/explain/"+wholeID, "exec", "sh", "--", "kill -9 $$")
		l.await(`sh`, "explain", way, filepath.Base(link))
		canceled := u.started("runs", "-d", "sh", "--", "sleep 600")
		u.links(0, "", "cancel", canceled)
		u.links(1, "/runs/"+canceled, "attach", canceled[28:])

		u.links(2, "/explain/"+wholeID, "exec", "--each", list, "--results", t.TempDir(), "sh", "--", "exit $0")
		batch := u.started("batches", "-d", "--each", list, "--results", t.TempDir(), "sh", "--", "exit $0")
		u.links(3, "/batches/"+batch, "wait", batch)
		u.links(0, "/batches/"+batch, "batch retry", batch)
		batch = u.started("batches", "-d", "--each", list, "--results", t.TempDir(), "sh", "--", "sleep 600")
		for _, command := range []string{"batch", "batch pause", "batch resume"} {
			u.links(0, "/batches/"+batch, command, batch)
		}
		u.links(0, "", "cancel", batch)
		u.hasMember("/batches/"+batch, "batch", batch)
		u.links(0, "", "batch", batch, "-o", "name")

		u.onTerminal("/runs/"+bad, "attach", bad)
		u.onTerminal("/explain/"+wholeID, "exec", "sh", "--", "exit 3")
		u.onTerminal("/runs/"+wholeID, "exec", "--unattended=1m", "sh", "--", "kill -9 $$")
	}
}

// knowsDashboard reports whether a command gets a link. The first question of a gateway may have been too slow.
func (u linkUser) knowsDashboard() bool {
	_, errOut, _ := u.run("exec", u.way, "-d", "sh", "--", "true")
	return strings.Contains(errOut, "link: ")
}

// hasMember checks that a command has its link only in its JSON, if it prints that.
func (u linkUser) hasMember(page, command, id string) {
	u.Helper()
	var got struct{ Link string }
	if out, _ := u.links(0, "", command, id, "-o", "json"); json.Unmarshal([]byte(out), &got) != nil || got.Link != u.dashboard+page {
		u.Errorf("td %s -o json prints %s, want a link to %s", command, out, page)
	}
}

// onTerminal checks that a command prints one link if its standard error is a terminal.
func (u linkUser) onTerminal(page, command string, args ...string) {
	u.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		u.Logf("not checked, because this machine has no terminals: %v", err)
		return
	}
	defer master.Close()
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	succeed(u.T, err)
	succeed(u.T, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0)
	succeed(u.T, err)
	cmd := exec.CommandContext(soon(u.T), filepath.Join(u.dir, "td"), slices.Concat([]string{command, u.way}, args)...)
	cmd.Env, cmd.Stderr = slices.Concat(os.Environ(), u.env, []string{"TERM=xterm"}), terminal
	_ = cmd.Run() // The work fails.
	succeed(u.T, terminal.Close())
	shown, _ := io.ReadAll(master) // A closed terminal is an error.
	if strings.Count(string(shown), "link: ") != 1 || !regexp.MustCompile("link: "+regexp.QuoteMeta(u.dashboard)+page+`\r`).Match(shown) {
		u.Errorf("td %s %q shows %q, want one link to %s", command, args, shown, page)
	}
}

// answerOf sends a request with headers like "Name: value", and returns the status and the body of the answer.
func answerOf(t *testing.T, method, url, body string, headers ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(soon(t), method, url, strings.NewReader(body))
	succeed(t, err)
	r.Header.Set("Content-Type", "application/json")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(r)
	succeed(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	succeed(t, err)
	return resp.StatusCode, string(text)
}

func TestLinks_beginWithTheURLOfTheOperator(t *testing.T) {
	t.Parallel()
	const dashboard = "https://example.com/tandem"
	settings := filepath.Join(t.TempDir(), "node.yaml")
	succeed(t, os.WriteFile(settings, []byte(linkPools), 0o600))
	r := serve(t, "--dashboard-url", dashboard+"/")
	node := start(t, nil, "node", "run", "--join", r.NATS, "--http", anyPort, "--config", settings)
	gateway := node.prints(1, `"url":"(http://[^"]+)"`)[1]
	node.prints(1, `"actor registered".*"sh`)
	// expect repeats a request until its answer matches pattern, in which ~ stands for the dashboard.
	expect := func(pattern, method, path, body string, headers ...string) (groups []string) {
		t.Helper()
		re := regexp.MustCompile(strings.ReplaceAll(pattern, "~", regexp.QuoteMeta(dashboard)))
		testkit.Retry(t, func() error {
			_, text := answerOf(t, method, gateway+path, body, headers...)
			if groups = re.FindStringSubmatch(text); groups == nil {
				return fmt.Errorf("%s %s: got %s, want %s", method, path, text, re)
			}
			return nil
		})
		return groups
	}
	const batch, fails = "7c0f3a52-6d1e-4b8a-9f47-2e5d8c1b0a93", `{"args": ["exit 3"]}`
	run := expect(`"link":"~/runs/(`+wholeID+`)"`, "POST", "/v1/exec/sh", fails, "X-Tandem-Queue: true", "X-Tandem-Batch: "+batch)[1]
	expect(`"id":"`+run+`".*"state":"error".*"link":"~/runs/`+run+`"`, "GET", "/v1/runs/"+run+"?wait=30s", "")
	expect(`"problem":\{[^}]*"link":"~/runs/`+run+`"`, "GET", "/v1/runs/"+run+"/events", "")
	expect(`"link":"~/runs/`+run+`"`, "DELETE", "/v1/runs/"+run, "")
	expect(`"link":"~/batches/`+batch+`"`, "GET", "/v1/batches/"+batch, "")
	expect(`"code":"failed".*"link":"~/explain/`+wholeID+`"`, "POST", "/v1/actors/sh/run", fails)
	expect(`"status":3\}.*"link":"~/explain/`+wholeID+`"`, "POST", "/v1/exec/sh", fails)
	if _, text := answerOf(t, "POST", gateway+"/v1/actors/nobody/run", ""); strings.Contains(text, `"link"`) {
		t.Errorf("work that has not begun has a link: %s", text)
	}
	for call, want := range map[string]string{
		`"run_status", "arguments": {"id": "` + run + `"}`: `Link for the user: ~/runs/` + run,
		`"later"`: `Link for the user: ~/runs/` + wholeID,
		`"now"`:   `"link":"~/explain/` + wholeID,
	} {
		expect(want, "POST", "/mcp", `{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": `+call+`}}`, "Accept: application/json, text/event-stream")
	}
}

func TestLinks_refuseAURLThatCannotWork(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"registrar", "start"}, {"server", "--state-dir", t.TempDir()}} {
		_, errOut, code := run(t, []string{"TANDEM_DASHBOARD_URL=https://ann:secret@example.com"}, "tandem", command...)
		if code != 2 || !strings.Contains(errOut, "$TANDEM_DASHBOARD_URL: every link would show") || strings.Contains(errOut, "secret") {
			t.Errorf("%q exits with %d: %s", command, code, errOut)
		}
	}
}

func TestLocal_allowsActionsUnlessTheyAreTurnedOff(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{"--nodes=1": "canceled", "--dashboard-actions=false": "running"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			l := newLoneTandem(t, shellPool)
			local := l.start("local", "--nodes=1", flag, "--config", filepath.Join(l.dir, "node.yaml"))
			l.env = []string{local.prints(1, `export (TANDEM_CLUSTER=\S+)`)[1]}
			local.prints(1, `actor registered  sh`)
			id := l.expect(0, "", "exec", "-d", "sh", "--", "sleep 600")
			l.await(`running`, "runs")
			status, text := answerOf(t, "POST", local.prints(1, `export REGISTRAR_ADDR=(\S+)`)[1]+"/dashboard/cancel/"+id, `{"reason": "enough"}`)
			if (status < 300) != (want == "canceled") {
				t.Errorf("the dashboard answers a cancel with %d: %s", status, text)
			}
			l.await(want, "runs")
		})
	}
}

// Earlier releases printed nothing but the id.
func TestLinks_stayOutOfThePipeOfAnID(t *testing.T) {
	t.Parallel()
	o := newRunCluster(t)
	o.worker("worker")
	cmd := exec.CommandContext(soon(t), filepath.Join(bin, "node"), "exec", "-d", "sh", "--", "true")
	cmd.Env = append(os.Environ(), o.env...)
	if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile("^"+wholeID+"\n$").Match(out) {
		t.Errorf("exec -d 2>&1 prints %q, %v", out, err)
	}
}
