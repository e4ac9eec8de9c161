//go:build unix

package worker

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/worker/internal/tracing"
)

// The providers note the export in a file, and then wait for a collector that never answers.
func TestHelpers_exportTheirLastSpansAndExit(t *testing.T) {
	t.Parallel()
	const python = `
import runpy, sys, time, types
def flush(file=sys.argv.pop()):
    open(file, "w").close()
    time.sleep(1000)
provider = types.SimpleNamespace(force_flush=flush)
sys.modules["opentelemetry.trace"] = types.SimpleNamespace(get_tracer_provider=lambda: provider)
runpy.run_path("testdata/program.py", run_name="__main__")`
	const nodejs = `
const file = process.argv.pop();
const shutdown = () => new Promise(() => setTimeout(() => require("fs").writeFileSync(file, "")));
globalThis[Symbol.for("opentelemetry.js.api.1")] = { trace: { getDelegate: () => ({ shutdown }) } };
require("./testdata/program.cjs");`
	for name, args := range map[string][]string{"python3": {"-c", python}, "nodejs": {"-e", nodejs}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "spans")
			h := startProgram(t, name == "python3", 1, name, append(args, file)...)
			h.wantExit()
			if _, err := os.Stat(file); err != nil {
				t.Errorf("the spans were not exported: %v", err)
			}
		})
	}
}

func TestNodeJS_exitsAtOnceWithoutOpenTelemetry(t *testing.T) {
	t.Parallel()
	const program = `
const file = process.argv.pop();
process.on("beforeExit", () => require("fs").writeFileSync(file, ""));
require("./testdata/program.cjs");`
	file := filepath.Join(t.TempDir(), "late")
	startProgram(t, false, 1, "nodejs", "-e", program, file).wantExit()
	if _, err := os.Stat(file); err == nil {
		t.Error("the program went on after it was told to exit")
	}
}

// wantExit tells the worker to exit, and waits until it has.
func (h *helper) wantExit() {
	h.Helper()
	if err := h.input.Close(); err != nil {
		h.Fatal(err)
	}
	if f, err := h.Read(); !errors.Is(err, io.EOF) {
		h.Errorf("Read() = %+v, %v, want that the worker exits", f, err)
	}
}

// Serve takes the descriptors 3 and 4, so the test runs again in a process of its own.
func TestServe_exportsItsLastSpans(t *testing.T) {
	t.Parallel()
	if os.Getenv(Env) == t.Name() {
		isFlushed := false
		tracing.Flush = func() { isFlushed = true }
		err := Serve()
		if !isFlushed {
			t.Errorf("Serve returned %v without an export", err)
		}
		return
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	cmd.Env = append(os.Environ(), Env+"="+t.Name())
	cmd.ExtraFiles = []*os.File{null, null}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
