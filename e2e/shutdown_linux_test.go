package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// family returns pid and all of its descendants, parents first.
func family(t *testing.T, pid int) []int {
	pids := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(children)) {
			pids = append(pids, family(t, number(t, child))...)
		}
	}
	return pids
}

// shutDown signals all processes of a node, and returns its exit code.
func shutDown(t *testing.T, node *program) int {
	for _, pid := range family(t, node.cmd.Process.Pid) {
		syscall.Kill(pid, syscall.SIGTERM)
	}
	return node.wait()
}

func TestShutdown_isADrainWhateverAScriptExitsWith(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b")
	script := func(name, trap string) string {
		return fmt.Sprintf(`trap "%[2]s" TERM; [ -e %[1]s ] || { echo >%[1]s; sleep 600 & wait; }; echo >%[1]s.done`, name, trap)
	}
	traps := map[string]string{"zero": "exit 0", "one": "exit 1", "none": "-"}
	for name, trap := range traps {
		w.queue(script(name, trap), "--queue")
		w.written(name)
	}
	if code := shutDown(t, node); code != 0 {
		t.Errorf("a node whose runs start again exits with %d", code)
	}
	node = w.machine("b")
	for name := range traps {
		w.written(name + ".done")
	}

	single := w.queue(script("single", "exit 0"))
	w.written("single")
	if code := shutDown(t, node); code != 1 {
		t.Errorf("a node whose stop has ended a run for good exits with %d", code)
	}
	node.prints(1, `error: .*`+single+` for good`)
	w.expect(0, `canceled`, "explain", single)
}

// Otherwise such a job would be requeued for ever.
func TestShutdown_takesANodeThatStops(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	w.machine("b")
	w.expect(1, `cut short`, "wait", w.queue(`kill $PPID`, "--queue"))
}

// The daemon stops the node while the pool waits for it. If the stop crosses the end of the script, the run starts again.
func TestStop_leavesTheSuccessOfAJobThatHasLeftADaemon(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	node := w.machine("b")
	const script = `[ -e begun ] || { echo >begun; setsid sh -c "sleep 0.3; kill -INT %d; sleep 600" >/dev/null 2>&1 & }`
	run := w.queue(fmt.Sprintf(script, node.cmd.Process.Pid), "--queue")
	w.written("begun")
	w.machine("c")
	w.expect(0, ``, "wait", run)
}
