package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit/forbid"
)

func TestHiding_keepsOnlyTheSecretsFromPrograms(t *testing.T) {
	t.Parallel()
	ownMounts := &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS} // Go makes the mounts private.
	plain := new(syscall.SysProcAttr)
	if os.Geteuid() == 0 {
		plain.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	// The units of systemd give a node these.
	ofUnit := &syscall.SysProcAttr{Credential: plain.Credential, AmbientCaps: []uintptr{unix.CAP_SYS_ADMIN, unix.CAP_SETUID, unix.CAP_SETGID, unix.CAP_KILL}}
	for name, c := range map[string]struct {
		attr   *syscall.SysProcAttr
		method shim.Method
		mounts string // Those of a machine with systemd are shared, and those of others are private.
	}{
		"root with shared mounts":  {ownMounts, shim.MountNamespace, "shared"},
		"root with private mounts": {ownMounts, shim.MountNamespace, "private"},
		"unit":                     {ofUnit, shim.MountNamespace, ""},
		"user":                     {plain, shim.UserNamespace, ""},
		"user in a container":      {plain, shim.Landlock, ""},
		"root in a container":      {new(syscall.SysProcAttr), shim.Landlock, ""},
		"nothing works":            {plain, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			probe := exec.CommandContext(t.Context(), "true")
			switch c.method {
			case shim.UserNamespace:
				probe = exec.CommandContext(t.Context(), "unshare", "--user", "--map-root-user", "--mount", "true")
			case shim.MountNamespace:
				probe = exec.CommandContext(t.Context(), "unshare", "--mount", "true")
			case shim.Landlock:
				forbid.NeedLandlock(t)
				forbid.Namespaces(t)
			default:
				forbid.Namespaces(t)
				forbid.Landlock(t)
			}
			probe.SysProcAttr = c.attr
			if err := probe.Run(); err != nil {
				t.Skipf("it needs the right to run %v in this way: %v", probe.Args, err)
			}
			dir, err := os.MkdirTemp("", "hide-") //nolint:usetesting // That of the test is closed to other users.
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(dir)
			if user := c.attr.Credential; user != nil {
				if err := os.Chown(dir, int(user.Uid), int(user.Gid)); err != nil {
					t.Fatal(err)
				}
			}
			host, out := process("hider", c.attr)
			host.Dir = dir
			host.Env = append(host.Env, "METHOD="+string(c.method), "MOUNTS="+c.mounts, "HOME="+dir, "TMPDIR="+dir)
			if err := host.Run(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

func init() { programs["hider"] = hider }

// hider hides files in its working directory, which is its home, and checks what programs see.
func hider() (err error) {
	method, mounts := shim.Method(os.Getenv("METHOD")), os.Getenv("MOUNTS")
	if mounts == "shared" {
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, "")
	}
	write := func(file, text string) error {
		return errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file))
	}
	for _, file := range []string{"up/state/key", "token", "app/keys/node", "up/place/key"} {
		err = errors.Join(err, write(file, "secret"))
	}
	for _, file := range []string{"up/state/ca", "up/plain", "work/plain", "app/code", "lent/key", "spare/place/plain"} {
		err = errors.Join(err, write(file, "plain"))
	}
	secrets := new(Secrets)
	defer secrets.Close()
	secrets.Add("up/state", "token", "missing", ".", "app", "app/keys", "lent", "logins/file", "")
	secrets.AddPlaces("logins", "up/place", "spare/place")
	standIn := &StandIn{Dir: "logins", Files: func() map[string][]byte { return map[string][]byte{"copy": []byte("plain")} }}
	// With Inherit, this process is not dumpable, and so cannot give a user namespace its ids.
	r := &Restrictions{Inherit: []string{"*"}, Hiding: &Hiding{Secrets: secrets, Needed: []string{"app/code"}, Lent: []string{"lent"}, Shown: []string{"up/state/ca"}, StandIn: standIn}}
	if err = errors.Join(err, r.Prepare()); err != nil {
		return err
	}
	g := NewGroup()
	defer g.Close(context.Background())
	run := func(script string) error {
		return errors.Join(runScript(g, r, script, true), runScript(g, r, script, false))
	}
	got, why := r.Hiding.method(nil)
	outlook := r.Hiding.Outlook(nil)
	switch {
	case got != method:
		return fmt.Errorf("the method is %q: %w", got, why)
	case isExposed(outlook, "up/state/key") != (method == ""), isExposed(outlook, "lent/key"):
		return fmt.Errorf("exposed are %v", outlook.Exposed)
	case slices.Contains(outlook.Closed, realPath(".")) != (method == shim.Landlock):
		return fmt.Errorf("closed are %v", outlook.Closed)
	case method == "":
		return run("test -s token")
	}
	const isHidden = `
		umount */state token 2>/dev/null || true
		for file in */state/key up/place/key token app/keys/node logins/file /proc/$HOST/cwd/token /proc/$HOST/environ; do
			test -z "$(cat $file 2>/dev/null)" || { echo reads $file; exit 1; }
		done
		for dir in */state app/keys; do
			rm -f $dir/node 2>/dev/null || true
			if (echo >$dir/new || ln -s /dev/null $dir/new || mv work/plain $dir/new) 2>/dev/null; then echo changes $dir; exit 1; fi
		done
		(echo mine >app/keys/node || ln app/keys/node work/link || mv app/keys app/other) 2>/dev/null && { echo takes a key; exit 1; }
		for set in $(sed -nE 's/^Cap(Inh|Prm|Amb):.//p' /proc/$$/status /proc/$PPID/status); do
			test $((0x$set & UNCOVERING)) = 0 || { echo has the capabilities $set; exit 1; }
		done
	`
	const works = `
		test "$(cat up/state/ca up/plain app/code lent/key)" = plainplainplainplain
		test "$(id -u):$(id -g)" = $IDS
		test $(id -u) = 0 || grep -q 'CapPrm:.0*$' /proc/self/status
		mkdir -p work/a ~/.cache/b; echo >work/a/file; ln -f work/a/file ~/.cache/b; cat ~/.cache/b/file
		file=$(mktemp); echo >$file; cat $file; rm $file
	`
	err = errors.Join(
		run(isHidden+works),
		run("mkdir -p ~/.tool/cache"), run("echo >~/.tool/cache/file; cat ~/.tool/cache/file"),
		checkOutdated(g, r, true, func() error { return write("up/state/ca", "plain") }),
		write("up/state/key", "another secret"), write("token", "another secret"), write("logins/file", "secret"), write("later", "plain"),
		run(isHidden+"cat later"),
		os.Rename("up", "moved"), // As a program can, unless Landlock hides the secret.
		run(isHidden),
	)
	if _, gone := os.Stat("app/keys/node"); gone != nil {
		return gone
	}
	if method == shim.Landlock {
		err = errors.Join(err, run("echo >work/new; cat spare/place/plain"), checkOutdated(g, r, false, func() error { return write("newer", "plain") }))
	} else {
		err = errors.Join(err, run("cat logins/copy; echo >~/new; rm ~/new"))
	}
	if mounts != "" {
		err = errors.Join(err, unix.Mount("work", "work", "tmpfs", 0, ""), write("work/mounted", "plain"), run(isHidden+"cat work/mounted"))
	}
	return err
}

// uncovering has the capabilities with which a program would get past each way of hiding.
const uncovering uint64 = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_SYS_PTRACE | 1<<unix.CAP_PERFMON | 1<<unix.CAP_DAC_READ_SEARCH | 1<<unix.CAP_SYS_RAWIO

// checkOutdated returns an error unless want says whether change outdates a parent.
func checkOutdated(g *Group, r *Restrictions, want bool, change func() error) error {
	answers, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	p, err := g.StartParent(context.Background(), Command{Path: "true", Restrictions: r}, answers)
	if err != nil {
		return err
	}
	<-p.Done()
	if err := change(); err != nil || p.IsOutdated() == want {
		return err
	}
	return fmt.Errorf("a parent is outdated: %t, want %t", !want, want)
}

// runScript runs a script with a lasting shim or with one of its own, and returns an error unless it succeeds.
func runScript(g *Group, r *Restrictions, script string, isLasting bool) error {
	c := Command{Path: "sh", Args: []string{"-ec", script}, Restrictions: r}
	c.Env = []string{fmt.Sprint("HOST=", os.Getpid()), fmt.Sprintf("IDS=%d:%d", os.Getuid(), os.Getgid()), fmt.Sprint("UNCOVERING=", uncovering)}
	stdio, err := NewStdio(&c, true)
	if err != nil {
		return err
	}
	defer stdio.Close()
	if !isLasting {
		_ = c.Input.Close()
		c.Input = nil
	}
	tree, err := g.StartTree(context.Background(), c)
	if err != nil {
		return err
	}
	out, _ := io.ReadAll(stdio.Out) // It only explains a failure.
	<-tree.Done()
	if exit := tree.Exit(); exit.Code != 0 {
		return fmt.Errorf("%s: %v: %s", strings.TrimSpace(script), exit, bytes.TrimSpace(out))
	}
	return nil
}

// isExposed reports whether file is among the exposed secrets, or in one.
func isExposed(o Outlook, file string) bool {
	return slices.ContainsFunc(o.Exposed, func(path string) bool { return isWithin(file, path) })
}
