package python_test

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// One pip install must be enough to serve a model. tests/served_model.py checks what remains after 100 Stops.
func TestLongModel_isServedAfterPipInstall(t *testing.T) {
	stops := 100 * testkit.Long(t)
	t.Parallel()
	modules := strings.Fields("fastapi hatchling httpx pandas pip sklearn uvicorn")
	pythons := filepath.SplitList(cmp.Or(os.Getenv(listVariable), "python3"))
	i := slices.IndexFunc(pythons, func(python string) bool { return has(t, python, modules...) })
	if i < 0 {
		lacks := t.Fatalf
		if os.Getenv(listVariable) == "" {
			lacks = t.Skipf
		}
		lacks("none of %s has %s; .ci/python installs interpreters for $%s", pythons, modules, listVariable)
	}
	python := newEnvironment(t, pythons[i])
	// Go finds the dependencies in its cache, and compiles only our own packages, whose directory is new.
	t.Log(run(t, pip(t, python, "install", "--verbose", gitURL(t, "../.."))))
	run(t, command(t, filepath.Join(filepath.Dir(python), "tandem"), "version"))

	serve := command(t, python, "served_model.py", strconv.Itoa(stops)) // The environment is not activated.
	serve.Dir = t.TempDir()
	for _, name := range []string{"served_model.py", "support.py"} {
		copyFile(t, filepath.Join("tests", name), filepath.Join(serve.Dir, name))
	}
	t.Log(run(t, serve))
}

// newEnvironment returns the interpreter of a new virtual environment. That borrows the libraries of python, so that
// the test needs no network.
func newEnvironment(t *testing.T, python string) string {
	t.Helper()
	dir := t.TempDir()
	run(t, command(t, python, "-m", "venv", "--without-pip", dir))
	libraries := run(t, command(t, python, "-c", `import sys; print(*sys.path[1:], sep="\n")`))
	site := only(t, dir, "lib/*/site-packages")
	if err := os.WriteFile(filepath.Join(site, "libraries.pth"), []byte(libraries), 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "bin", "python")
}
