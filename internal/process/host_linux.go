package process

import (
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// reaper makes this process a subreaper while any Group has trees: the orphans of its descendants become its
// children. So the processes that a killed shim leaves can be found and reaped.
var reaper struct {
	mu     sync.Mutex // guards groups, before, stop; held while it changes
	groups int        // calls of adopt that have had no disown yet
	before int32      // the subreaper flag before the first adopt, which disown restores
	stop   chan struct{}
	wg     sync.WaitGroup

	collecting sync.Mutex   // one at a time, so that no pid is collected twice
	collected  atomic.Int64 // orphans that were reaped
}

// reapDelay is how long other code in this process has to wait for its dead children before they are reaped
// here. It matters only to code that forks without package os, see collect.
const reapDelay = 20 * time.Millisecond

// adopt makes this process adopt and reap orphans. Each successful call needs a call of disown.
func adopt() error {
	o := &reaper
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.groups == 0 {
		_ = unix.Prctl(unix.PR_GET_CHILD_SUBREAPER, uintptr(unsafe.Pointer(&o.before)), 0, 0, 0)
		if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
			return os.NewSyscallError("prctl", err)
		}
		o.stop = make(chan struct{})
		o.wg.Go(func() { reapOrphans(o.stop) }) // Ends in disown.
	}
	o.groups++
	return nil
}

// disown undoes one call of adopt. The last one stops the reaping.
func disown() {
	o := &reaper
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.groups--; o.groups > 0 {
		return
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, uintptr(o.before), 0, 0, 0)
	close(o.stop)
	o.wg.Wait()
}

// ReapAsInit reaps orphans until done is called, if this process is the first of its PID namespace, as in a
// container. The kernel makes all orphans children of that process, and they would otherwise stay zombies. In any
// other process, ReapAsInit does nothing.
func ReapAsInit() (done func()) {
	if os.Getpid() != 1 || adopt() != nil {
		return func() {}
	}
	return disown
}

// reapOrphans calls collect after each SIGCHLD, until stop is closed.
func reapOrphans(stop <-chan struct{}) {
	died := make(chan os.Signal, 1) // One pending signal is enough, since collect reaps all children.
	signal.Notify(died, syscall.SIGCHLD)
	defer signal.Stop(died)
	for {
		select {
		case <-died:
		case <-stop:
			collect()
			return
		}
		select {
		case <-time.After(reapDelay):
		case <-stop:
		}
		collect()
	}
}

// collect reaps the dead children that no os.Process waits for. It can tell them apart because an os.Process
// holds a pidfd until it has been waited for. Before Linux 5.4 there are no pidfds, and collect reaps nothing.
func collect() {
	o := &reaper
	o.collecting.Lock()
	defer o.collecting.Unlock()
	var info unix.Siginfo
	if err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil); err != nil || info.Signo == 0 {
		return // No children, or none is dead.
	}
	var dead []int
	for _, pid := range shim.Children() {
		if state, _ := shim.Stat(pid); state == 'Z' {
			dead = append(dead, pid)
		}
	}
	if len(dead) == 0 {
		return
	}
	held, ok := heldProcesses()
	if !ok {
		return
	}
	for _, pid := range dead {
		if slices.Contains(held, pid) {
			continue
		}
		if got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil); err == nil && got == pid {
			o.collected.Add(1)
		}
	}
}

// heldProcesses returns the ids of the processes for which this one holds a pidfd. It reports false if
// os.Process does not use pidfds here.
func heldProcesses() (pids []int, ok bool) {
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return nil, false
	}
	defer self.Release() //nolint:errcheck // It cannot fail here.
	if self.WithHandle(func(uintptr) {}) != nil {
		return nil, false
	}
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return nil, false
	}
	for _, fd := range fds {
		if to, err := os.Readlink("/proc/self/fd/" + fd.Name()); err != nil || !strings.Contains(to, "pidfd") {
			continue
		}
		if pid, err := strconv.Atoi(field("/proc/self/fdinfo/"+fd.Name(), "Pid:")); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, true
}

// field returns the word that follows name in a file of /proc.
func field(path, name string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			return word
		}
	}
	return ""
}
