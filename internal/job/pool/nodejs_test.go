//go:build unix

package pool

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

var films = `
const { serve } = require("./worker.cjs");
const { execFileSync } = require("node:child_process");
const { writeFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

class Missing extends Error {}

serve({
  cut: (arg, job) => ({ half: arg.length / 2, trace: job.traceparent ?? null }),
  info: (arg, job) => ({ ID: job.jobId, Node: job.node, Caller: job.caller, CallerID: job.callerId }),
  tracestate: (arg, job) => job.tracestate,
  nothing() {},
  long: () => "x".repeat(16 << 20),
  circle() { const a = {}; return (a.a = a); },
  helper: () => execFileSync("sh", ["-c", ` + strconv.Quote(inherits) + `], { encoding: "utf8" }),
  async fail() { throw new Missing("no luck", { cause: new Error("no film") }); },
  die() { console.error("so long"); process.exit(3); },
  async *double(arg, job) {
    for await (const n of job) yield n * 2;
    return "done";
  },
  async *ignore() { await sleep(100); },
  async *clean(path, job) {
    try {
      yield process.pid;
      await sleep(1e6, null, { signal: job.signal });
    } finally {
      await sleep(1);
      writeFileSync(path, job.signal.reason.message);
    }
  },
  *deaf() {
    process.on("SIGINT", () => {});
    try {
      yield process.pid;
    } finally {
      for (;;); // The cancel may arrive at the yield, or later.
    }
  },
});
`

// nodeJS returns a pool's Config of the program above.
func nodeJS(t *testing.T) Config {
	t.Helper()
	if _, err := exec.LookPath("nodejs"); err != nil {
		t.Skip("needs nodejs")
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"worker.cjs": worker.NodeJS, "films.cjs": films} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Config{Command: []string{"nodejs", "films.cjs"}, Dir: dir, Workers: 1, Ladder: Ladder{Ask: patience}}
}

func TestPool_callsNodeJS(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := nodeJS(t)
	cfg.MaxMessage = 1 << 20
	s := open(t, cfg)
	if got, err := cluster.Func[string, struct{ Half float64 }]("cut").Call(s.ctx(), s.to, "film!"); got.Half != 2.5 || err != nil {
		t.Errorf("cut = %+v, %v", got, err)
	}
	if got, err := cluster.Func[any, any]("nothing").Call(s.ctx(), s.to, nil); got != nil || err != nil {
		t.Errorf("nothing = %v, %v", got, err)
	}
	for endpoint, want := range map[string][3]string{
		"fail":   {"Missing", "no luck", "no film"}, // The stack has the cause.
		"long":   {"RangeError", "bytes long", "worker.cjs"},
		"circle": {"TypeError", "circular", "worker.cjs"},
	} {
		_, err := cluster.Func[any, any](endpoint).Call(s.ctx(), s.to, nil)
		if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != want[0] || !strings.Contains(r.Message, want[1]) || !strings.Contains(r.Stack, want[2]) {
			t.Errorf("%s = %#v, want %q", endpoint, err, want)
		}
	}
	s.wantHelperApart()
	if _, _, err := exchange[any](s, "ignore", 1500); err != nil {
		t.Logf("ignore = %v", err) // It may end before all is sent.
	}
	got, text, err := exchange[string](s, "double", 2000) // Nothing that the last one has left unread holds it up.
	if err != nil || text != "done" || len(got) != 2000 || got[1999] != 3998 {
		t.Errorf("double = %q, %v, %d on the way", text, err, len(got))
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Failed != 0 {
		t.Errorf("stats = %+v, want that errors end jobs, not their worker", st)
	}
	_, err = cluster.Func[any, any]("die").Call(s.ctx(), s.to, nil)
	if err == nil || !strings.Contains(err.Error(), "exit status 3: so long") {
		t.Errorf("die = %v, want its status and last words", err)
	}
}

// Scenario J-08: an endpoint learns by whom it is canceled, and can clean up.
func TestPool_J08_nodeJSCleansUp(t *testing.T) {
	t.Parallel()
	s := open(t, nodeJS(t))
	note := filepath.Join(t.TempDir(), "note")
	_, err := cluster.Task[string, any, any, int, any]("clean").Open(s.ctx(), s.to, note, func(ctx context.Context, c *cluster.Parent[any, int, any], _ any) error {
		for _, err := range c.All(ctx) {
			c.Cancel(ctx, errEnough)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(note)
	if err != nil || !strings.Contains(string(text), "far") || !strings.Contains(string(text), errEnough.Error()) {
		t.Errorf("note = %q, %v, want who and why", text, err)
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Idle != 1 {
		t.Errorf("stats = %+v, want that the worker stays", st)
	}
}

// Scenario J-11: an endpoint that never waits is ended by a signal.
func TestPool_J11_nodeJSThatIsBusy(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := nodeJS(t)
	cfg.Ladder = Ladder{}
	s := open(t, cfg)
	if pid := cancelAfterFirst[int](s, "deaf"); !dead(pid) {
		t.Errorf("worker %d is left", pid)
	}
	if st := s.pool.Stats(); st.Asked != 0 {
		t.Errorf("stats = %+v, want one that was ended by a signal", st)
	}
}
