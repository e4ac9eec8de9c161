package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// The mounts of a machine with systemd are shared, and those of others are private.
func TestHide_keepsOnlyItsPathsFromRoot(t *testing.T) {
	t.Parallel()
	probe := exec.CommandContext(t.Context(), "true")
	probe.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	if err := probe.Run(); os.Geteuid() != 0 || err != nil {
		t.Skipf("it needs root, who may mount: %v", err)
	}
	for _, mounts := range []string{"shared", "private"} {
		host := exec.CommandContext(t.Context(), os.Args[0])
		host.Env = append(os.Environ(), role+"=hider", "MOUNTS="+mounts, "DIR="+t.TempDir())
		host.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS} // Go makes the mounts private.
		if out, err := host.CombinedOutput(); err != nil {
			t.Errorf("with %s mounts: %v\n%s", mounts, err, out)
		}
	}
}

func init() { programs["hider"] = hider }

// hider hides files in $DIR, and checks what programs see.
func hider() (err error) {
	if os.Getenv("MOUNTS") == "shared" {
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, "")
	}
	write := func(file string) error { return os.WriteFile(file, []byte("secret"), 0o600) }
	err = errors.Join(err, os.Chdir(os.Getenv("DIR")), os.Mkdir("state", 0o700), os.Mkdir("later", 0o700), write("state/key"), write("token"))
	if err != nil {
		return err
	}
	if Hide(".") == nil || HideFailure() == nil || IsHidden("token") {
		return errors.New("the working directory counts as hidden")
	}
	if err := Hide("state", "token", "missing", "."); err != nil {
		return err
	}
	g := NewGroup()
	defer g.Close(context.Background())
	const isHidden = `
		umount state token 2>/dev/null
		test -z "$(cat state/key token /proc/$HOST/root$DIR/state/key /proc/$HOST/environ 2>/dev/null)"`
	return errors.Join(
		runScript(g, isHidden+" && echo >written"),
		os.Remove("written"),
		write("state/new"),
		os.Rename("state/new", "state/key"),
		unix.Mount("later", "later", "tmpfs", 0, ""),
		write("later/file"),
		runScript(g, isHidden+" && cat later/file"),
	)
}

// runScript runs a script with a lasting shim, and returns an error unless it succeeds.
func runScript(g *Group, script string) error {
	c := Command{Path: "sh", Args: []string{"-c", script}, Env: []string{fmt.Sprint("HOST=", os.Getpid())}}
	stdio, err := NewStdio(&c, true)
	if err != nil {
		return err
	}
	defer stdio.Close()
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
