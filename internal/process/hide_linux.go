package process

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// hiding has what this process keeps from the programs of all its groups.
var hiding struct {
	mu      sync.Mutex // Guards what follows.
	plan    plan
	failure error // See HideFailure.
}

// A plan says how the view of programs differs from that of this process. The zero plan changes nothing.
type plan struct {
	version        int      // It grows with each change, and with each mount that existing views miss.
	paths          []string // Absolute, and without symbolic links.
	withholdsAdmin bool
	origin         *origin // It is nil if mounts reach the views by themselves.
}

// currentPlan returns the plan for a program that starts now.
func currentPlan() plan {
	hiding.mu.Lock()
	defer hiding.mu.Unlock()
	if hiding.plan.origin.hasChanged() {
		hiding.plan.version++
	}
	return hiding.plan
}

// viewVersion returns a number that changes when the shims that run have an outdated view.
func viewVersion() int { return currentPlan().version }

// MayHide reports whether this process is root, or has the capability that [Hide] needs.
func MayHide() bool { return os.Geteuid() == 0 || hasCapability(unix.CAP_SYS_ADMIN) }

// WithholdAdmin keeps programs from inheriting CAP_SYS_ADMIN, which a process that is not root gets for [Hide].
func WithholdAdmin() {
	hiding.mu.Lock()
	defer hiding.mu.Unlock()
	if os.Geteuid() != 0 && hasCapability(unix.CAP_SYS_ADMIN) {
		hiding.plan.withholdsAdmin = true
		hiding.plan.version++
	}
}

// Hide makes dir look empty to all programs that this process starts from now on. If it cannot, nothing changes, and
// the error says why. It also hides the files and directories in others, unless they are missing or programs need them.
func Hide(dir string, others ...string) error {
	hiding.mu.Lock()
	defer hiding.mu.Unlock()
	next, err := hiding.plan.with(dir, others)
	if err == nil {
		err = next.try()
	}
	hiding.failure = err
	if err == nil {
		hiding.plan = next
	}
	return err
}

// HideFailure returns the error of the latest call of [Hide], or nil.
func HideFailure() error {
	hiding.mu.Lock()
	defer hiding.mu.Unlock()
	return hiding.failure
}

// IsHidden reports whether [Hide] keeps a file from programs.
func IsHidden(file string) bool {
	return slices.ContainsFunc(currentPlan().paths, func(path string) bool { return isWithin(file, path) })
}

// with returns a plan that also hides dir and others, as [Hide] describes. It fails if this process lacks the right, or
// if programs need dir.
func (p plan) with(dir string, others []string) (_ plan, err error) {
	if !hasCapability(unix.CAP_SYS_ADMIN) {
		return p, errors.New("this process lacks CAP_SYS_ADMIN")
	}
	if needed := neededIn(dir); needed != "" {
		return p, fmt.Errorf("jobs need %s, which is in %s", needed, dir)
	}
	p.version++
	p.paths = append(slices.Clip(p.paths), realPath(dir))
	for _, path := range others {
		if path != "" && neededIn(path) == "" {
			p.paths = append(p.paths, realPath(path))
		}
	}
	if p.origin == nil {
		p.origin, err = openOrigin()
	}
	return p, err
}

// try applies p to a thread that then ends, to learn whether the threads that start programs could follow it.
func (p plan) try() (err error) {
	var wg sync.WaitGroup
	wg.Go(func() { onOwnThread(func() { err = new(view).follow(p) }) }) // Ends after a few system calls.
	wg.Wait()
	return err
}

// neededIn returns a path in dir that programs need, or "". A working directory there would also lead past the cover.
func neededIn(dir string) string {
	program, _ := os.Executable() // The shim is beside it.
	home, _ := os.UserHomeDir()   // Without one, programs need none.
	for _, path := range []string{".", os.TempDir(), home, program} {
		if path != "" && isWithin(path, dir) {
			return realPath(path)
		}
	}
	return ""
}
