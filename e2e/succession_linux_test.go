package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A workshop has a server, and machines whose jobs are scripts that share one directory.
type workshop struct {
	*loneTandem
	server *program
	join   []string
}

func newWorkshop(t *testing.T) *workshop {
	const pools = "pools: {sh: {command: [sh, -c], dir: ., protocol: lines, workers: 4, ladder: {interrupt: 5m}}}"
	w := &workshop{loneTandem: newLoneTandem(t, pools).withHome()}
	w.serve()
	return w
}

// serve starts the server, each time at new ports.
func (w *workshop) serve() {
	w.server = w.start(append([]string{"server"}, freePorts...)...)
	w.server.prints(1, `gateway +https://`)
	w.join = strings.Fields(w.expect(0, `^td join `, "token", "join"))[1:]
}

func (w *workshop) path(name string) string { return filepath.Join(w.dir, name) }

// machine starts the machine that has the state directory name.
func (w *workshop) machine(name string, flags ...string) *program {
	p := w.start(slices.Concat(w.join, flags, []string{"--name", name, "--state-dir", w.path(name), "--config", w.path("node.yaml")})...)
	p.prints(1, `"joined the cluster"`)
	return p
}

// queue starts a script, and returns the id of its run.
func (w *workshop) queue(script string, flags ...string) string {
	return w.expect(0, ``, slices.Concat([]string{"exec", "sh", "-d"}, flags, []string{"--", script})...)
}

// written waits until a script has written a file, and returns its text.
func (w *workshop) written(name string) string {
	w.Helper()
	var data []byte
	askUntil(w.T, "a job writes "+name, func() bool {
		data, _ = os.ReadFile(w.path(name))
		return len(data) > 0
	})
	return strings.TrimSpace(string(data))
}

// killWithShims kills a node and its children, so that none of them notices the death of another.
func (w *workshop) killWithShims(node *program) {
	pids := []int{node.cmd.Process.Pid}
	node.signal(syscall.SIGSTOP)
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pids[0]))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(children)) {
			pids = append(pids, number(w.T, child))
		}
	}
	for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range slices.Backward(pids) {
			syscall.Kill(pid, sig)
		}
	}
	node.wait()
}

func TestSuccession_freesTheBatchAndTheGroupOfACrashedMachine(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b")
	succeed(t, os.WriteFile(w.path("jobs"), []byte("echo >first; sleep 600\necho >second\n"), 0o600))
	w.expect(0, ``, "exec", "sh", "-d", "--at-most-once", "-j", "1", "--each", w.path("jobs"))
	old := w.queue("setsid sleep 600 & echo $! >child; wait", "--group=deploy", "--at-most-once")
	w.queue("echo >next", "--group=deploy")
	w.written("first")
	child := number(t, w.written("child"))

	succeed(t, os.CopyFS(w.path("copy/runs"), os.DirFS(w.path("b/runs"))))
	twin := w.machine("copy")
	twin.prints(1, `notes are from another machine or directory`)
	twin.stop(syscall.SIGINT)
	w.killWithShims(node)
	if !alive(child) {
		t.Fatal("the job's process has ended before the restart")
	}

	w.machine("b")
	if alive(child) {
		t.Error("the machine takes work beside a process of its predecessor")
	}
	w.written("second")
	w.written("next")
	w.expect(0, `lost`, "explain", old)
}

func TestSuccession_deliversAnEndThatNoServerHasGot(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b")
	run := w.queue("echo >begun; until [ -e go ]; do sleep 0.1; done; echo answer-$((6*7))")
	w.written("begun")
	w.server.stop(syscall.SIGKILL)
	succeed(t, os.WriteFile(w.path("go"), nil, 0o600))
	files, _ := filepath.Glob(w.path("b/runs/*.notes"))
	askUntil(t, "the end is noted", func() bool {
		data, _ := os.ReadFile(files[0])
		return strings.Contains(string(data), "answer-42")
	})
	node.stop(syscall.SIGKILL)

	w.serve()
	w.machine("b").prints(1, `settled the runs of an earlier node.*"ends":1`)
	w.expect(0, ``, strings.Fields(w.expect(0, `^td login `, "token", "login", "ann", "--scope=admin"))[1:]...)
	w.expect(0, `answer-42`, "attach", run)
}

func TestLongStop_reportsTheEndOfASlowCleanup(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b", "--drain-grace=0")
	old := w.queue(`trap "sleep 9; echo clean >state; exit 1" INT; echo >begun; sleep 600`, "--group=deploy", "--at-most-once")
	w.written("begun")
	w.queue("cat state >seen 2>&1", "--group=deploy")
	node.signal(syscall.SIGTERM)
	w.machine("c")
	if seen := w.written("seen"); seen != "clean" {
		t.Errorf("the next run of the group has seen %q", seen)
	}
	w.expect(0, `canceled`, "explain", old)
	node.wait()
	if files, _ := os.ReadDir(w.path("b/runs")); len(files) != 1 || files[0].Name() != "position" {
		t.Errorf("the node has left %v", files)
	}
}
