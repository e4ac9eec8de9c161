//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// countingApp notes each of its imports, and each normal exit of a process that has imported it. It takes more
// code and more settings.
const countingApp = `
import atexit, json, os, sys, tandem

def note(what):
    with open(os.path.join(os.path.dirname(__file__), "notes"), "a") as file:
        print(what, file=file)

note("import")
atexit.register(note, "exit")
print("model is loaded")
SEEN = None
%s
app = tandem.App("counting", workers=1, %s)

@app.function
def surroundings() -> str:
    print("a job prints")
    return json.dumps([SEEN, dict(os.environ), os.getcwd(), sys.argv[1:], sys.path], sort_keys=True)

@app.function
def crash() -> None:
    os._exit(1)

@app.function
def call() -> str:
    return other.remote()

@app.function
def other() -> str:
    return "called"
`

// serveCounting runs countingApp on a new server. notes returns what the app has noted so far.
func serveCounting(t *testing.T, code, settings string) (l *loneTandem, server *program, notes func() string) {
	t.Helper()
	python, path := pythonWithRate(t)
	found, err := exec.CommandContext(soon(t), python, "-c", "import sys; from pydantic import TypeAdapter; print(sys.executable)").Output()
	if err != nil {
		t.Skipf("needs Python with pydantic 2: %s: %v", python, err)
	}
	l = newLoneTandem(t, "").withHome()
	l.env = append(l.env, path)
	file := filepath.Join(l.dir, "counting.py")
	writeSettings(t, file, fmt.Sprintf(countingApp, code, settings))
	server = l.start(append([]string{"server", "--app", file, "--python", strings.TrimSpace(string(found))}, freePorts...)...)
	server.prints(1, `logged in already`)
	return l, server, func() string {
		text, err := os.ReadFile(filepath.Join(l.dir, "notes"))
		succeed(t, err)
		return strings.Join(strings.Fields(string(text)), " ")
	}
}

func TestServe_replacesAWorkerOfAnAppByAnEqualOne(t *testing.T) {
	t.Parallel()
	l, server, _ := serveCounting(t, "", "")
	first := l.expect(0, `(?s)TANDEM_WORKER_SLOT`, "exec", "counting/surroundings", "--json", "{}")
	server.prints(1, `"worker output".*"stdout".*model is loaded`)
	server.prints(1, `"worker output".*"stdout".*a job prints`)
	l.expect(0, `called`, "exec", "counting/call", "--json", "{}")

	l.run("exec", "counting/crash", "--json", "{}")
	if next := l.expect(0, ``, "exec", "counting/surroundings", "--json", "{}"); next != first {
		t.Errorf("the first worker had\n%s\nand its successor has\n%s", first, next)
	}
	if code := server.stop(syscall.SIGTERM); code != 0 {
		t.Errorf("the server exits %d, want 0", code)
	}
}

func TestServe_importsTheAppAgainWithTheSettingsOfItsWorkers(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ code, settings, want string }{
		"defaults":    {`SEEN = "TANDEM_WORKER_SLOT" in os.environ`, ``, `\[true, `},
		"env":         {``, `env={"MODEL": "large"}`, `MODEL\W+large`},
		"concurrency": {``, `concurrency=3`, `TANDEM_WORKER_CONCURRENCY\W+3`},
		"dir":         {``, `dir="/usr"`, `\}, \W+/usr\W+, `},
		"tmp":         {``, `tmp=True`, `TMPDIR`},
		"asks-first":  {`SEEN = "TANDEM_WORKER" in os.environ and os.environ["MODEL"]`, `env={"MODEL": "large"}`, `\[\W+large`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, _, notes := serveCounting(t, tt.code, tt.settings)
			l.expect(0, tt.want, "exec", "counting/surroundings", "--json", "{}")
			if got := notes(); got != "import exit import" {
				t.Errorf("the app has noted %q, want that its first process exits before the worker starts", got)
			}
		})
	}
}
