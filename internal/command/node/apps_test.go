//go:build unix

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

func TestFindPython_prefersTheEnvironmentOfThisCommand(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, file := range []string{"venv/bin/python", "venv/pyvenv.cfg", "usr/bin/python"} {
		path := filepath.Join(dir, file)
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, nil, 0o600) != nil {
			t.Fatal("cannot write", path)
		}
	}
	for _, tt := range []struct{ flag, self, active, want string }{
		{"mine", dir + "/venv/bin/tandem", "/active", "mine"},
		{"", dir + "/venv/bin/tandem", "/active", dir + "/venv/bin/python"},
		{"", dir + "/usr/bin/tandem", "/active", "/active/bin/python"},
		{"", dir + "/usr/bin/tandem", "", "python3"},
	} {
		if got := findPython(tt.flag, tt.self, tt.active).path; got != tt.want {
			t.Errorf("findPython(%q, %q, %q) = %q, want %q", tt.flag, tt.self, tt.active, got, tt.want)
		}
	}
}

// This test is not parallel, because a program cannot start while a forked process still has it open for writing.
func TestApps_sayWhyTheyCannotBeLoaded(t *testing.T) {
	python := filepath.Join(t.TempDir(), "python")
	if err := os.WriteFile(python, []byte("#!/bin/sh\neval \"$4\"\n"), 0o700); err != nil { //nolint:gosec // It is a program.
		t.Fatal(err)
	}
	const pools = `"pools":{"p":{"command":["sh"]}}`
	for script, want := range map[string]string{
		`echo 'python: No module named tandem' >&2; exit 1`: "/python (from --python) lacks the package tandem-actors",
		`printf 'Traceback:\n  here\n' >&2; exit 1`:         "Traceback:\n  here\nerror: ",
		`echo hello`:                  "has printed no settings",
		`echo '{"pools":{}}'`:         "its settings have no pool",
		`echo '{"keys":"/"}'`:         `unknown key "keys"`,
		`echo '{"pools":{"own":{}}}'`: "there is another pool called own",
		`echo '{` + pools + `,"tools":{"a":{"description":"1","actor":"own"}}}'`: `tools.a: the app has no pool "own"`,
		`echo '{` + pools + `,"tools":{"a":{"actor":"p"}}}'`:                     "tools.a: description: missing",
	} {
		if code, stderr := node(t, "config", "--pool=own=true", "--python", python, "--app", script); code == cli.OK || !strings.Contains(stderr, want) {
			t.Errorf("with %s, config exits %d and prints %q, want %q", script, code, stderr, want)
		}
	}
	if _, stderr := node(t, "config", "--python=/missing", "--app=a"); !strings.Contains(stderr, "Python /missing (from --python): ") {
		t.Errorf("without Python, config prints %q", stderr)
	}
}

func TestApps_flagsLeaveEntitiesAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "python")
	const script = "#!/bin/sh\n" + `echo '{"pools":{"p":{"command":["sh"]},"p.Key":{"command":["sh"],"per_key":true}}}'`
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil { //nolint:gosec // It is a program.
		t.Fatal(err)
	}
	a := &apps{workers: 3, concurrency: 2, imported: imported{pools: poolset.Configs{}, codeOf: map[string]*appcode.Code{}}}
	if _, err := a.add(t.Context(), python{path: path}, "app", nil, t.Output()); err != nil {
		t.Fatal(err)
	}
	if p, key := a.pools["p"], a.pools["p.Key"]; p.Workers != 3 || p.Concurrency != 2 || key.Workers != 0 || key.Concurrency != 0 {
		t.Errorf("workers and concurrency are %d and %d for functions, and %d and %d for keys", p.Workers, p.Concurrency, key.Workers, key.Concurrency)
	}
}
