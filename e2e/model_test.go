//go:build unix

package e2e_test

import (
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The example in examples/batching spreads requests over its workers, batches them, and keeps a worker after a cancel.
func TestModel_batchesStreamsAndSurvivesCancels(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	t.Parallel()
	const path = "/v1/actors/model/generate"
	args := []string{"local", "--nodes", "1", "--config", "../examples/batching/node.yaml"}
	l := &local{program: start(t, []string{"LOAD_SECONDS=0"}, "node", args...)}
	l.gateway = l.prints(1, `^  gateway +in node-1 +(http://\S+)$`)[1]
	l.prints(1, `actor registered  model$`)
	type step struct {
		Token, GPU string
		Batch      int
	}
	next := func(stream *json.Decoder) step {
		t.Helper()
		for {
			var line struct {
				Type  string
				Value step
			}
			if err := stream.Decode(&line); err != nil || line.Type == "end" {
				t.Fatalf("the stream has ended: %v", err)
			}
			if line.Type == "value" {
				return line.Value
			}
		}
	}
	open := func() (*http.Response, *json.Decoder) {
		resp := l.post(path, `{"prompt": "to be or not", "max_tokens": 100000}`)
		return resp, json.NewDecoder(resp.Body)
	}

	// Requests spread over all GPUs. A worker that is still starting gets none, so there may be more than four.
	streams := map[string]*json.Decoder{}
	testkit.Eventually(t, "a stream on each GPU", func() bool {
		resp, stream := open()
		if gpu := next(stream).GPU; streams[gpu] == nil {
			streams[gpu] = stream
		} else {
			_ = resp.Body.Close()
		}
		return len(streams) == 4
	})

	// A fifth request shares a batch. After its cancel, the other request goes on alone in the same worker.
	resp, fifth := open()
	neighbor := streams[next(fifth).GPU]
	for next(fifth).Batch < 2 {
	}
	for next(neighbor).Batch < 2 {
	}
	_ = resp.Body.Close()
	for next(neighbor).Batch > 1 {
	}

	body, err := io.ReadAll(l.post(path, `{"prompt": "to be or not", "max_tokens": 1}`).Body)
	if text := string(body); err != nil || !strings.Contains(text, `"token":"or"`) || !strings.Contains(text, `"outcome":"ok"`) {
		t.Errorf("a short request gets %s, %v", body, err)
	}
	body, err = io.ReadAll(l.post(path, `{}`).Body)
	if text := string(body); err != nil || !strings.Contains(text, `"status":422`) || !strings.Contains(text, "send an argument like") {
		t.Errorf("a request without a prompt gets %s, %v", body, err)
	}
}
