package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// daemons starts an orphan without variables, and one whose child has lost its tag.
const daemons = `(env -i setsid sleep 1000 &); (setsid bash -c '(ulimit -Sx unlimited; echo up; exec sleep 1000) & wait' &); sleep 1000`

// hostDaemons starts the script in $SCRIPT, and prints its own lineage.
func hostDaemons() (err error) {
	if os.Getenv("USE_GROUPS") == "" {
		findFeatures = func() (features, error) { return features{shim: self}, nil }
	}
	if dir := os.Getenv("LOCK_DIR"); dir != "" {
		if err := lockLineage(dir); err != nil {
			return err
		}
	}
	rights := &Restrictions{Tmp: true}
	if os.Getuid() == 0 {
		if rights.User, err = LookupUser("65534:65534"); err != nil {
			return err
		}
	}
	up := make(chan struct{})
	_, err = NewGroup().StartTree(context.Background(), Command{
		Path: "sh", Args: []string{"-c", ignoreSignals + os.Getenv("SCRIPT")}, Restrictions: rights,
		Stdout: &signaling{up: up}, Files: []*os.File{os.NewFile(3, "witness")},
	})
	if err != nil {
		return err
	}
	<-up
	json.NewEncoder(os.Stdout).Encode(OwnLineage())
	block(context.Background())
	return nil
}

// startHost starts hostDaemons in another process.
func startHost(t *testing.T, env ...string) (host *exec.Cmd, l Lineage, w witness) {
	t.Helper()
	if _, err := exec.LookPath("bash"); err != nil || !canTag() {
		t.Skip("needs bash, and no hard limit of file locks")
	}
	w, err := newWitness()
	if err != nil {
		t.Fatal(err)
	}
	tmp := t.TempDir()
	os.Chmod(filepath.Dir(tmp), 0o755)
	os.Chmod(tmp, 0o777)
	host, _ = process("daemons", nil)
	host.Env = append(append(host.Env, env...), "TMPDIR="+tmp)
	out := &signaling{up: make(chan struct{})}
	host.Stdout, host.ExtraFiles = out, []*os.File{w.theirs}
	if err := host.Start(); err != nil {
		t.Fatal(err)
	}
	w.theirs.Close()
	t.Cleanup(func() {
		host.Process.Kill()
		host.Wait()
		l.End(canceled())
		w.ours.Close()
	})
	testkit.Receive(t, "the lineage", out.up)
	if err := json.Unmarshal([]byte(out.writes[0]), &l); err != nil {
		t.Fatal(err)
	}
	return host, l, w
}

func TestLineage_endsWhatAKilledHostAndShimHaveLeft(t *testing.T) {
	t.Parallel()
	for name, env := range map[string][]string{
		"tags":   {"USE_GROUPS=", "SCRIPT=" + daemons},
		"groups": {"USE_GROUPS=1", `SCRIPT=(setsid bash -c 'ulimit -Sx unlimited; echo up; exec sleep 1000' &); sleep 1000`},
	} {
		t.Run(name, func(t *testing.T) {
			if m, _ := findFeatures(); name == "groups" && m.groups == "" {
				t.Skip("there is no control group that can be written")
			}
			host, l, w := startHost(t, env...)
			_, other, others := startHost(t, env...)
			if _, err := other.End(deadline(t)); !errors.Is(err, ErrAlive) {
				t.Errorf("End of a live host = %v, want ErrAlive", err)
			}
			shims, _ := childrenOf(l.PID)
			host.Process.Signal(syscall.SIGSTOP)
			syscall.Wait4(l.PID, nil, syscall.WUNTRACED, nil)
			syscall.Kill(shims[0], syscall.SIGKILL)
			host.Process.Kill()
			host.Wait()

			earlier := l
			earlier.Boot, earlier.Tmp = "an earlier boot", ""
			if _, err := earlier.End(deadline(t)); err != nil || w.alone() {
				t.Errorf("End of an earlier boot = %v; want nil, and that the processes of this boot live", err)
			}
			l.PID, l.Start = other.PID, other.Start-1 // As if the ID was used again.
			for range 2 {
				if _, err := l.End(deadline(t)); err != nil {
					t.Error(err)
				}
			}
			testkit.Eventually(t, "the end of the daemons", w.alone)
			if dirs, groups := glob(l.Tmp+"/*"), l.leaves(); len(dirs)+len(groups) > 0 {
				t.Errorf("%v and %v are left", dirs, groups)
			}
			if others.alone() || hasEnded(other.PID) || len(glob(other.Tmp+"/*")) != 1 {
				t.Error("another host has lost its processes or its directory")
			}
		})
	}
}

// endInContainer is the first process of a PID namespace. It ends the lineage of another one, which it cannot see.
func endInContainer() error {
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return err
	}
	l := OwnLineage()
	l.Namespace = "pid:[1]"
	l.Start--
	l.Tag += 1 << treeBits
	l.Tmp = ""
	if _, err := l.End(context.Background()); err != nil {
		return err
	}
	l.EndsNamespace = false
	if _, err := l.End(context.Background()); !errors.Is(err, ErrCannotTell) {
		return fmt.Errorf("got %v for a container that may still run, want ErrCannotTell", err)
	}
	return nil
}

func TestLineage_containerEndsOnlyWithItsFirstProcess(t *testing.T) {
	t.Parallel()
	cmd, out := process("container", &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS})
	if err := cmd.Run(); forbidden(err) {
		t.Skipf("this machine does not allow it: %v", err)
	} else if err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestLineage_initEndsOnlyWithItsFirstChild(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"tini": true, "systemd": false} {
		script := "printf " + name + " >/proc/$$/comm; sleep 1000 & first=$!; sleep 1000 & echo $first $!; wait"
		tree := start(t, newGroup(t), script, Command{})
		var first, later int
		if _, err := fmt.Sscan(tree.out.writes[0], &first, &later); err != nil {
			t.Fatal(err)
		}
		if a, b := endsWithChild(tree.PID(), first), endsWithChild(tree.PID(), later); a != want || b {
			t.Errorf("%s ends with its first child: %v, with a later one: %v; want %v, false", name, a, b, want)
		}
	}
}

func TestLineage_withoutTagsProvesNothing(t *testing.T) {
	t.Parallel()
	if _, err := (Lineage{}).End(deadline(t)); !errors.Is(err, ErrCannotTell) {
		t.Errorf("End = %v, want ErrCannotTell", err)
	}
}

func TestTagSet_skipsTagsInUse(t *testing.T) {
	t.Parallel()
	var s tagSet
	s.take()
	free := s.take()
	s.release(free)
	s.last = 1<<treeBits - 1
	if got := s.take(); got != free {
		t.Errorf("take = %x, want %x", got, free)
	}
}

func init() {
	programs["daemons"] = hostDaemons
	programs["container"] = endInContainer
}
