package process

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

func (r Restrictions) prepareSystem() error {
	isSet := func(name string) bool { return os.Getenv(name) != "" }
	if r.Inherit != nil || slices.ContainsFunc(r.Withhold, isSet) { // Programs of the same user could otherwise read the variables in /proc.
		if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
			return os.NewSyscallError("prctl", err)
		}
	}
	if r.Hiding != nil {
		if err := r.Hiding.prepare(r.User); err != nil {
			return err
		}
	}
	if r.User.isOther() {
		return r.User.check()
	}
	return nil
}

// take gives a a tag, and the user and control groups that r asks for. r may be nil.
func (a *reservation) take(r *Restrictions) (err error) {
	a.tag = tags.take()
	if r == nil {
		return nil
	}
	if r.User.isOther() {
		if a.User, a.claim, err = r.User.claim(); err != nil {
			return err
		}
	}
	for _, l := range []shim.Limit{{Resource: Memory, Max: r.Memory}, {Resource: Processes, Max: r.Processes}} {
		if l.Max == 0 {
			continue
		}
		if l.Group, l.IsV1, err = groupFor(l.Resource, a.tag); err != nil {
			return err
		}
		a.Limits = append(a.Limits, l)
		if err := l.Create(); err != nil {
			return err
		}
	}
	return nil
}

// removeGroups removes the control groups, and releases the tag that names them.
func (a *reservation) removeGroups() {
	a.Limits.Remove()
	if !a.hasSurvivors {
		tags.release(a.tag)
	}
}

// reportTimeout is how long the last records of a shim may take to be read.
const reportTimeout = 5 * time.Second

// Exceeded returns the resource whose limit the tree has exceeded, or 0. Such a tree is about to be
// killed, if it still runs.
func (t *Tree) Exceeded() Resource {
	if r := t.knownExceeded(); r != 0 || !t.hasLostGroups() {
		return r
	}
	select { // Only the shim's report says now why it has ended the tree.
	case <-t.done:
	case <-time.After(reportTimeout):
	}
	return t.knownExceeded()
}

// hasLostGroups reports whether the shim has begun to remove the control groups, with their counts.
func (t *Tree) hasLostGroups() bool {
	return slices.ContainsFunc(t.reservation.Limits, func(l shim.Limit) bool {
		_, err := os.Stat(l.Group)
		return err != nil
	})
}

// knownExceeded returns the resource whose limit is exceeded according to the control groups and the records read so
// far, or 0.
func (t *Tree) knownExceeded() Resource {
	if r := t.reservation.Limits.Exceeded(); r != 0 {
		return r
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.exit.Exceeded
}

// check returns an error if this process cannot run and end programs as u.
func (u *User) check() error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	var missing []string
	for _, c := range shim.UserCapabilities {
		if sets[0].Effective&(1<<c.Number) == 0 {
			missing = append(missing, c.Name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("this process lacks %s; run it as root, or with these capabilities, as by AmbientCapabilities= of systemd", strings.Join(missing, ", "))
	}
	for _, i := range []uint32{0, u.count - 1} {
		one := u.at(i)
		if err := one.Do(func() error { return hasIDs(one) }); err != nil {
			return err
		}
	}
	return nil
}

// hasIDs returns an error unless the calling thread uses files as u.
func hasIDs(u *shim.User) error {
	uid, _ := unix.SetfsuidRetUid(-1) // An invalid id changes nothing.
	gid, _ := unix.SetfsgidRetGid(-1)
	if uid != int(u.UID) || gid != int(u.GID) {
		return fmt.Errorf("the ids %d:%d do not exist in the user namespace of this process; see /proc/self/uid_map", u.UID, u.GID)
	}
	return nil
}

// claim returns the ids for a new tree. If u is a range, no other tree gets them until lock is closed.
// The lock is the name of an abstract socket, so it also holds for other processes, and ends with this one.
func (u *User) claim() (_ *shim.User, lock io.Closer, _ error) {
	if !u.IsRange() {
		return u.at(0), nil, nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socket", err)
	}
	socket, first := os.NewFile(uintptr(fd), "lock"), rand.Uint32N(u.count)
	for i := range u.count {
		one := u.at((first + i) % u.count)
		err = unix.Bind(fd, &unix.SockaddrUnix{Name: "@tandem-user-" + strconv.FormatUint(uint64(one.UID), 10)})
		if err == nil {
			return one, socket, nil
		} else if !errors.Is(err, unix.EADDRINUSE) {
			return nil, nil, errors.Join(os.NewSyscallError("bind", err), socket.Close())
		}
	}
	return nil, nil, errors.Join(fmt.Errorf("all user ids from %d to %d are in use; give a larger range", u.UID, u.UID+u.count-1), socket.Close())
}

// Access returns an error if programs of u, which may be nil, lack the permission to a file: 4 to read it,
// 1 to execute or enter it.
func (u *User) Access(path string, permission os.FileMode) error {
	access := func() error {
		if err := unix.Faccessat2(unix.AT_FDCWD, path, uint32(permission), unix.AT_EACCESS); errors.Is(err, unix.EACCES) || errors.Is(err, unix.ENOENT) {
			return &os.PathError{Op: "access", Path: path, Err: err}
		}
		return nil // Kernels before Linux 5.8 cannot tell.
	}
	if !u.isOther() {
		return access()
	}
	return u.at(0).Do(func() error { // Do has locked the thread, and unix.Setgroups changes only that.
		before, err := unix.Getgroups()
		if err != nil {
			return err
		}
		groups := make([]int, len(u.Groups))
		for i, id := range u.Groups {
			groups[i] = int(id)
		}
		if err := unix.Setgroups(groups); err != nil {
			return os.NewSyscallError("setgroups", err)
		}
		return errors.Join(access(), unix.Setgroups(before))
	})
}
