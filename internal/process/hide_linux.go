package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// trials has, for each method, whether this process can use it. That does not change while it runs.
var trials = map[shim.Method]func() error{
	shim.MountNamespace: sync.OnceValue(tryMountNamespace),
	shim.UserNamespace:  sync.OnceValue(tryUserNamespace),
	shim.Landlock:       sync.OnceValue(func() error { return try(shim.Landlock, nil) }),
}

// methodNames are for errors.
var methodNames = map[shim.Method]string{shim.MountNamespace: "mount namespace", shim.UserNamespace: "user namespace", shim.Landlock: "Landlock"}

func tryMountNamespace() error {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	if err != nil || sets[0].Effective&(1<<unix.CAP_SYS_ADMIN) == 0 {
		return errors.New("this process lacks CAP_SYS_ADMIN")
	}
	return tryCover(shim.MountNamespace)
}

func tryUserNamespace() error {
	if os.Geteuid() == 0 {
		return errors.New("root would lose its rights there")
	}
	return tryCover(shim.UserNamespace)
}

// tryCover covers a directory that every system has. Some allow a namespace, but no mount in it.
func tryCover(m shim.Method) error {
	const dir = "/dev"
	var info unix.Stat_t
	if err := unix.Stat(dir, &info); err != nil {
		return &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	return try(m, []secret{{id: idOf(&info), path: dir, isDir: true}})
}

// try has a shim hide secrets and exit.
func try(m shim.Method, secrets []secret) error {
	f, err := findFeatures()
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(context.Background(), shimTimeout)
	defer stop()
	cmd := exec.CommandContext(ctx, f.shim)
	cmd.SysProcAttr = new(syscall.SysProcAttr)
	cmd.Args = nil
	given, err := (&view{method: m, secrets: secrets, hiding: new(Hiding)}).apply(cmd)
	if err != nil {
		return err
	}
	defer closeAll(given)
	out, err := cmd.CombinedOutput()
	if text := bytes.TrimSpace(out); err != nil && len(text) > 0 {
		return errors.New(string(text))
	}
	return err
}

// method returns the best way to hide secrets from the programs of u, which may be nil.
func (h *Hiding) method(u *User) (shim.Method, error) {
	methods := []shim.Method{shim.MountNamespace}
	if !u.isOther() { // A user namespace has no other ids.
		methods = append(methods, shim.UserNamespace)
	}
	if !h.AvoidsLandlock && (u == nil || int(u.UID) == os.Geteuid()) { // Permissions keep other users out, at no price.
		methods = append(methods, shim.Landlock)
	}
	var failures []string
	for _, m := range methods {
		err := trials[m]()
		if err == nil {
			return m, nil
		}
		failures = append(failures, methodNames[m]+": "+err.Error())
	}
	return "", errors.New(strings.Join(failures, "; "))
}

// A view is what the programs of one shim see. The nil view hides nothing.
type view struct {
	hiding  *Hiding
	method  shim.Method // It is empty if there is none, and why then says why.
	why     error
	secrets []secret // None is in another.
	// lacksStandIn says that programs may use StandIn.Otherwise.
	lacksStandIn bool
}

// view returns the view for programs with r that start now. r may be nil.
func (r *Restrictions) view() (*view, error) {
	if r == nil || r.Hiding == nil {
		return nil, nil
	}
	v, err := r.Hiding.view(r.User)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotHidden, err)
	}
	if v.method == "" || len(v.secrets) == 0 {
		return nil, nil
	}
	return v, nil
}

var errNotHidden = errors.New("hide the keys of the node")

// view finds the secrets, and chooses a method if there are any.
func (h *Hiding) view(u *User) (*view, error) {
	v := &view{hiding: h}
	found, err := h.Secrets.find(false)
	if err != nil || !slices.ContainsFunc(found, isSecret) {
		return v, err
	}
	v.method, v.why = h.method(u)
	if v.hasNamespace() {
		if h.Secrets.lacksPlaces() {
			found, err = h.Secrets.find(true)
		}
		v.choose(found)
		return v, err
	}
	v.lacksStandIn = h.StandIn != nil && h.StandIn.Otherwise != ""
	v.choose(slices.DeleteFunc(slices.Clone(found), func(s secret) bool { return s.isPlace }))
	if v.method == shim.Landlock {
		v.choose(slices.DeleteFunc(found, func(s secret) bool { return s.isPlace && !v.mayHideForFree(s.path) }))
	}
	return v, nil
}

// choose makes v hide those of found that programs may not use. found is sorted by path.
func (v *view) choose(found []secret) {
	h := v.hiding
	lent := h.Lent
	if v.lacksStandIn {
		lent = append(slices.Clip(lent), realPath(h.StandIn.Otherwise))
	}
	v.secrets = nil
	for _, s := range found {
		isNeeded := slices.ContainsFunc(h.Needed, func(path string) bool { return s.isDir && holds(s.path, path) })
		isLent := slices.ContainsFunc(lent, func(path string) bool { return holds(s.path, path) || holds(path, s.path) })
		isUsable := isNeeded || isLent || slices.Contains(h.Shown, s.path)
		if !isUsable && !v.hides(s.path) {
			v.secrets = append(v.secrets, s)
		}
	}
}

func (v *view) hasNamespace() bool {
	return v.method == shim.MountNamespace || v.method == shim.UserNamespace
}

// hides reports whether path is a secret of v, or is in one.
func (v *view) hides(path string) bool {
	return slices.ContainsFunc(v.secrets, func(s secret) bool { return holds(s.path, path) })
}

// resolved returns h with the paths that views need: without symbolic links, and with all that programs need.
func (h *Hiding) resolved() *Hiding {
	program, _ := os.Executable() // The shim is beside it.
	home, _ := os.UserHomeDir()   // Without one, programs need none.
	r := *h
	r.Needed = mapPaths(append([]string{".", os.TempDir(), home, program}, h.Needed...), realPath)
	r.Lent = mapPaths(h.Lent, realPath)
	// Kubernetes makes each file of a secret a link, and programs look for the link.
	r.Shown = mapPaths(h.Shown, func(file string) string { return filepath.Join(realPath(filepath.Dir(file)), filepath.Base(file)) })
	r.Shown = append(r.Shown, mapPaths(h.Shown, realPath)...)
	return &r
}

// mapPaths returns the results of f for the paths that are not empty, each once.
func mapPaths(paths []string, f func(string) string) (mapped []string) {
	for _, path := range paths {
		if path != "" && !slices.Contains(mapped, f(path)) {
			mapped = append(mapped, f(path))
		}
	}
	return mapped
}

// prepare readies h for the programs of u, which may be nil.
func (h *Hiding) prepare(u *User) error {
	*h = *h.resolved()
	v, err := h.view(u)
	if err != nil || v.method != shim.Landlock {
		return err
	}
	return v.makeRoom()
}

// Outlook says what h does for the programs of u, which may be nil.
func (h *Hiding) Outlook(u *User) (o Outlook) {
	v, _ := h.resolved().view(u) // After an error, no program starts.
	o.Why, o.LacksStandIn = v.why, v.lacksStandIn
	switch v.method {
	case "":
		for _, s := range v.secrets {
			o.Exposed = append(o.Exposed, s.path)
		}
	case shim.Landlock:
		o.Closed = slices.DeleteFunc(v.closedDirs(), func(dir string) bool { return unix.Access(dir, unix.W_OK) != nil })
		for _, s := range v.secrets {
			if slices.ContainsFunc(o.Closed, func(dir string) bool { return holds(dir, s.path) }) {
				o.Closing = append(o.Closing, s.path)
			}
		}
	case shim.MountNamespace, shim.UserNamespace: // These hide all, and close nothing.
	}
	return o
}

// apply makes cmd, a shim that is yet to start, take the view v first. The caller closes given after the start.
func (v *view) apply(cmd *exec.Cmd) (given *os.File, err error) {
	if v == nil {
		return nil, nil
	}
	switch v.method {
	case shim.Landlock:
		given, err = v.ruleset(cmd.Path)
	case shim.UserNamespace:
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER | unix.CLONE_NEWNS
		cmd.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
		given, err = v.coverList()
	default:
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWNS
		given, err = v.coverList()
	}
	if err != nil {
		return nil, err
	}
	var then []string
	if len(cmd.Args) > 0 {
		then = append([]string{cmd.Path}, cmd.Args...)
	}
	cmd.Args = shim.HidingArgv(v.method, 3+len(cmd.ExtraFiles), os.Geteuid(), os.Getegid(), then...)
	cmd.ExtraFiles = append(cmd.ExtraFiles, given)
	return given, nil
}

// startIn starts cmd, a shim, with the view v. It runs on the spawner.
func startIn(v *view, cmd *exec.Cmd) error {
	given, err := v.apply(cmd)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotHidden, err)
	}
	defer closeAll(given)
	return cmd.Start()
}

// notHidden returns the error for the value of [shim.NotHidden].
func notHidden(errno uint32) error {
	return fmt.Errorf("%w: %w", errNotHidden, cmp.Or(syscall.Errno(errno), syscall.EIO))
}

// key returns the key of v.
func (v *view) key() viewKey {
	if v == nil || v.hasNamespace() {
		return v.keyWith(nil)
	}
	return v.keyWith(v.closedDirs())
}

// parentKey is the key of v for a [Parent]. It ignores new files in closed directories: they may come all the time, and
// each outdated parent stays until its last fork has ended.
func (v *view) parentKey() viewKey { return v.keyWith(nil) }

// keyWith returns a key of v that also changes with each of dirs.
func (v *view) keyWith(dirs []string) viewKey {
	if v == nil {
		return ""
	}
	var key []byte
	changing := slices.Concat(v.hiding.Shown, dirs)
	if v.hasNamespace() {
		key = fmt.Append(key, mountsVersion())
		if in := v.hiding.StandIn; in != nil {
			changing = append(changing, in.Dir)
		}
	}
	for _, s := range v.secrets {
		key = append(append(key, 0), s.path...)
		if v.hasNamespace() { // A cover goes with the file that is replaced.
			key = fmt.Append(key, s.id)
		}
	}
	for _, path := range changing {
		var info unix.Stat_t
		_ = unix.Stat(path, &info) // A missing file has the time 0.
		key = fmt.Append(key, info.Ino, info.Ctim)
	}
	return viewKey(key)
}
