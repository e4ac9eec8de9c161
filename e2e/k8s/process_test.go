//go:build linux

package k8s_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// A process is a process of a pod, as the machine sees it.
type process struct {
	pid   int
	name  string
	state string // As in /proc/PID/stat: Z is a zombie.
}

// processes returns all processes of a pod but the one that holds its namespaces.
// The cgroup of a process names its pod.
func (r *release) processes(t *testing.T, p pod) []process {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	_, container, _ := strings.Cut(p.Status.ContainerStatuses[0].ContainerID, "//")
	var all []process
	for _, file := range files {
		groups, err := os.ReadFile(file)
		if err != nil || !bytes.Contains(groups, []byte("pod"+p.Metadata.UID+"/"+container)) {
			continue // It has ended, or is another pod's.
		}
		stat, err := os.ReadFile(filepath.Join(filepath.Dir(file), "stat"))
		if err != nil {
			continue
		}
		head, tail, _ := strings.Cut(string(stat), ") ")
		pid, name, _ := strings.Cut(head, " (")
		n, err := strconv.Atoi(pid)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, process{pid: n, name: name, state: tail[:1]})
	}
	return all
}

// process returns the process of that name in a pod.
func (r *release) process(t *testing.T, p pod, name string) process {
	t.Helper()
	all := r.processes(t, p)
	for _, one := range all {
		if one.name == name {
			return one
		}
	}
	t.Fatalf("pod %s has no process %s, but %v", p.Metadata.Name, name, all)
	return process{}
}

func (p process) kill(t *testing.T) {
	t.Helper()
	if err := syscall.Kill(p.pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}

// freeze makes the process as silent as a dead machine. Kubernetes would restart a killed process.
func (p process) freeze(t *testing.T) {
	t.Helper()
	frozen, err := os.FindProcess(p.pid)
	if err == nil {
		err = frozen.Signal(syscall.SIGSTOP)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = frozen.Kill() }) // Kubernetes may have killed it already.
}

// memory returns how many MB the process has in RAM, and how many of these are not
// pages of its program, which others may share.
func (p process) memory(t *testing.T) (resident, own int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	if err != nil {
		t.Fatal(err)
	}
	field := func(name string) int {
		_, value, _ := strings.Cut(string(status), name+":")
		kb, err := strconv.Atoi(strings.Fields(value)[0])
		if err != nil {
			t.Fatal(err)
		}
		return kb / 1000
	}
	return field("VmRSS"), field("RssAnon")
}
