package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/base/statedir"
)

// Landlock can only allow, and a rule for a directory applies to all below it. So the directories above a secret are
// closed: they get no rule, and each of their other entries gets one.

// Rights of Landlock. Listing and creating directories stay allowed everywhere, because neither shows or replaces a secret.
// A closed directory can get no other right that programs have use for: with it, they could read a secret, overwrite it
// with a key of their own, or put another file or link in its place.
const (
	fileRights = unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_TRUNCATE
	allRights  = fileRights | unix.LANDLOCK_ACCESS_FS_REFER | unix.LANDLOCK_ACCESS_FS_REMOVE_DIR | unix.LANDLOCK_ACCESS_FS_REMOVE_FILE |
		unix.LANDLOCK_ACCESS_FS_MAKE_REG | unix.LANDLOCK_ACCESS_FS_MAKE_SYM |
		unix.LANDLOCK_ACCESS_FS_MAKE_FIFO | unix.LANDLOCK_ACCESS_FS_MAKE_SOCK | unix.LANDLOCK_ACCESS_FS_MAKE_CHAR | unix.LANDLOCK_ACCESS_FS_MAKE_BLOCK
)

// knownRights returns those of allRights that the kernel knows.
func knownRights() (uint64, error) {
	switch version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION); {
	case errno != 0:
		return 0, os.NewSyscallError("landlock_create_ruleset", errno)
	case version == 1:
		return 0, errors.New("before Linux 5.19, it keeps programs from moving files")
	case version == 2:
		return allRights &^ unix.LANDLOCK_ACCESS_FS_TRUNCATE, nil
	}
	return allRights, nil
}

// closedDirs returns the directories above the secrets of v, sorted.
func (v *view) closedDirs() (dirs []string) {
	for _, s := range v.secrets {
		for dir := s.path; dir != "/"; {
			dir = filepath.Dir(dir)
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// mayHideForFree reports whether a place can be hidden besides the secrets of v without closing another directory. That
// of the stand-in cannot, because programs need its other files.
func (v *view) mayHideForFree(place string) bool {
	if in := v.hiding.StandIn; in != nil && realPath(in.Dir) == place {
		return false
	}
	return slices.Contains(v.closedDirs(), filepath.Dir(place))
}

// ruleset returns a ruleset that allows all but the secrets of v. program is the shim.
func (v *view) ruleset(program string) (*os.File, error) {
	known, err := knownRights()
	if err != nil {
		return nil, err
	}
	attr := unix.LandlockRulesetAttr{Handled_access_fs: known}
	fd, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr.Handled_access_fs), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("landlock_create_ruleset", errno)
	}
	r := rules{fd: fd, denied: make(map[fileID]bool)}
	for _, s := range v.secrets {
		r.denied[s.id] = true
	}
	var allowed []string
	for _, dir := range v.closedDirs() {
		var info unix.Stat_t
		if err := unix.Stat(dir, &info); err != nil {
			return nil, errors.Join(&os.PathError{Op: "stat", Path: dir, Err: err}, unix.Close(int(fd)))
		}
		r.denied[idOf(&info)] = true
		entries, _ := os.ReadDir(dir) // If it cannot be listed, programs get only what they are known to need.
		for _, e := range entries {
			allowed = append(allowed, filepath.Join(dir, e.Name()))
		}
	}
	for _, path := range slices.Concat(allowed, v.hiding.Needed, v.hiding.Lent) {
		if !v.hides(path) {
			r.allow(path, unix.O_NOFOLLOW, known) // A link is judged by where it leads.
		}
	}
	for _, path := range v.hiding.Shown {
		if v.hides(path) { // No program can have made this a link.
			r.allow(path, 0, unix.LANDLOCK_ACCESS_FS_READ_FILE)
		}
	}
	r.allow(program, 0, unix.LANDLOCK_ACCESS_FS_READ_FILE) // An update may have removed its name.
	return os.NewFile(fd, "ruleset"), nil
}

// rules is a ruleset that is being filled.
type rules struct {
	fd uintptr
	// denied has the secrets and the closed directories. A rule belongs to the inode, which a mount may show elsewhere, too.
	denied map[fileID]bool
}

// allow grants rights to path, which it opens with flags. After a failure, as for a file that has just gone, programs
// lack them.
func (r rules) allow(path string, flags int, rights uint64) {
	fd, err := unix.Open(path, flags|unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer func() { _ = unix.Close(fd) }()
	var info unix.Stat_t
	if unix.Fstat(fd, &info) != nil || r.denied[idOf(&info)] {
		return
	}
	if info.Mode&unix.S_IFMT != unix.S_IFDIR {
		rights &= fileRights
	}
	rule := unix.LandlockPathBeneathAttr{Allowed_access: rights, Parent_fd: int32(fd)}
	_, _, _ = unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, r.fd, unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
}

// makeRoom creates the directories that programs expect. In a closed one, a program cannot use those that it creates itself.
// If the temporary directory is closed, this process and its programs get one in it.
func (v *view) makeRoom() error {
	closed := v.closedDirs()
	if home, err := os.UserHomeDir(); err == nil && slices.Contains(closed, realPath(home)) {
		makeOwnDir(filepath.Join(home, ".cache"))
		makeOwnDir(filepath.Join(home, ".local", "share"))
	}
	if tmp := realPath(os.TempDir()); !slices.Contains(closed, tmp) || unix.Access(tmp, unix.W_OK) != nil {
		return nil
	}
	dir := filepath.Join(os.TempDir(), "tandem-tmp-"+strconv.Itoa(os.Geteuid()))
	if err := statedir.MakePrivate(dir); err != nil {
		return fmt.Errorf("make a temporary directory for programs: %w", err)
	}
	return errors.Join(os.Chmod(dir, os.ModeSticky|0o777), os.Setenv("TMPDIR", dir)) // It also serves programs of other users.
}
