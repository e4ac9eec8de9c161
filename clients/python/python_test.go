//go:build unix

// Package python_test builds the commands and the Python package, installs the package outside the checkout, and runs
// its tests with pytest.
package python_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var trialSize = flag.Int("trial", 0, "run TestTrial with a file of so many MB")

// listVariable names the interpreters to test with, separated as in PATH.
const listVariable = "TANDEM_TEST_PYTHON"

var testModules = strings.Fields("fastapi h11 httpx hypothesis numpy opentelemetry pip pydantic pytest uvicorn")

// An interpreter that has only driverModules runs only the tests of database drivers.
var driverModules = strings.Fields("asyncpg duckdb httpx pip psycopg psycopg2 pydantic pytest requests sqlalchemy")

// A setup is what the tests need.
type setup struct {
	pythons  []string // Each has the modules of testModules or of driverModules.
	builder  string   // One of them that also has hatchling.
	commands string   // The directory with the commands.
	source   string   // A copy of the part of the repository that the package needs. Without Go code, pip builds no command.
	wheel    string
}

func TestPython(t *testing.T) {
	s := prepare(t)
	for i, python := range s.pythons {
		t.Run(fmt.Sprint("interpreter ", i+1), func(t *testing.T) {
			t.Parallel()
			tests := "tests"
			if !has(t, python, testModules...) {
				tests = "tests/test_waits.py"
			}
			t.Log(run(t, s.pytest(t, python, tests)))
		})
	}
	t.Run("from git", func(t *testing.T) {
		t.Parallel()
		site := install(t, s.builder, gitURL(t, s.source))
		for _, name := range []string{"__init__.py", "worker.py", "py.typed"} {
			if _, err := os.Stat(filepath.Join(site, "tandem", name)); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestTrial measures the last interpreter: a large file through ffmpeg, and the cost of a call.
func TestTrial(t *testing.T) {
	if *trialSize == 0 {
		t.Skip("needs -trial MB")
	}
	s := prepare(t)
	pytest := s.pytest(t, s.pythons[len(s.pythons)-1], "-s", "tests/trial.py")
	pytest.Env = append(pytest.Env, fmt.Sprint("TANDEM_TEST_MB=", *trialSize), "TANDEM_TEST_TIMEOUT=1800")
	t.Log(run(t, pytest))
}

// prepare finds the interpreters, and builds the commands and the wheel.
func prepare(t *testing.T) *setup {
	t.Helper()
	testkit.SkipIfShort(t)
	s := &setup{pythons: filepath.SplitList(os.Getenv(listVariable)), commands: t.TempDir(), source: t.TempDir()}
	lacks := t.Fatalf
	if len(s.pythons) == 0 { // Nobody has asked for these tests.
		s.pythons, lacks = []string{"python3"}, t.Skipf
	}
	for _, python := range s.pythons {
		if !has(t, python, testModules...) && !has(t, python, driverModules...) {
			lacks("%s is missing, or lacks one of %s; .ci/python installs interpreters for $%s", python, testModules, listVariable)
		}
		if has(t, python, "hatchling") {
			s.builder = python
		}
	}
	if s.builder == "" {
		lacks("none of %s has hatchling; .ci/python installs interpreters for $%s", s.pythons, listVariable)
	}
	run(t, command(t, "go", "build", "-ldflags=-w", "-o", s.commands+"/", "../../cmd/..."))

	project := filepath.Join(s.source, "clients", "python")
	if err := os.CopyFS(project, os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"LICENSE", "worker/worker.py", "docs/python.md", "examples/model/main.py"} { // Go then knows when to test again.
		copyFile(t, filepath.Join("../..", name), filepath.Join(s.source, name))
	}
	if err := os.CopyFS(filepath.Join(s.source, "clients", "testdata"), os.DirFS("../testdata")); err != nil { // For the same reason.
		t.Fatal(err)
	}
	// The wheel is built from the sdist, so it shows that the sdist is complete.
	dist := t.TempDir()
	sdist := command(t, s.builder, "-m", "hatchling", "build", "-t", "sdist", "-d", dist)
	sdist.Dir = project
	run(t, sdist)
	run(t, pip(t, s.builder, "wheel", "-w", dist, only(t, dist, "*.tar.gz")))
	s.wheel = only(t, dist, "*.whl")
	return s
}

// pytest installs the wheel for python, and returns the command that runs pytest with it.
func (s *setup) pytest(t *testing.T, python string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := command(t, python, append([]string{"-B", "-m", "pytest", "-rs", "-p", "no:cacheprovider", "--basetemp", t.TempDir()}, args...)...)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+install(t, python, s.wheel), "TANDEM_TEST_BIN="+s.commands)
	return cmd
}

// gitURL commits the files in dir to a new repository, and returns the URL of the package there.
func gitURL(t *testing.T, dir string) string {
	t.Helper()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	repository := t.TempDir()
	run(t, command(t, "git", "init", "-q", "--bare", repository))
	git := []string{"-C", dir, "--git-dir", repository, "--work-tree", "."}
	settings := strings.Fields("-c user.name=test -c user.email=test@localhost -c commit.gpgsign=false -c maintenance.auto=false")
	for _, args := range []string{"add .", "commit -qnm package"} {
		run(t, command(t, "git", slices.Concat(git, settings, strings.Fields(args))...))
	}
	return "git+file://" + repository + "#subdirectory=clients/python"
}

// install installs a package into a new directory, and returns that.
func install(t *testing.T, python, what string) string {
	t.Helper()
	site := t.TempDir()
	run(t, pip(t, python, "install", "--target", site, what))
	return site
}

// pip returns a command of pip that needs no network.
func pip(t *testing.T, python, verb string, args ...string) *exec.Cmd {
	offline := []string{"-m", "pip", verb, "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", "--disable-pip-version-check"}
	return command(t, python, append(offline, args...)...)
}

// has reports whether python runs and has the modules.
func has(t *testing.T, python string, modules ...string) bool {
	const code = "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))"
	return command(t, python, append([]string{"-c", code}, modules...)...).Run() == nil
}

// command returns a command that finds neither a cluster nor, as in a hook of git, a repository in its environment.
func command(t *testing.T, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "TANDEM_") || strings.HasPrefix(v, "GIT_")
	})
	return cmd
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// only returns the one file in dir that matches pattern.
func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s in %s: %v, %v", pattern, dir, found, err)
	}
	return found[0]
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(to), 0o700)
	}
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
