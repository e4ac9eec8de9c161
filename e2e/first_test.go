//go:build linux

package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The first process of a container gets the orphans of all others: a registrar or a
// node that is one reaps them.
func TestFirstProcess_J02_reapsOrphans(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("PID namespaces need root")
	}
	if out, err := exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").CombinedOutput(); err != nil {
		t.Skipf("this machine makes no PID namespaces: %v: %s", err, out)
	}
	p := launch(t, emptyState(t), exec.Command("unshare", "--pid", "--fork", "--mount-proc", "--kill-child",
		filepath.Join(bin, "registrar"), "serve", "--http=127.0.0.1:0", "--nats-listen=127.0.0.1:0", "--gossip=127.0.0.1:0"))
	p.prints(1, "^gossip")
	first := children(t, p.cmd.Process.Pid)[0]
	inside := exec.Command("nsenter", "--target="+first, "--pid", "--mount", "sh", "-c", "sleep 0.1 & echo $!")
	out, err := inside.Output()
	if err != nil {
		t.Fatal(err)
	}
	for begin := time.Now(); len(children(t, atoi(t, first))) > 0; time.Sleep(10 * time.Millisecond) { // Of real processes.
		if time.Since(begin) > testTimeout {
			t.Fatalf("process %s is still a child of the registrar", strings.TrimSpace(string(out)))
		}
	}
}

// children returns the ids of the children of a process, zombies too.
func children(t *testing.T, pid int) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children")
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // That thread has ended.
		}
		all = append(all, strings.Fields(string(text))...)
	}
	return all
}

func atoi(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
