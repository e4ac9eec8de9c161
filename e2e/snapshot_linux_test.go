package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The machine restarts, so only its disk knows of the lost state.
func TestSnapshot_holdsRunsUntilTheCommandThatCheckPrints(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b")
	w.expect(0, ``, "wait", w.queue("true", "--queue"))
	node.stop(syscall.SIGTERM)
	done, repeated := w.queue("echo x >>done", "--queue"), w.queue("echo x >>repeated", "--queue")
	w.server.stop(syscall.SIGKILL)
	state := w.serverDir()
	succeed(t, exec.Command("cp", "-a", state, w.path("snapshot")).Run())

	w.serve()
	node = w.machine("b")
	w.logIn()
	w.expect(0, ``, "wait", done, repeated)
	node.stop(syscall.SIGTERM)
	w.server.stop(syscall.SIGKILL)
	succeed(t, os.RemoveAll(state))
	succeed(t, os.Rename(w.path("snapshot"), state))

	w.serve()
	w.machine("b")
	w.logIn()
	w.server.prints(1, `are on hold.*"cause":"rollback".*"runs":2`)
	text := w.awaitAdvice("queue release", "check")
	if !strings.Contains(text, "gone back in time, and node b") {
		t.Errorf("check names no cause:\n%s", text)
	}
	w.expect(0, ``, "cancel", done)
	w.expect(0, `released runs: 1`, advised(t, text, "queue release")...)
	w.expect(0, ``, "wait", repeated)
	if once, twice := w.written("done"), w.written("repeated"); once != "x" || twice != "x\nx" {
		t.Errorf("the canceled job has written %q, and the released one %q", once, twice)
	}
}

// logIn saves a login for the present ports of the server.
func (w *workshop) logIn() {
	w.expect(0, ``, strings.Fields(w.expect(0, `^td login `, "token", "login", "ann", "--scope=admin"))[1:]...)
}

// serverDir returns the state directory of the server.
func (w *workshop) serverDir() (dir string) {
	succeed(w.T, filepath.WalkDir(strings.TrimPrefix(w.env[0], "HOME="), func(path string, _ os.DirEntry, err error) error {
		if filepath.Base(path) == "history.db" {
			dir = filepath.Dir(path)
		}
		return err
	}))
	return dir
}
