package main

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
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/terminal"
)

// asProgram is the variable that makes this binary the program itself.
const asProgram = "SCANS_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}
	m.Run()
}

// A replica is a process of the program.
type replica struct {
	*exec.Cmd
	addr string
	log  testkit.Log
}

// startReplica starts a copy with a directory, and waits for it.
func startReplica(t *testing.T, env ...string) *replica {
	t.Helper()
	home := t.TempDir()
	env = append(env, "HOME="+home, "TANDEM_STATE_DIR="+filepath.Join(home, "state"), "TANDEM_LISTEN="+testkit.FreeAddr(t))
	r := launchReplica(t, nil, env)
	r.awaitReady(t)
	return r
}

// launchReplica starts a copy, as the arguments of the command sandbox unless that is empty.
func launchReplica(t *testing.T, sandbox, env []string) *replica {
	t.Helper()
	r := &replica{addr: testkit.FreeAddr(t)}
	args := slices.Concat(sandbox, []string{os.Args[0], "-http", r.addr})
	r.Cmd = exec.CommandContext(t.Context(), args[0], args[1:]...)
	r.Env = append([]string{asProgram + "=1"}, env...)
	r.Stdout, r.Stderr = terminal.Into(t, &r.log), &r.log // Only a terminal gets the first tokens.
	check(t, r.Start())
	t.Cleanup(func() {
		_ = r.Wait() // It was killed.
		if t.Failed() {
			t.Logf("%s printed:\n%s", r.addr, &r.log)
		}
	})
	return r
}

func (r *replica) awaitReady(t *testing.T) {
	t.Helper()
	testkit.Retry(t, func() error { return r.ask(http.MethodPost, "/preview", "", new(int)) })
}

func (r *replica) ask(method, path, body string, result any) error {
	req, err := http.NewRequest(method, "http://"+r.addr+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Timeout: 2 * testkit.Timeout}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body) // The status is the error.
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return json.NewDecoder(resp.Body).Decode(result)
}

// await returns the runs of an upload as soon as n of them match. No request may fail meanwhile.
func (r *replica) await(t *testing.T, id string, n int, matches func(cluster.RunInfo) bool) []cluster.RunInfo {
	t.Helper()
	for end := time.Now().Add(2 * testkit.Timeout); ; <-time.After(200 * time.Millisecond) {
		var runs []cluster.RunInfo
		check(t, r.ask(http.MethodGet, "/scans/"+id, "", &runs))
		if len(runs)-len(slices.DeleteFunc(slices.Clone(runs), matches)) >= n {
			return runs
		}
		if time.Now().After(end) {
			t.Fatalf("fewer than %d runs match: %+v", n, runs)
		}
	}
}

// The first copy takes an upload, and is killed while it reads two pages. Stop is pressed at another one.
func TestLongScans_outlastOneOfThreeCopies(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, retries := range map[string]int{"stop at once": 0, "stop after the lost pages are read": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := startReplica(t)
			var join []string
			testkit.Eventually(t, "the first tokens", func() bool {
				join = regexp.MustCompile(`TANDEM_JOIN(_TOKEN)?=\S+\s`).FindAllString(first.log.String(), 2)
				return len(join) == 2
			})
			join = strings.Fields(strings.Join(join, ""))
			second, third := startReplica(t, join...), startReplica(t, join...)

			const pages = 50
			var id string
			check(t, first.ask(http.MethodPost, "/scans", strings.Repeat(strings.Repeat("word ", 80)+"\n", pages), &id))
			second.await(t, id, 1, func(r cluster.RunInfo) bool { return r.ID == id && r.State == "ok" })
			second.await(t, id, 6, func(r cluster.RunInfo) bool { // None is about to end, so none can end unreported.
				return r.State == "running" && r.Progress.Done > 0 && r.Progress.Done < 40
			})
			check(t, first.Process.Kill())
			killed := time.Now()
			second.await(t, id, retries, func(r cluster.RunInfo) bool { return r.State == "ok" && r.Attempt > 1 })

			var runs []cluster.RunInfo
			pressed := time.Now()
			check(t, third.ask(http.MethodPost, "/scans/"+id+"/stop?user=omar", "", &runs))
			t.Logf("Stop was pressed %v after the kill, and took %v", pressed.Sub(killed), time.Since(pressed))
			if len(runs) != 1+pages {
				t.Fatalf("got %d runs for an upload of %d pages: %+v", len(runs), pages, runs)
			}
			checkPages(t, runs[1:], first.log.String(), second.log.String()+third.log.String())

			check(t, second.ask(http.MethodPost, "/scans", "smudge", &id))
			third.await(t, id, 2, func(r cluster.RunInfo) bool { return r.State == "ok" })
		})
	}
}

// checkPages holds the runs of pages against what the killed copy and the other two have printed.
func checkPages(t *testing.T, pages []cluster.RunInfo, killed, others string) {
	t.Helper()
	states := make(map[string]int)
	for _, p := range pages {
		states[p.State]++
		finished := strings.Count(killed+others, "finished "+p.ID)
		isRead := p.State == "ok" && finished == 1
		namesStop := p.Canceller.Name == "go/omar" && strings.Contains(p.Reason, "pressed Stop")
		// Nobody has seen a page end on the killed copy, so it is lost. It must name the Stop like any other.
		isLost := p.State == "lost" && strings.Contains(killed, p.ID+" attempt 1") && !strings.Contains(others, "reading "+p.ID)
		isStopped := namesStop && (p.State == "canceled" || isLost)
		if isRight := isRead || isStopped; !isRight || finished > 1 {
			t.Errorf("a page was finished %d times, and is %+v", finished, p)
		}
		if strings.Count(killed, "reading "+p.ID) > 1 || strings.Count(others, "reading "+p.ID) > 1 {
			t.Errorf("a page was begun again although its copy lived: %+v", p)
		}
	}
	t.Log("pages:", states)
	if states["canceled"] == 0 {
		t.Error("Stop has canceled no page")
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
