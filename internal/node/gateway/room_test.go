package gateway

import (
	"context"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/budget"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// While slow clients hold the memory for large outputs, a stream waits and a request for one answer is refused.
func TestRuns_largeOutputsWaitForMemory(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{MaxMemory: 16 << 20})
	others := budget.NewOutput(&w.gateway.outputs, "")
	for _, o := range []*budget.Output{others, budget.NewOutput(&w.gateway.outputs, "")} {
		if err := o.Reserve(t.Context(), 4<<20); err != nil {
			t.Fatal(err)
		}
	}
	w.offerFill()
	r := w.open("/v1/actors/text/fill", "1000000", "X-Tandem-Unattended: 1h", "Accept: application/x-ndjson")
	for r.next().Type != frameStarted {
	}
	if f := r.next(); f.Type != frameHeartbeat {
		t.Fatalf("without memory, a stream gets a frame of type %s", f.Type)
	}
	path := pathRuns + "/" + r.resp.Header.Get(headerRun)
	resp, body := w.do("GET", path+"?wait=1m", "")
	if p := w.problem(resp, body); p.Code != budget.CodeBusy || resp.Header.Get("Retry-After") == "" {
		t.Errorf("without memory, the answer is %s, %.200s", resp.Status, body)
	}
	w.expect(200, `"result":42`, "GET "+w.detach("double", "21")+"?wait=1m", "")

	others.Close()
	f := r.next()
	for f.Type == frameHeartbeat {
		f = r.next()
	}
	if len(f.Result) != 1000002 {
		t.Errorf("the stream ends with a result of %d bytes, %v", len(f.Result), f.Problem)
	}
	testkit.Eventually(w, "the stream has freed its memory", func() bool { return w.gateway.outputs.Used() == 4<<20 })
	w.expect(200, `"result":"xxx`, "GET "+path, "")
	testkit.Eventually(w, "the answer has freed its memory", func() bool { return w.gateway.outputs.Used() == 4<<20 })
}

// offerFill starts the actor text, whose function fill returns so many bytes.
func (w *world) offerFill() {
	w.Helper()
	fill := cluster.Func[int, string]("fill").Serve(func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil })
	if _, err := w.far.Spawn(w.Context(), "text", fill); err != nil {
		w.Fatal(err)
	}
}
