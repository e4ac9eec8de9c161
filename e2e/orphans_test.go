//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// orphansTimeout is how long the end of a test waits for the processes of a program that it has killed.
const orphansTimeout = 10 * time.Second

// killWithOrphans kills p, and waits for the processes below it. They end by themselves, but may first write into a
// directory that the test is about to remove.
func (p *program) killWithOrphans() {
	var orphans []int
	select {
	case <-p.done: // Another process may have its id by now.
	default:
		orphans = processesBelow(p.cmd.Process.Pid)
	}
	_ = p.cmd.Process.Kill()
	for end := time.Now().Add(orphansTimeout); slices.ContainsFunc(orphans, alive) && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
}

// processesBelow returns the descendants of a process. It finds them only on Linux.
func processesBelow(pid int) (all []int) {
	files, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children")
	for _, file := range files {
		text, _ := os.ReadFile(file) // That thread may have ended.
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = slices.Concat(all, []int{child}, processesBelow(child))
			}
		}
	}
	return all
}
