//go:build linux

package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const echoWorker = `import os, worker
def echo(job, arg: bytes): return arg
def pid(job, arg): return os.getpid()
worker.serve(echo, pid)
`

// A value of 60 MiB goes to a worker and back: first through the node of the pool, then also through another one.
func TestMemory_onlyTheWorkerHoldsALargeValue(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3 on this machine")
	}
	if testkit.HasRaceDetector() {
		t.Skip("the race detector multiplies memory")
	}
	// A pause of a loaded machine looks like a slow client, whose value a node does hold. It keeps that memory for a while,
	// so each try has new nodes.
	var err error
	for range 5 {
		if err = measureLargeValue(t); err == nil {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

// measureLargeValue returns an error if a process grows too much.
func measureLargeValue(t *testing.T) error {
	t.Helper()
	const size = 60 << 20
	dir := t.TempDir()
	helper, _, _ := run(t, nil, "node", "worker", "helper", "python")
	for name, text := range map[string]string{"worker.py": helper, "echo.py": echoWorker, "node.yaml": "pools: {py: {command: [python3, echo.py], dir: ., workers: 1}}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"TANDEM_CLUSTER=" + serve(t).NATS, patientLinks}
	data := strings.Repeat("0123456789", size/10)
	before, most := make(map[int]int), make(map[int]int) // By process.
	for _, args := range [][]string{{"--config", filepath.Join(dir, "node.yaml")}, nil} {
		node := start(t, env, "node", append([]string{"run", "--http", anyPort}, args...)...)
		url := node.prints(1, `"url":"(http://[^"]+)"`)[1]
		testkit.Eventually(t, "a ready gateway", func() bool { return isReady(url) })
		worker, err := strconv.Atoi(strings.TrimSpace(postTo(t, url+"/v1/actors/py/pid", "application/json", "null")))
		if err != nil {
			t.Fatal(err)
		}
		for pid, limit := range map[int]int{node.cmd.Process.Pid: size / 2, worker: size * 5 / 4} {
			if most[pid] == 0 {
				before[pid], most[pid] = peakOf(t, pid), limit
			}
		}
		if got := postTo(t, url+"/v1/actors/py/echo", "application/octet-stream", data); got != data {
			t.Fatalf("got %d bytes, %.200q; want the %d that were sent", len(got), got, size)
		}
		for pid, limit := range most {
			grown := peakOf(t, pid) - before[pid]
			t.Logf("the process %d has grown by %d MiB", pid, grown>>20)
			if grown > limit {
				return fmt.Errorf("the process %d has grown by %d MiB, want at most %d", pid, grown>>20, limit>>20)
			}
		}
	}
	return nil
}

// postTo returns the body of the answer to a request.
func postTo(t *testing.T, url, kind, body string) string {
	t.Helper()
	req, _ := http.NewRequestWithContext(soon(t), http.MethodPost, url, strings.NewReader(body))
	req.Header.Set("Content-Type", kind)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var got strings.Builder
	if _, err := io.Copy(&got, resp.Body); err != nil {
		t.Fatal(err)
	}
	return got.String()
}
