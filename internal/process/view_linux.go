package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// A view is the mount namespace and the capabilities that one thread passes on to the shims that it starts. Only that
// thread uses it, see onOwnThread.
type view struct {
	version      int // That of the plan that the thread follows.
	hasNamespace bool
}

// onOwnThread calls f on a thread that ends with the calling goroutine, so f may change it. That is never the main
// thread, which cannot end, and which /proc/self describes.
func onOwnThread(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() != unix.Getpid() {
		f()
		return
	}
	defer runtime.UnlockOSThread()
	var wg sync.WaitGroup
	wg.Go(func() { onOwnThread(f) }) // Ends with f.
	wg.Wait()
}

// update brings the view up to date. After an error, the thread must start no program until an update succeeds.
func (v *view) update() error {
	if err := v.follow(currentPlan()); err != nil {
		return fmt.Errorf("hide the keys of the node: %w", err)
	}
	return nil
}

// follow gives the calling thread the view of p.
func (v *view) follow(p plan) (err error) {
	if p.version == v.version {
		return nil
	}
	switch {
	case len(p.paths) > 0:
		err = errors.Join(v.cover(p), withhold(uncovering...))
	case p.withholdsAdmin:
		err = withhold(unix.CAP_SYS_ADMIN)
	}
	if err == nil {
		v.version = p.version
	}
	return err
}

// cover moves the calling thread into a new mount namespace, and covers the paths of p there.
func (v *view) cover(p plan) error {
	if v.hasNamespace && p.origin != nil {
		if err := p.origin.enter(); err != nil {
			return err
		}
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	v.hasNamespace = true
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil { // Mounts come in, and none gets out.
		return &os.PathError{Op: "mount", Path: "/", Err: err}
	}
	for _, path := range p.paths {
		if err := coverPath(path); err != nil {
			return &os.PathError{Op: "mount", Path: path, Err: err}
		}
	}
	return nil
}

// coverPath puts an empty directory or file over path, if programs could reach it.
func coverPath(path string) error {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return nil
	case err != nil:
		return errors.Unwrap(err)
	case info.IsDir() && !isDenied(path, unix.X_OK):
		return unix.Mount("tandem", path, "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0500")
	case info.Mode().IsRegular() && !isDenied(path, unix.R_OK):
		return unix.Mount(os.DevNull, path, "", unix.MS_BIND, "")
	}
	return nil
}

// isDenied reports whether the user of this process lacks a permission to path.
func isDenied(path string, permission uint32) bool {
	return errors.Is(unix.Access(path, permission), unix.EACCES)
}

// uncovering has the capabilities that lead past a cover. The kernel also keeps a program without them from the memory,
// the variables and the files of each process that has one, such as this process.
var uncovering = []uintptr{
	unix.CAP_SYS_ADMIN,       // umount and setns
	unix.CAP_SYS_PTRACE,      // /proc/PID/root and /proc/PID/mem
	unix.CAP_PERFMON,         // /proc/PID/environ
	unix.CAP_DAC_READ_SEARCH, // open_by_handle_at; root still reads all files with CAP_DAC_OVERRIDE
	unix.CAP_SYS_RAWIO,       // /proc/kcore
}

// withhold keeps the programs of the calling thread from getting these capabilities. The thread itself keeps them.
func withhold(capabilities ...uintptr) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	for _, c := range capabilities {
		sets[c/32].Inheritable &^= 1 << (c % 32) // That lowers the ambient capability, too.
		if os.Geteuid() != 0 {
			continue
		}
		// The programs of root get its whole bounding set. Old kernels do not know all capabilities.
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) {
			return fmt.Errorf("drop capabilities, which needs CAP_SETPCAP: %w", err)
		}
	}
	return os.NewSyscallError("capset", unix.Capset(&header, &sets[0]))
}

// hasCapability reports whether the calling thread has c.
func hasCapability(c uintptr) bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[c/32].Effective&(1<<(c%32)) != 0
}

// An origin is the mount namespace of this process, if the kernel does not pass its new mounts on to copies. systemd
// makes the kernel do so. Without that, a view is copied again after each change.
type origin struct {
	// These descriptors last as long as the process. Go's poller would take the events of an os.File.
	mounts, namespace, root, dir int
}

// openOrigin opens the mount namespace of this process. It returns nil if views need no origin, or if threads could not
// return to it.
func openOrigin() (*origin, error) {
	const table = "/proc/self/mountinfo"
	text, err := os.ReadFile(table)
	if err != nil || isRootShared(string(text)) || !hasCapability(unix.CAP_SYS_CHROOT) {
		return nil, err
	}
	var failures []error
	open := func(path string, mode int) int {
		fd, err := unix.Open(path, mode|unix.O_CLOEXEC, 0)
		if err != nil {
			failures = append(failures, &os.PathError{Op: "open", Path: path, Err: err})
		}
		return fd
	}
	o := &origin{mounts: open(table, unix.O_RDONLY), namespace: open("/proc/self/ns/mnt", unix.O_RDONLY), root: open("/", unix.O_PATH), dir: open(".", unix.O_PATH)}
	return o, errors.Join(failures...)
}

// isRootShared reports whether a table of mounts says that mounts below / reach other namespaces.
func isRootShared(table string) (isShared bool) {
	// Columns, see proc_pid_mountinfo(5).
	const (
		mountPoint = 4
		optional   = 6
	)
	for line := range strings.Lines(table) {
		if row := strings.Fields(line); len(row) > optional && row[mountPoint] == "/" {
			isShared = slices.ContainsFunc(row[optional:], func(field string) bool { return strings.HasPrefix(field, "shared:") })
		}
	}
	return isShared
}

// hasChanged reports whether something was mounted or unmounted since its last call. o may be nil.
func (o *origin) hasChanged() bool {
	if o == nil {
		return false
	}
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(o.mounts), Events: unix.POLLPRI}}, 0) // After an error, the next call sees the change.
	return n > 0
}

// enter moves the calling thread back to o, and to the root and the working directory of this process.
func (o *origin) enter() error {
	if err := unix.Setns(o.namespace, unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("setns", err)
	}
	return os.NewSyscallError("chroot", errors.Join(unix.Fchdir(o.root), unix.Chroot("."), unix.Fchdir(o.dir)))
}
