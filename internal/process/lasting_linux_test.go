package process

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// startPiped starts a script with pipes, so that it gets a lasting shim.
func startPiped(t *testing.T, g *Group, script string, c Command) (*Tree, Stdio) {
	t.Helper()
	c.Path, c.Args = "sh", append([]string{"-c", script}, c.Args...)
	s, err := NewStdio(&c, true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	tree, err := g.StartTree(deadline(t), c)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := deadline(t).Deadline()
	_ = s.Out.SetReadDeadline(end)
	return tree, s
}

// outputOf returns what a tree writes until all its processes are gone.
func outputOf(t *testing.T, tree *Tree, s Stdio) string {
	t.Helper()
	out, err := io.ReadAll(s.Out)
	if err != nil {
		t.Fatalf("something of the tree lives on: %v", err)
	}
	testkit.Receive(t, "the end of the tree", tree.Done())
	return strings.TrimSpace(string(out))
}

func runPiped(t *testing.T, g *Group, script string, c Command) (*Tree, string) {
	t.Helper()
	tree, s := startPiped(t, g, script, c)
	return tree, outputOf(t, tree, s)
}

func awaitOutput(t *testing.T, s Stdio) {
	t.Helper()
	if _, err := s.Out.Read(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
}

func withShimIdleTime(t *testing.T, d time.Duration) {
	before := shimIdleTime
	shimIdleTime = d
	t.Cleanup(func() { shimIdleTime = before })
}

// However a tree ends, all of it is gone, and the next one starts as the first did, in the same shim.
func TestLasting_nothingPassesToTheNextTree(t *testing.T) {
	withShimIdleTime(t, time.Hour)
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		const state = `echo $PPID "$SECRET"; ls /proc/self/fd; pwd; umask; exec grep -E '^Sig(Blk|Ign)' /proc/self/status`
		_, first := runPiped(t, g, state, Command{})
		for name, end := range map[string]func(*Tree, Stdio){
			"exit": func(_ *Tree, s Stdio) { _ = s.In.Close() },
			"kill": func(tree *Tree, _ Stdio) { tree.Stop(canceled(), nil) },
			"late orders": func(tree *Tree, s Stdio) {
				_ = s.In.Close()
				<-tree.Done()
				_, _ = tree.conn.Write([]byte{byte(syscall.SIGINT), shim.End})
			},
		} {
			script := ignoreSignals + "umask 77; " + strings.Replace(withDescendants, "wait", "read x", 1)
			tree, s := startPiped(t, g, script, Command{Env: []string{"SECRET=1"}, Dir: "/"})
			awaitOutput(t, s)
			end(tree, s)
			outputOf(t, tree, s)
			next, pipes := startPiped(t, g, "read x; "+state, Command{})
			tree.end() // It is done, so this must not reach the shim.
			_ = pipes.In.Close()
			if got := outputOf(t, next, pipes); got != first || next.Exit().Code != 0 {
				t.Errorf("after %s: %v, %q; want %q", name, next.Exit(), got, first)
			}
		}
	})
}

func TestLasting_aShimThatEndsIsReplaced(t *testing.T) {
	withShimIdleTime(t, time.Hour)
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			tree, s := startPiped(t, g, ignoreSignals+withDescendants, Command{})
			awaitOutput(t, s)
			_ = tree.cmd.Process.Signal(sig)
			outputOf(t, tree, s)

			tree, _ = runPiped(t, g, "true", Command{})
			_ = tree.cmd.Process.Signal(sig)
			testkit.Eventually(t, "the end of the idle shim", func() bool {
				p, err := readMember(tree.cmd.Process.Pid)
				return err != nil || !p.isAlive
			})
			if _, got := runPiped(t, g, "echo next", Command{}); got != "next" {
				t.Errorf("after %v: %q", sig, got)
			}
		}
	})
}

func TestLasting_failedStartsLeaveTheShimFit(t *testing.T) {
	g := newGroup(t)
	for want, c := range map[syscall.Errno]Command{
		syscall.ENOENT: {Path: "/no/such/program"},
		syscall.E2BIG:  {Path: "true", Args: []string{strings.Repeat("x", 1<<20)}},
		syscall.EINVAL: {Path: "true", Args: []string{"\x00"}},
	} {
		s, err := NewStdio(&c, false)
		if err == nil {
			_, err = g.StartTree(deadline(t), c)
		}
		s.Close()
		if !errors.Is(err, want) {
			t.Errorf("StartTree = %v, want %v", err, want)
		}
		long := strings.Repeat("x", 100_000) // Together they are more than a socket holds.
		if _, got := runPiped(t, g, `echo $# ${#3}`, Command{Args: []string{long, long, long, long}}); got != "3 100000" {
			t.Errorf("after %v: %q", want, got)
		}
	}
}

func TestLasting_shimsAreNotSharedAcrossRights(t *testing.T) {
	g := newGroup(t)
	_, one := runPiped(t, g, "echo $PPID", Command{Restrictions: new(Restrictions)})
	if _, other := runPiped(t, g, "echo $PPID", Command{}); one == other {
		t.Errorf("both ran below %s", one)
	}
}

func TestLasting_idleShimsEnd(t *testing.T) {
	for name, idle := range map[string]time.Duration{"in time": time.Millisecond, "with their group": time.Hour} {
		t.Run(name, func(t *testing.T) {
			withShimIdleTime(t, idle)
			g := newGroup(t)
			tree, out := runPiped(t, g, "echo $PPID", Command{})
			if idle == time.Hour {
				_ = g.Close(deadline(t))
			}
			pid, _ := strconv.Atoi(out)
			testkit.Eventually(t, "the end of the shim and its control group", func() bool {
				_, err := os.Stat(string(tree.leaf))
				return collected(pid) && err != nil
			})
		})
	}
}

// The shim takes the end of its socket for the end of the host, whenever that comes.
func TestScratch_isRemovedWithoutTheHost(t *testing.T) {
	base := t.TempDir()
	t.Setenv("TMPDIR", base)
	g := newGroup(t)
	const litter = "mkdir -p a/b && touch a/b/c && chmod 500 a/b a; "
	for moment, script := range map[string]string{"before": "", "during": litter + ignoreSignals + withDescendants, "after": litter + "echo up"} {
		scratch, err := g.NewScratch(deadline(t), &Restrictions{Tmp: true})
		if err != nil {
			t.Fatal(err)
		}
		var tree *Tree
		if script != "" {
			var s Stdio
			tree, s = startPiped(t, g, script, Command{Scratch: scratch, Dir: scratch.Path()})
			awaitOutput(t, s)
		}
		if moment == "after" {
			testkit.Receive(t, "the end of the tree", tree.Done())
			if err := scratch.Use(func(root *os.Root) error { _, err := root.Stat("a/b/c"); return err }); err != nil {
				t.Errorf("the results do not outlast the tree: %v", err)
			}
		}
		raw, err := scratch.reservation.keeper.conn.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_WR) })
		testkit.Eventually(t, "the removal "+moment+" the program", func() bool { return len(glob(base+"/*")) == 0 })
		if tree != nil {
			testkit.Receive(t, "the end of the tree", tree.Done())
		}
		if err := scratch.Close(); err != nil {
			t.Error(err)
		}
	}
}
