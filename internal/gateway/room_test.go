package gateway

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// While slow clients hold the memory for large outputs, a stream waits and a request for one answer is refused.
func TestLongRuns_largeOutputsWaitForMemory(t *testing.T) {
	testkit.Long(t)
	slow(t)
	w := newRegistered(t, Config{MaxMemory: 16 << 20, Tools: offer(testTools)})
	others := budget.NewOutput(&w.gateway.outputs, "")
	const held = 512 << 10 // This much stays in use.
	if err := errors.Join(others.Reserve(t.Context(), 7<<20), budget.NewOutput(&w.gateway.outputs, "").Reserve(t.Context(), held)); err != nil {
		t.Fatal(err)
	}
	w.spawnFill()
	w.spawnTalk()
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
	status := func() string {
		return w.use(w.agent("2026-07-28", nil), mcptool.RunStatus, map[string]any{"id": r.resp.Header.Get(headerRun)})
	}
	if got := status(); !strings.Contains(got, "no memory is left") {
		t.Errorf("without memory, an MCP client gets %.200q", got)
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
	testkit.Eventually(w, "the stream has freed its memory", func() bool { return w.gateway.outputs.Used() == held })
	w.expect(200, `"result":"xxx`, "GET "+path, "")
	if got := status(); !strings.Contains(got, "Run "+r.resp.Header.Get(headerRun)+": ok") {
		t.Errorf("an MCP client gets %.200q", got)
	}
	testkit.Eventually(w, "the answers have freed their memory", func() bool { return w.gateway.outputs.Used() == held })
}

func TestRuns_resultFromTheHistoryNeedsMemory(t *testing.T) {
	slow(t)
	w := newRegistered(t, Config{})
	w.spawnFill()
	output := w.gateway.newOutput(t.Context())
	c := runs.Attacher{Node: w.near, Room: answerRoom{output, 1}}
	resp, _ := w.do("POST", "/v1/actors/text/fill", "300000", "Prefer: respond-async")
	var run journal.Run
	testkit.Eventually(w, "the record of the result", func() bool {
		run, _ = c.Client().Find(t.Context(), resp.Header.Get(headerRun))
		record, _ := c.Client().Record(t.Context(), run)
		return run.IsOver() && record.Result != nil
	})
	run.Kept = false
	if end, err := c.Await(t.Context(), run, 0); len(end.Result) != 300002 || w.gateway.outputs.Used() != 300002 {
		t.Errorf("a result of %d bytes has taken %d; %v", len(end.Result), w.gateway.outputs.Used(), err)
	}

	// A reader that has to wait is attached before, so that its stream can have heartbeats.
	if err := output.Reserve(t.Context(), w.gateway.outputs.Max); err != nil {
		t.Fatal(err)
	}
	c.Room = answerRoom{w.gateway.newOutput(t.Context()), 1 << 10}
	end, err := c.Attach(t.Context(), run, runs.View{}, runs.Reader{Attached: func(journal.Run) error { output.Free(); return nil }})
	if len(end.Result) != 300002 {
		t.Errorf("after a wait, the result has %d bytes; %v", len(end.Result), err)
	}
}

func TestLongRuns_aPausedReaderLosesMemoryThatOthersNeed(t *testing.T) {
	testkit.Long(t)
	slow(t)
	const size = 15 << 20 // More than the buffers of a connection.
	w := newRegistered(t, Config{MaxMemory: 40 << 20})
	w.spawnFill()
	// Unlike the client, its transport has no timeout.
	resp, err := w.client.Transport.RoundTrip(w.request("POST", "/v1/actors/text/fill", "15728640",
		"X-Tandem-Unattended: 1h", "Accept: application/x-ndjson", headerPause+": 1h"))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	testkit.Eventually(w, "the reader holds the result", func() bool { return w.gateway.outputs.Used() >= size })
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	other := budget.NewOutput(&w.gateway.outputs, "bob")
	if err := other.Reserve(ctx, size); err != nil {
		t.Fatal(err)
	}
	other.Close()
	if _, body := w.do("GET", pathRuns+"/"+resp.Header.Get(headerRun), ""); len(body) < size {
		t.Errorf("afterwards, the run is %.200s", body)
	}
}

func TestNew_anOwnerHasHalfItsMemoryForOutput(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64]int64{0: 0, 1: 1, 32 << 20: 16 << 20} {
		g := New(Config{OwnerMemory: memory})
		if err := g.Close(t.Context()); err != nil || g.outputs.PerOwner != want {
			t.Errorf("of %d bytes, output may take %d, want %d; %v", memory, g.outputs.PerOwner, want, err)
		}
	}
}

// spawnFill starts the actor text, whose function fill returns so many bytes.
func (w *world) spawnFill() {
	w.Helper()
	fill := cluster.Func[int, string]("fill").Serve(func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil })
	if _, err := w.far.Spawn(testkit.Soon(w), "text", fill); err != nil {
		w.Fatal(err)
	}
}
