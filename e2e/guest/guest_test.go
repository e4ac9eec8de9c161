package guest

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A program is the path of an executable.
type program string

// build returns the program that consists of main.go and these files of testdata/program.
func build(t *testing.T, files ...string) program {
	t.Helper()
	if testing.Short() {
		t.Skip("it builds programs")
	}
	path := filepath.Join(t.TempDir(), "program.exe")
	cmd := exec.CommandContext(t.Context(), "go", slices.Concat([]string{"build", "-ldflags=-s -w", "-o", path, "main.go"}, files)...)
	cmd.Dir = "testdata/program"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %v: %v\n%s", files, err, out)
	}
	return program(path)
}

// state runs p, and returns what it reports after the start that has this name.
func (p program) state(t *testing.T, start string, env ...string) map[string]string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(p), start, t.TempDir())
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	state := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		if item, ok := strings.CutPrefix(line, "state "); ok {
			name, value, _ := strings.Cut(strings.TrimSpace(item), ": ")
			state[name] = value
		}
	}
	if err != nil || !strings.Contains(state["/early"], "/early") {
		t.Fatalf("%s: %v\n%s", start, err, out)
	}
	return state
}

// wantSame fails unless the states with and without Tandem differ in exactly the items that are named.
func wantSame(t *testing.T, when string, with, without map[string]string, except ...string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(without)) {
		if isSame := with[name] == without[name]; isSame == slices.Contains(except, name) {
			t.Errorf("%s, %s is %s, and without Tandem %s", when, name, with[name], without[name])
		}
	}
}

func TestImport_changesNothing(t *testing.T) {
	t.Parallel()
	without := build(t)
	for _, file := range []string{"library.go", "service.go", "clustertest.go"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			with := build(t, file)
			for _, env := range []string{"GODEBUG=", "GODEBUG=httpmuxgo121=1"} {
				wantSame(t, "with "+env, with.state(t, "import", env), without.state(t, "import", env))
			}
		})
	}
}

func TestService_leavesTheProfilerThatTheProgramHasImported(t *testing.T) {
	t.Parallel()
	if got := build(t, "service.go", "pprof.go").state(t, "import")["command line"]; got != "[200]" {
		t.Errorf("the profiler answers with %s", got)
	}
}

func TestServer_changesOnlyWhatItPromises(t *testing.T) {
	t.Parallel()
	with, without := build(t, "libraries.go", "server.go"), build(t, "libraries.go")
	// Nothing shows that this program has imported expvar by itself, until it publishes a variable.
	plain, publishing := without.state(t, "import"), without.state(t, "import", "PUBLISH=yes")
	wantSame(t, "after the import", with.state(t, "import"), plain, "/debug/vars")
	wantSame(t, "after Start", with.state(t, "Start"), plain, "/debug/vars", "goroutines")
	wantSame(t, "after Start with a variable", with.state(t, "Start", "PUBLISH=yes"), publishing, "goroutines")
	wantSame(t, "under Main, whose setup publishes one", with.state(t, "Main", "PUBLISH=yes"), publishing, "goroutines", "signals", "log", "slog", "otel")

	if got := with.state(t, "profiler")["command line"]; got != "[200]" {
		t.Errorf("server.Profiler answers with %s", got)
	}
}
