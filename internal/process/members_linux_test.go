package process

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A shell is a tree whose program runs the commands that a test sends.
type shell struct {
	*Tree
	in  *os.File
	out *bufio.Reader
}

// newShell starts sh, through launcher if there is one, and waits until it runs.
func newShell(t *testing.T, launcher ...string) shell {
	t.Helper()
	stdin, in, err1 := os.Pipe()
	out, stdout, err2 := os.Pipe()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = in.Close(), out.Close() })
	end, _ := deadline(t).Deadline()
	_ = out.SetReadDeadline(end)
	argv := slices.Concat(launcher, []string{"sh"})
	tree, err := newGroup(t).StartTree(deadline(t), Command{Path: argv[0], Args: argv[1:], Input: stdin, Output: stdout})
	if err != nil {
		t.Fatal(err)
	}
	s := shell{tree, in, bufio.NewReader(out)}
	s.run(t, "echo $$")
	return s
}

// run runs a command that prints a number, and returns the number.
func (s shell) run(t *testing.T, command string) int {
	t.Helper()
	fmt.Fprintln(s.in, command)
	line, err := s.out.ReadString('\n')
	n, notNumber := strconv.Atoi(strings.TrimSpace(line))
	if err := errors.Join(err, notNumber); err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return n
}

func (s shell) wantStarted(t *testing.T, m Mark, except []int, want ...int) {
	t.Helper()
	got, err := s.StartedSince(m, except)
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("StartedSince = %v, %v; want %v", got, err, want)
	}
}

const sleeper = "sleep 1000 & echo $!"

func TestMark_precedes(t *testing.T) {
	const pidMax = 32768
	for _, c := range []struct {
		name string
		mark Mark
		pid  int
		tick int64
		want bool
	}{
		{"earlier tick, higher ID", Mark{5, 1000}, 1001, 4, false},
		{"later tick, lower ID", Mark{5, 1000}, 999, 6, true},
		{"the last ID", Mark{5, 1000}, 1000, 5, false},
		{"the next ID", Mark{5, 1000}, 1001, 5, true},
		{"IDs wrap after the mark", Mark{5, pidMax - 1}, 300, 5, true},
		{"IDs wrap before the mark", Mark{5, 300}, pidMax - 1, 5, false},
		{"the last ID is unknown", Mark{5, 0}, 999, 5, true},
	} {
		if got := c.mark.precedes(c.pid, c.tick, pidMax); got != c.want {
			t.Errorf("%s: precedes = %v", c.name, got)
		}
	}
}

func TestTree_StartedSince_ordersProcessesWithinOneTick(t *testing.T) {
	if lastPIDFile() < 0 {
		t.Skip("this kernel does not report the last process ID")
	}
	s := newShell(t)
	s.run(t, sleeper)
	for range 20 {
		m := s.Mark()
		s.wantStarted(t, m, nil)
		m = s.Mark()
		s.wantStarted(t, m, nil, s.run(t, sleeper))
	}
}

func TestTree_StartedSince_countsDaemonsButNotZombies(t *testing.T) {
	s := newShell(t)
	m := s.Mark()
	daemon := s.run(t, "echo $(setsid sleep 1000 >/dev/null & echo $!)")
	s.wantStarted(t, m, nil, daemon)

	// sleep never waits for the child that it inherits.
	zombie := s.run(t, "sleep 1000 & echo $!; exec sleep 1000")
	testkit.Eventually(t, "the shell becomes sleep", func() bool { return field(procPath(s.PID(), "comm"), "") == "sleep" })
	if p, err := os.FindProcess(zombie); err != nil || errors.Join(p.Kill(), p.Release()) != nil {
		t.Fatal("cannot kill the child")
	}
	testkit.Eventually(t, "the child ends", func() bool { return hasEnded(zombie) })
	s.wantStarted(t, m, nil, daemon)
}

func TestTree_StartedSince_leavesOutExceptedFamilies(t *testing.T) {
	launchers := map[string][]string{"plain": nil, "PID namespace": {"unshare", "-Urpf"}}
	for name, launcher := range launchers {
		t.Run(name, func(t *testing.T) {
			if launcher != nil && exec.Command("unshare", "-Urpf", "true").Run() != nil {
				t.Skip("this machine does not allow PID namespaces")
			}
			s := newShell(t, launcher...)
			m := s.Mark()
			other := s.run(t, `sh -c 'sleep 1000 & echo $$; wait' &`)
			s.wantStarted(t, m, []int{other})
			s.run(t, sleeper)
			if got, err := s.StartedSince(m, []int{other, s.PID()}); err != nil || len(got) != 1 {
				t.Errorf("StartedSince = %v, %v; want one process", got, err)
			}
		})
	}
}

func TestTree_StartedSince_neverMissesAProcessThatKeepsForking(t *testing.T) {
	tree := startRole(t, newGroup(t), "hopper")
	m := tree.Mark()
	testkit.Eventually(t, "the hopper moves", func() bool { got, _ := tree.StartedSince(m, nil); return len(got) > 0 })
	for range 300 {
		if got, err := tree.StartedSince(m, nil); len(got) == 0 && !errors.Is(err, ErrCannotTell) {
			t.Fatalf("StartedSince = %v, %v; the hopper was missed", got, err)
		}
	}
}

func TestTree_StartedSince_cannotTellAfterTheEnd(t *testing.T) {
	s := newShell(t)
	m := s.Mark()
	s.Stop(canceled(), nil)
	if got, err := s.StartedSince(m, nil); !errors.Is(err, ErrCannotTell) {
		t.Errorf("StartedSince = %v, %v", got, err)
	}
}

func TestTree_Memory_countsChildrenAndSharedPagesOnce(t *testing.T) {
	const size = 8 << 20
	fill := fmt.Sprintf(`x=$(head -c %d /dev/zero | tr '\0' x)`, size)
	s := newShell(t)
	s.run(t, "("+fill+"; echo 1; sleep 1000; :) &")
	if n, err := s.Memory(1 << 40); err != nil || n < size {
		t.Errorf("Memory with a large child = %d, %v", n, err)
	}

	s = newShell(t)
	s.run(t, fill+"; for i in 1 2 3 4 5 6 7 8; do (sleep 1000; :) & done; echo 1")
	plain, _ := s.Memory(1 << 40)
	if n, err := s.Memory(size); err != nil || n < size || n > plain/3 {
		t.Errorf("Memory with forked children = %d, %v; the plain sum is %d", n, err, plain)
	}
}

func BenchmarkTree_Mark(b *testing.B) {
	var tree Tree
	for b.Loop() {
		tree.Mark()
	}
}
