//go:build unix

package e2e_test

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The archive has the state directories of a registrar and a node of release 8bfb7bc, and the node's run logs. The node
// was killed during its last run. Never change it.
func TestPast_opensWhatAReleaseHasWritten(t *testing.T) {
	t.Parallel()
	c := &pastCluster{T: t, dir: t.TempDir()}
	archive, err := zip.OpenReader("testdata/state/8bfb7bc.zip")
	c.check(err)
	defer archive.Close()
	c.check(os.CopyFS(c.dir, archive))
	in := func(name string) string { return filepath.Join(c.dir, name) }
	c.check(os.WriteFile(in("pools.yaml"), []byte("pools: {sh: {command: [sh, -c], protocol: lines}}"), 0o600))
	r := serve(t, "--name", "r0", "--state-dir", in("registrar"))
	node := start(t, nil, "node", "run", "--name", "work", "--join", r.NATS, "--http", anyPort, "--config", in("pools.yaml"),
		"--state-dir", in("node"), "--run-log-dir", in("logs"))
	url := node.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(url) })

	var list journal.RunList
	testkit.Retry(t, func() error {
		list = journal.RunList{}
		if err := exchange(soon(t), "GET", url+"/v1/runs", "", &list); err != nil || list.Doubt != "" {
			return fmt.Errorf("%v, with the doubt %q", err, list.Doubt)
		}
		return nil
	})
	ids, states := make(map[string]string), ""
	for _, run := range list.Runs {
		ids[run.Label], states = run.ID.String(), states+run.Label+":"+run.State+" "
	}
	if want := "killed:lost canceled:canceled failed:error long:ok keyed:ok "; states != want {
		t.Fatalf("it lists %q, want %q", states, want)
	}
	ask := func(method, path, body string) string {
		req, err := http.NewRequestWithContext(soon(t), method, url+path, strings.NewReader(body))
		c.check(err)
		if method == "POST" {
			req.Header = http.Header{"Prefer": {"respond-async"}, "X-Tandem-Label": {"keyed"}, "Idempotency-Key": {"order-17"}, "Content-Type": {"application/x-www-form-urlencoded"}}
		}
		resp, err := http.DefaultClient.Do(req)
		c.check(err)
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body) // The output of a lost run may end with an error.
		return string(text)
	}
	// Only the logs have the start of a long output, and the output of a run that never ended.
	for label, want := range map[string]string{"long": `1\n2\n3\n`, "killed": "last words"} {
		if got := ask("GET", "/v1/runs/"+ids[label]+"/events?follow=false", ""); !strings.Contains(got, want) {
			t.Errorf("the output of the run %s begins with %.200q", label, got)
		}
	}
	if got := ask("POST", "/v1/exec/sh", `{"args":["echo paid"]}`); !strings.Contains(got, ids["keyed"]) {
		t.Errorf("a repeated start gets %s", got)
	}
	c.check(exchange(soon(t), "GET", r.HTTP+"/healthz", ""))
}

// Release 0.7.0 (fc6a13c2) has written the archive, on a host "a" without hardware ids. Never change it. Its keys belong
// to no other cluster. It has the state of a server and of the machine b, the run logs of b, the saved cluster of ann, and
// the progress of a batch. clustertest/queue_stored_test.go describes the work. The run "undelivered" has ended while the
// server was frozen, and then both processes were killed.
func TestPast_goesOnWithTheStateOfARelease(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	archive, err := zip.OpenReader("testdata/state/fc6a13c2.zip")
	succeed(t, err)
	defer archive.Close()
	succeed(t, os.CopyFS(dir, archive))
	succeed(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return os.Chmod(path, 0o700) }))
	admin := newLoneTandem(t, "").withHome()
	ann, machine := admin.withHome(), admin.withHome()
	ann.env = append(ann.env, "HOME="+in("laptop"))

	// The stored ports are the usual ones, which another program may have.
	server := admin.start(append([]string{"server", "--state-dir", in("server"), "--history-age=36500d"}, freePorts...)...)
	address := server.prints(1, `dashboard +https://(\S+)`)[1]
	ann.expect(0, `\nwork +\* +https://127.0.0.1:8400/gateway`, "clusters")
	ann.expect(0, `current cluster`, "login", address) // It takes the saved token and authority.
	ann.expect(0, `(?s)ann +observe,call,cancel,admin +valid.*bob +call,observe +revoked`, "token", "list")
	ann.await(`(?m)^a-server +up +server .*\nb +\S+ +own .* sh\nshop +absent,cordoned +own `, "machines")
	ann.await(`(?s)leap +ann +0 3 29 2 \*.*floats +shop +0 0 29 2 \*`, "schedule", "list")
	if owners, _ := os.ReadFile(in("server/keys/owners")); !strings.Contains(string(owners), "\nshop\n") {
		t.Errorf("the owners of machines are %q", owners)
	}

	machine.start("join", address, "--name=b", "--state-dir", in("node"), "--run-log-dir", in("logs"), "--pool=sh=sh -c").prints(1, `"joined the cluster"`)
	var undelivered journal.Run
	succeed(t, json.Unmarshal([]byte(ann.await(`\{.*"state":"ok".*`, "runs", "--label=undelivered", "-o", "jsonl")[0]), &undelivered))
	ann.await(`^begun\nended\n$`, "logs", undelivered.ID.String())
	succeed(t, os.WriteFile(in("list"), []byte("a\nb\n"), 0o600))
	ann.expect(0, `^\S+ exec sh -- 'echo b; test b = a'\n1 job would be skipped`,
		"exec", "sh", "--each", in("list"), "--results", in("progress"), "--dry-run", "--", "echo {}; test {} = a")

	const keyed = "0b0e7f52-6a3c-4d5e-8f10-2a4b6c8d0e1f"
	ann.expect(0, keyed, "exec", "--queue", "--label=keyed", "--id", keyed, "sh", "--", "echo paid")
	if _, _, code := ann.run("exec", "--queue", "--label=keyed", "--id", keyed, "sh", "--", "echo other"); code == 0 {
		t.Error("another request has got the run with that id")
	}
	ann.await(`^tick\n$`, "logs", ann.expect(0, ``, "schedule", "run", "leap"))
	admin.withHome().start("join", address, "--name=c", "--token-file", in("join-token"), "--pool=true=true").prints(1, `"joined the cluster"`)
}
