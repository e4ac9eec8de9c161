//go:build unix

package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// role is the environment variable that makes the test binary run one of the programs instead of the tests.
const role = "TANDEM_PROCESS_TEST"

// programs are the roles of the test binary.
var programs = map[string]func() error{}

func TestMain(m *testing.M) {
	if r := os.Getenv(role); r != "" {
		if err := programs[r](); err != nil {
			fmt.Fprintln(os.Stderr, r+":", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// block waits for ctx without the runtime thinking that this is a deadlock.
func block(ctx context.Context) {
	never := make(chan os.Signal, 1)
	signal.Notify(never, syscall.SIGWINCH)
	for {
		select {
		case <-never:
		case <-ctx.Done():
			return
		}
	}
}

// newGroup returns a Group that is closed, with everything in it, after the test.
func newGroup(t *testing.T) *Group {
	t.Helper()
	g := NewGroup()
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // Kill what a failed test left.
		if err := g.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return g
}

func deadline(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// collected reports whether a process has ended and is reaped.
func collected(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

// startShell starts a shell script as a tree.
func startShell(t *testing.T, g *Group, script string, c Command) *Tree {
	t.Helper()
	c.Path, c.Args = "sh", []string{"-c", script}
	tree, err := g.StartTree(deadline(t), c)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func TestTree_outputComesInWholeLines(t *testing.T) {
	g := newGroup(t)
	var out, errs lockedBuffer
	script := fmt.Sprintf(`printf 'one\ntwo\n'; head -c %d /dev/zero | tr "\0" x; printf '\nlast'; echo oops >&2`, MaxLine)
	<-startShell(t, g, script, Command{Stdout: &out, Stderr: &errs}).Done()
	want := []string{"one\n", "two\n", strings.Repeat("x", MaxLine-1) + "\n", "x\n", "last\n"}
	if got := out.writes; strings.Join(got, "|") != strings.Join(want, "|") {
		t.Errorf("stdout came as %.100q", got)
	}
	if got := errs.writes; len(got) != 1 || got[0] != "oops\n" {
		t.Errorf("stderr came as %q", got)
	}
}

// A plain command has no input and no terminal, and says how it ended.
func TestTree_G34_plainCommand(t *testing.T) {
	g := newGroup(t)
	var out lockedBuffer
	tree := startShell(t, g, `read x && echo input; (: < /dev/tty) 2>/dev/null && echo terminal; echo done; exit 7`, Command{Stdout: &out})
	<-tree.Done()
	if exit := tree.Exit(); exit.Code != 7 || exit.Rung != Running || exit.String() != "exit status 7" {
		t.Errorf("%v, %v; want exit status 7 by itself", exit.Rung, exit)
	}
	if got := strings.Join(out.writes, ""); got != "done\n" {
		t.Errorf("output %q", got)
	}
}

func TestGroup_startNamesWhatIsMissing(t *testing.T) {
	g := newGroup(t)
	_, err := g.StartTree(deadline(t), Command{Path: "/no/such/program"})
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "/no/such/program") {
		t.Errorf("StartTree = %v", err)
	}
}

func TestGroup_closeStopsAll(t *testing.T) {
	g := newGroup(t)
	var trees []*Tree
	for _, script := range []string{"sleep 1000", `trap "" INT TERM; while :; do sleep 0.1; done`, "exec sleep 1000"} {
		trees = append(trees, startShell(t, g, script, Command{Ladder: Ladder{Interrupt: 50 * time.Millisecond, Terminate: 50 * time.Millisecond}}))
	}
	if err := g.Close(deadline(t)); err != nil {
		t.Fatal(err)
	}
	for _, tree := range trees {
		if !collected(tree.PID()) {
			t.Errorf("process %d is still there", tree.PID())
		}
	}
	if _, err := g.StartTree(t.Context(), Command{Path: "true"}); !errors.Is(err, ErrClosed) {
		t.Errorf("StartTree in a closed group = %v, want ErrClosed", err)
	}
}

// lockedBuffer keeps what each Write got.
type lockedBuffer struct {
	mu     sync.Mutex
	writes []string
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes = append(b.writes, string(p))
	return len(p), nil
}
