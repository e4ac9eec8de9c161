//go:build unix

package e2e_test

import (
	"archive/zip"
	"fmt"
	"io"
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
