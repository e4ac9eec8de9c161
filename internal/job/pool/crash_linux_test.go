package pool

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// crashing defines a function that crashes in its line 7, below a deep stack and beside many threads.
const crashing = `import ctypes, resource
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
def crash(how, depth=120):
    threading.Thread(target=time.sleep, args=(1000,), daemon=True).start()
    if depth:
        crash(how, depth - 1)
    os.abort() if how == "abort" else ctypes.string_at(0)
`

func TestPython_aCrashShowsItsLine(t *testing.T) {
	t.Parallel()
	const async = "async def value(job, expression): eval(expression)\nworker.serve(value)\nsys.exit()"
	for name, test := range map[string]struct {
		atImport, call string
		fork           bool
		concurrency    int
	}{
		"forked":   {call: "crash('segfault')", fork: true},
		"threaded": {call: "crash('abort')", concurrency: 2},
		"async":    {call: "crash('segfault')", atImport: async},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := forked(t, crashing+test.atImport)
			cfg.Fork, cfg.Concurrency = test.fork, test.concurrency
			s := open(t, cfg)
			for _, step := range [][2]string{{"breakpoint()", "call the function directly"}, {test.call, "line 7 in crash"}} {
				if _, err := pythonValue.Call(s.ctx(), s.to, step[0]); err == nil || !strings.Contains(err.Error(), step[1]) {
					t.Errorf("%s = %v, want %q", step[0], err, step[1])
				}
			}
		})
	}
}

func TestPython_aCrashAtTheImportShowsItsLine(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p, err := Start(ctx, forked(t, crashing+"crash('segfault')"), nil)
	if err == nil {
		err = errors.Join(errors.New("it has started"), p.Close(ctx))
	}
	if text := err.Error(); !strings.Contains(text, "line 7 in crash") || strings.Contains(text, "protocol: lines") {
		t.Errorf("Start = %v, want the line of the crash, and no hint about the protocol", err)
	}
}
