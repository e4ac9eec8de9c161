//go:build linux

package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// darkTime is how long a link is dark before the power goes. Only the disk knows of the jobs that end in that time.
const darkTime = 3 * time.Second

// commands returns the command line of each live process of these machines. It reads no others, because each read can
// wait for a busy process.
func (h *history) commands(machines ...*historyMachine) map[int]string {
	networks := make(map[string]bool)
	for _, m := range machines {
		var network syscall.Stat_t
		if err := syscall.Stat("/run/netns/"+m.ns(), &network); err != nil {
			h.Errorf("the network of %s: %v", m.name, err)
		}
		networks[fmt.Sprintf("net:[%d]", network.Ino)] = true
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		h.Error(err)
	}
	found := make(map[int]string)
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		if network, _ := os.Readlink("/proc/" + entry.Name() + "/ns/net"); networks[network] { // It may have ended.
			command, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline")
			found[pid] = string(command)
		}
	}
	return found
}

// jobsOn returns the ids of the jobs that have a process on m.
func (h *history) jobsOn(m *historyMachine) (ids []string) {
	h.Helper()
	for _, command := range h.commands(m) {
		for arg := range strings.SplitSeq(command, "\x00") {
			if strings.HasPrefix(arg, h.mark) {
				ids = append(ids, arg)
			}
		}
	}
	return ids
}

// hasBinary reports whether the path of the binary of a process has that prefix.
func hasBinary(pid int, prefix string) bool {
	binary, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // It may have ended.
	return strings.HasPrefix(binary, prefix)
}

// freezeAll stops the processes of m whose binaries have that prefix, so that none can react to the end of another. It
// returns them, and when the first was stopped.
func (h *history) freezeAll(m *historyMachine, prefix string) (frozen []int, at time.Time) {
	h.Helper()
	for before := -1; len(frozen) > before; { // A process may have forked meanwhile.
		before = len(frozen)
		for pid := range h.commands(m) {
			if (pid == m.process.cmd.Process.Pid || hasBinary(pid, prefix)) && !slices.Contains(frozen, pid) {
				frozen = append(frozen, pid)
			}
		}
		at = cmp.Or(at, time.Now())
		signalAll(frozen[before:], syscall.SIGSTOP)
	}
	return frozen, at
}

// wake continues the processes of a sleep. Tandem's come first, because this test may be delayed between two signals.
func wake(frozen []int) {
	own := slices.DeleteFunc(slices.Clone(frozen), func(pid int) bool { return !hasBinary(pid, bin) })
	signalAll(append(own, frozen...), syscall.SIGCONT)
}

func signalAll(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // It may have ended.
	}
}

// killFrozen kills the youngest processes first, because the kernel continues a frozen group that loses its parent.
func killFrozen(pids []int) {
	slices.Sort(pids)
	slices.Reverse(pids)
	signalAll(pids, syscall.SIGKILL)
}

// halt freezes the processes of the machine of f whose binaries have a path with that prefix, and records that moment.
func (h *history) halt(f *historyFault, prefix string) {
	h.Helper()
	h.awaitExec(f.machine) // Until then, its process may be outside of its network.
	f.frozen, f.halted = h.freezeAll(f.machine, prefix)
	f.caught = h.jobsOn(f.machine)
}

// darken drops all packets of m, also those of clients.
func (m *historyMachine) darken() { m.drop([]string{""}, []string{""}) }

// cutPower ends all processes and connections of a machine whose link is dark. Unlike a real cut, it keeps the writes
// that were not flushed.
func (h *history) cutPower(f *historyFault) {
	h.Helper()
	m := f.machine
	h.halt(f, "")
	killFrozen(f.frozen)
	h.killAll(m)
	h.noteFault("off " + m.name)
	// Not every kernel can do that. The others deliver the last data when the link is back.
	_ = exec.Command("ip", "netns", "exec", m.ns(), "ss", "--kill", "--tcp", "--numeric", "state", "all").Run()
	h.changeBootID(m)
}

// killAll returns when m has no process.
func (h *history) killAll(m *historyMachine) {
	h.Helper()
	testkit.Eventually(h.T, "the end of all processes of "+m.name, func() bool {
		left, _ := h.freezeAll(m, "")
		killFrozen(left)
		return len(left) == 0
	})
}

// shape applies a command of tc to both directions of the link of m.
func (h *history) shape(m *historyMachine, verb, rule string) {
	h.Helper()
	farSpace, farDevice := m.lab.id+"-switch", fmt.Sprint("v", slices.Index(m.lab.hosts, m.host))
	if m.router != nil {
		farSpace, farDevice = m.router.ns(), "lan"
	}
	const command = "netns exec %s tc qdisc %s dev %s root %s"
	m.lab.ip("", "", fmt.Sprintf(command, m.ns(), verb, "eth0", rule), fmt.Sprintf(command, farSpace, verb, farDevice, rule))
}

// slowDown gives m a link of 1 Mbit/s, and lets its loud jobs fill it.
func (h *history) slowDown(m *historyMachine) {
	h.Helper()
	h.shape(m, "add", "tbf rate 1mbit burst 16k latency 200ms")
	writeSettings(h.T, h.path("slow."+m.name), "")
}

func (h *history) speedUp(m *historyMachine) {
	h.Helper()
	h.shape(m, "del", "")
	succeed(h.T, os.Remove(h.path("slow."+m.name)))
}
