package shim

import (
	"errors"
	"io"
	"os"
	"path"
	"strconv"
	"syscall"
	"unsafe"
)

const (
	restrictSelf = 446      // The number of the system call landlock_restrict_self.
	onlyPath     = 0x200000 // O_PATH
	dropBound    = 24       // PR_CAPBSET_DROP
	sysAdmin     = 21       // CAP_SYS_ADMIN
)

// uncovering has the capabilities that lead past a cover. The kernel also keeps a program without them from the memory,
// the variables and the files of each process that has one, such as the host.
var uncovering = [...]uintptr{
	sysAdmin, // umount and setns
	19,       // CAP_SYS_PTRACE: /proc/PID/root and /proc/PID/mem
	38,       // CAP_PERFMON: /proc/PID/environ
	2,        // CAP_DAC_READ_SEARCH: open_by_handle_at; root still reads all files with CAP_DAC_OVERRIDE
	17,       // CAP_SYS_RAWIO: /proc/kcore
}

// runHiding carries out the arguments that follow [Hiding]. It does not return.
func runHiding(args []string) {
	const fixed = 4 // See HidingArgv.
	err := errUsage
	if len(args) >= fixed {
		err = hide(Method(args[0]), args[1], args[2], args[3])
	}
	if err == nil && len(args) > fixed {
		err = syscall.Exec(args[fixed], args[fixed+1:], os.Environ())
	}
	if err == nil {
		syscall.Exit(0)
	}
	_, _ = os.Stderr.WriteString(err.Error() + "\n")
	if len(args) > fixed {
		errno, _ := errors.AsType[syscall.Errno](err)
		report(nil, NotHidden, uint32(errno))
	}
	syscall.Exit(1)
}

// hide restricts the calling thread, see [HidingArgv].
func hide(m Method, descriptor, uid, gid string) error {
	fd, err := strconv.Atoi(descriptor)
	if err != nil {
		return errUsage
	}
	given := os.NewFile(uintptr(fd), "covers")
	defer given.Close()
	switch m {
	case Landlock:
		err = enterDomain(fd)
	case UserNamespace:
		if err = mapIDs(uid, gid); err == nil {
			err = coverAll(given)
		}
	case MountNamespace:
		if err = coverAll(given); err == nil && os.Geteuid() == 0 {
			err = lowerBounds()
		}
	default:
		err = errUsage
	}
	if err != nil {
		return err
	}
	return dropUncovering()
}

// enterDomain applies a ruleset of Landlock.
func enterDomain(ruleset int) error {
	if err := prctl(noNewPrivileges, 1, 0); err != nil {
		return os.NewSyscallError("prctl", err)
	}
	if _, _, errno := syscall.RawSyscall(restrictSelf, uintptr(ruleset), 0, 0); errno != 0 {
		return os.NewSyscallError("landlock_restrict_self", errno)
	}
	return nil
}

// mapIDs gives this process its earlier ids in its new user namespace. The host cannot do that if it keeps other processes
// from its memory, because its child inherits that until it runs the shim.
func mapIDs(uid, gid string) error {
	for _, file := range [][2]string{{"setgroups", "deny"}, {"uid_map", uid + " " + uid + " 1"}, {"gid_map", gid + " " + gid + " 1"}} {
		if err := os.WriteFile("/proc/self/"+file[0], []byte(file[1]), 0); err != nil {
			return err
		}
	}
	return nil
}

// coverAll mounts the covers that a file describes.
func coverAll(list io.Reader) error {
	text, err := io.ReadAll(list)
	if err != nil {
		return err
	}
	covers, err := parseCovers(string(text))
	if err != nil {
		return err
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, ""); err != nil { // Mounts come in, and none gets out.
		return &os.PathError{Op: "mount", Path: "/", Err: err}
	}
	defer syscall.Umask(syscall.Umask(0))
	for _, c := range covers {
		if err := c.mount(); err != nil {
			return &os.PathError{Op: "cover", Path: c.Path, Err: errnoOf(err)}
		}
	}
	return nil
}

// mount puts a new directory or an empty file over the path of c.
func (c Cover) mount() error {
	fd, err := syscall.Open(c.Path, onlyPath|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	var info syscall.Stat_t
	if err := syscall.Fstat(fd, &info); err != nil {
		return err
	}
	if info.Ino != c.Inode {
		return syscall.ESTALE
	}
	target := "/proc/self/fd/" + strconv.Itoa(fd)
	if info.Mode&syscall.S_IFMT != syscall.S_IFDIR {
		return syscall.Mount(os.DevNull, target, "", syscall.MS_BIND, "")
	}
	const flags = syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC
	if len(c.Files) == 0 {
		return syscall.Mount("tandem", target, "tmpfs", flags|syscall.MS_RDONLY, "mode=0555")
	}
	if err := syscall.Mount("tandem", target, "tmpfs", flags, "mode=0755"); err != nil {
		return err
	}
	for _, f := range c.Files {
		if err := f.writeIn(c.Path); err != nil {
			return err
		}
	}
	return syscall.Mount("", c.Path, "", flags|syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, "")
}

// writeIn creates f in dir. It replaces no file, whatever dir leads to by now.
func (f File) writeIn(dir string) error {
	name := path.Join(dir, f.Name)
	if err := os.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	w, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.Mode)
	if err != nil {
		return err
	}
	_, err = w.WriteString(f.Content)
	return errors.Join(err, w.Close())
}

// lowerBounds keeps the programs of root, which get its whole bounding set, from the uncovering capabilities.
func lowerBounds() error {
	for _, c := range uncovering {
		if err := prctl(dropBound, c, 0); err != nil && !errors.Is(err, syscall.EINVAL) { // Old kernels do not know all.
			return os.NewSyscallError("drop capabilities, which needs CAP_SETPCAP", err)
		}
	}
	return nil
}

// dropUncovering takes the uncovering capabilities from the calling thread. That lowers the ambient ones, too.
func dropUncovering() error {
	header := struct{ version, pid uint32 }{version: 0x20080522} // _LINUX_CAPABILITY_VERSION_3
	var sets [2][3]uint32                                        // The low and high halves of the effective, permitted and inheritable set.
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CAPGET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets)), 0); errno != 0 {
		return os.NewSyscallError("capget", errno)
	}
	for _, c := range uncovering {
		for i := range sets[c/32] {
			sets[c/32][i] &^= 1 << (c % 32)
		}
	}
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets)), 0); errno != 0 {
		return os.NewSyscallError("capset", errno)
	}
	return nil
}
