//go:build linux

package e2e_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// podMemory is what the chart gives a node.
const podMemory = 256 << 20

// limitedGroup makes a control group with podMemory and no swap, and returns the file by which a process enters it.
func limitedGroup(t *testing.T) (procs string) {
	t.Helper()
	own, _ := os.ReadFile("/proc/self/cgroup")
	parent, limits := "/sys/fs/cgroup", map[string]int{"memory.max": podMemory, "memory.swap.max": 0}
	if _, rest, isV1 := strings.Cut(string(own), ":memory:"); isV1 {
		path, _, _ := strings.Cut(rest, "\n")
		parent, limits = "/sys/fs/cgroup/memory"+path, map[string]int{"memory.limit_in_bytes": podMemory, "memory.swappiness": 0}
	}
	dir := filepath.Join(parent, fmt.Sprint("tandem-e2e-", os.Getpid()))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("no control group can be made here: %v", err)
	}
	t.Cleanup(func() { testkit.Eventually(t, "an empty control group", func() bool { return os.Remove(dir) == nil }) })
	for file, limit := range limits {
		if err := os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, limit), 0); err != nil && limit > 0 {
			t.Skipf("control groups cannot limit memory here: %v", err)
		}
	}
	return filepath.Join(dir, "cgroup.procs")
}

// filled returns at most size bytes: head, then unit as often as it fits, then tail.
func filled(size int, head, unit, tail string) []byte {
	return []byte(head + strings.Repeat(unit, (size-len(head)-len(tail))/len(unit)) + tail)
}

// cborText returns a text of size bytes in CBOR that consists of c.
func cborText(size int, c byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0x7a}, uint32(size-5)), bytes.Repeat([]byte{c}, size-5)...)
}

const mcpCall = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"cat","arguments":{`

// A largeRequest is a request of the largest size that a gateway with podMemory accepts.
type largeRequest struct {
	name, method, path, kind, header string
	size                             int
	body                             func(size int) []byte
}

func text(unit string) func(int) []byte {
	return func(size int) []byte { return filled(size, `"`, unit, `"`) }
}

var largeRequests = []largeRequest{
	{name: "text", size: 16 << 20, body: text("x")},
	{name: "text that is escaped", size: 16 << 20, body: text("<\x7f")},
	{name: "text as a stream", header: "Accept: text/event-stream", size: 16 << 20, body: text("<")},
	{name: "text with a key", header: "Idempotency-Key: ", size: 16 << 20, body: text("x")},
	{name: "numbers", size: 16 << 20, body: func(size int) []byte { return filled(size, "[", "0,", "0]") }},
	{name: "run", header: "X-Tandem-Unattended: 1s", size: 10 << 20, body: text("x")},
	{name: "bytes", kind: "application/octet-stream", size: 32 << 20, body: text("x")},
	{name: "bytes for a worker", path: "/v1/actors/py/same", kind: "application/octet-stream", size: 32 << 20, body: text("x")},
	{name: "CBOR", kind: "application/cbor", size: 16<<20 - 8, body: func(size int) []byte { return cborText(size, 'x') }},
	{name: "CBOR that is escaped", path: "/v1/actors/py/same", kind: "application/cbor", size: 4 << 20, body: func(size int) []byte { return cborText(size, 1) }},
	{name: "text for a worker", path: "/v1/actors/py/same", size: 15 << 20, body: text("x")},
	{name: "input of a program", path: "/v1/actors/cat/run", size: 15 << 20, body: func(size int) []byte { return filled(size, `{"stdin":"`, "x", `"}`) }},
	{name: "arguments of a program", path: "/v1/actors/cat/run", size: 15 << 20, body: func(size int) []byte { return filled(size, `{"args":[`, `"",`, `""]}`) }},
	{name: "lines", path: "/v1/runs/RUN/messages", kind: "application/x-ndjson", header: "X-Request-Timeout: 200ms", size: 16 << 20, body: func(size int) []byte { return filled(size, "", "[1,2,3]\n", "") }},
	{name: "MCP", path: "/mcp", size: 8<<20 - 64, body: func(size int) []byte { return filled(size, mcpCall+`"stdin":"`, "x", `"}}}`) }},
	{name: "MCP with many values", path: "/mcp", size: 400 << 10, body: func(size int) []byte { return filled(size, mcpCall+`"args":[`, `{},`, `{}]}}}`) }},
}

// A node with the chart's memory gets 40 of the largest bodies at once, and 40 that are small enough to run side by side.
func TestLongMemory_largestBodiesFitIntoAPod(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	procs := limitedGroup(t)
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("no python3 on this machine")
	}
	dir := t.TempDir()
	const pools = `pools:
  cat: {command: [wc, -c], protocol: lines, workers: 2}
  py: {command: [python3, same.py], dir: ., workers: 1}
  nap: {command: [sleep, 1h], protocol: lines, workers: 1}
tools: {cat: {description: Counts.}}`
	helper, _, _ := run(t, nil, "node", "worker", "helper", "python")
	for name, text := range map[string]string{"node.yaml": pools, "worker.py": helper, "same.py": "import worker\ndef same(job, arg): return arg\nworker.serve(same)\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	node := launch(t, []string{"TANDEM_CLUSTER=" + serve(t).NATS},
		exec.Command("sh", "-c", `echo $$ >"$0" && exec "$@"`, procs, filepath.Join(bin, "node"), "run", "--http", anyPort, "--actor", "echo", "--config", filepath.Join(dir, "node.yaml")))
	url := node.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(url) })
	_, id := largeRequest{path: "/v1/actors/nap/run", header: "Prefer: respond-async"}.send(t, url, []byte("{}"), 0)
	for _, r := range largeRequests {
		r.path = strings.Replace(cmp.Or(r.path, "/v1/actors/echo/echo"), "RUN", id, 1)
		for _, size := range []int{r.size, r.size / 16} {
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.cmd.Process.Pid), []byte("5"), 0) // It resets the peak, which is only logged.
			body, statuses := r.body(size), make(map[int]int)
			var mu sync.Mutex
			var wg sync.WaitGroup
			for i := range 40 {
				wg.Go(func() {
					status, _ := r.send(t, url, body, size+i)
					mu.Lock()
					defer mu.Unlock()
					statuses[status]++
				})
			}
			wg.Wait()
			if !isReady(url) {
				t.Fatalf("%s, %d bytes: the node has died", r.name, size)
			}
			t.Logf("%s, %d bytes: statuses %v, peak %d MiB", r.name, size, statuses, node.peak()>>20)
			if statuses[0] > 0 || statuses[http.StatusTooManyRequests] == 40 {
				t.Errorf("%s, %d bytes: statuses %v", r.name, size, statuses)
			}
		}
	}

	_, id = largeRequest{path: "/v1/actors/py/same", header: "X-Tandem-Unattended: 1s"}.send(t, url, text("x")(8<<20), 0)
	var wg sync.WaitGroup
	for range 40 {
		wg.Go(func() {
			if status, _ := (largeRequest{method: http.MethodGet, path: "/v1/runs/" + id}).send(t, url, nil, 0); status != http.StatusOK && status != http.StatusTooManyRequests {
				t.Errorf("the large result of a run: status %d", status)
			}
		})
	}
	wg.Wait()
}

// send returns the status of the answer, or 0 if there is none, and the id of a run that has started.
func (r largeRequest) send(t *testing.T, url string, body []byte, key int) (status int, run string) {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout) // Near its limit, a node mostly collects garbage.
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, cmp.Or(r.method, http.MethodPost), url+r.path, bytes.NewReader(body))
	req.Header.Set("Content-Type", cmp.Or(r.kind, "application/json"))
	req.Header.Set("Expect", "100-continue") // As curl does. Otherwise a refusal may be lost in a reset.
	if r.path == "/mcp" {
		req.Header.Set("Accept", "application/json, text/event-stream")
	}
	if name, value, ok := strings.Cut(r.header, ": "); ok {
		req.Header.Set(name, cmp.Or(value, fmt.Sprint(key)))
	}
	transport := &http.Transport{ExpectContinueTimeout: testTimeout, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err == nil {
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
	}
	if err != nil {
		t.Log(err)
		return 0, ""
	}
	return resp.StatusCode, resp.Header.Get("X-Tandem-Run")
}
