package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// withDescendants is a script that starts three descendants: a child, a child in its own Unix session, and an orphan.
// It writes a line when all are running.
const withDescendants = `sleep 1000 & setsid sleep 1000 & (setsid sleep 1000 &); echo up; wait`

// ignoreSignals makes a script and its children ignore the signals of the ladder.
const ignoreSignals = `trap "" INT TERM HUP; `

// atOnce is a ladder that only kills.
var atOnce = Ladder{Ask: -1, Interrupt: -1, Terminate: -1}

// A watched is a tree with a witness.
type watched struct {
	*Tree
	witness witness
	out     *signaling
}

// start starts a tree, and waits until it has written a line. The program is c.Path, or else the shell script.
func start(t *testing.T, g *Group, script string, c Command) watched {
	t.Helper()
	w, err := newWitness()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.ours.Close() })
	out := &signaling{up: make(chan struct{})}
	if c.Path == "" {
		c.Path, c.Args = "sh", []string{"-c", script}
	}
	c.Stdout, c.Files = out, append([]*os.File{w.theirs}, c.Files...)
	tree, err := g.StartTree(deadline(t), c)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Receive(t, "the first line of "+script, out.up)
	return watched{tree, w, out}
}

// startRole starts the test binary as a tree.
func startRole(t *testing.T, g *Group, r string) watched {
	t.Helper()
	return start(t, g, "", Command{Path: "/proc/self/exe", Env: []string{role + "=" + r}})
}

// signaling closes up at the first Write.
type signaling struct {
	lockedBuffer
	up chan struct{}
}

func (s *signaling) Write(p []byte) (int, error) {
	_, _ = s.lockedBuffer.Write(p)
	if len(s.writes) == 1 {
		close(s.up)
	}
	return len(p), nil
}

// mustBeGone waits for Done, and fails if anything of the tree is left, dead
// or alive.
func (w watched) mustBeGone(t *testing.T) {
	t.Helper()
	testkit.Receive(t, "the end of the tree", w.Done())
	if !w.witness.alone() {
		if left := taggedPIDs(w.tag); len(left) > 0 {
			t.Errorf("processes %v live on", left)
		}
	}
	// Another program that is being started has all files of this process
	// for a moment.
	w.witness.waitAlone(t)
	_ = w.witness.ours.Close()
	if n := w.Exit().Survivors; n != 0 {
		t.Errorf("%d survivors", n)
	}
	if !collected(w.PID()) || !collected(w.cmd.Process.Pid) {
		t.Error("the program or its shim is a zombie")
	}
}

// taggedPIDs returns the processes that run and carry a tree's tag.
func taggedPIDs(tag uint64) []int {
	return slices.DeleteFunc(allPIDs(), func(pid int) bool { return !hasTag(pid, tag) || hasEnded(pid) })
}

func TestTree_J02_helperThatLeftTheGroupGoesToo(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: atOnce})
		if tree.witness.alone() {
			t.Error("the witness does not see a tree that lives")
		}
		exit := tree.Stop(deadline(t), nil)
		if exit.Rung != Killed || exit.Signal != syscall.SIGKILL || exit.Code != -1 {
			t.Errorf("%v, %v; want killed", exit.Rung, exit)
		}
		tree.mustBeGone(t)
	})
}

// The descendants are killed when the program ends by itself.
func TestTree_J02_endOfTheProgramEndsTheTree(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		tree := start(t, g, ignoreSignals+strings.Replace(withDescendants, "wait", "exit 3", 1), Command{})
		testkit.Receive(t, "the end of the program", tree.Exited())
		tree.mustBeGone(t)
		if exit := tree.Exit(); exit.Rung != Running || exit.Code != 3 {
			t.Errorf("%v, %v; want exit status 3 by itself", exit.Rung, exit)
		}
	})
}

func TestTree_J02_movingTargetIsCaught(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		for range 10 {
			tree := startRole(t, g, "hopper")
			tree.Stop(canceled(), nil)
			tree.mustBeGone(t)
		}
	})
}

// canceled returns a ctx that has ended.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// Scenario J-04: this process adopts, kills and reaps the processes of a killed shim.
func TestTree_J04_orphanOfAKilledShimIsCaught(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		for range 5 {
			for _, tree := range []watched{
				start(t, g, ignoreSignals+"unset "+role+"; "+withDescendants, Command{}),
				startRole(t, g, "hopper"),
			} {
				if err := tree.cmd.Process.Kill(); err != nil {
					t.Fatal(err)
				}
				tree.mustBeGone(t)
				if exit := tree.Exit(); exit.Signal != syscall.SIGKILL {
					t.Errorf("exit = %v, want killed", exit)
				}
			}
		}
	})
}

// With many processes, one scan takes much longer than the hopper needs to fork and exit.
func TestLongTree_J04_hopperIsCaughtAmongManyProcesses(t *testing.T) {
	testkit.LongOrRace(t)
	start(t, newGroup(t), `for i in $(seq 300); do sleep 1000 & done; echo up; wait`, Command{Ladder: atOnce})
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		for range 3 {
			tree := startRole(t, g, "hopper")
			if err := tree.cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			tree.mustBeGone(t)
		}
	})
}

// A stopped shim cannot kill its tree, so the host does that after the timeout.
func TestTree_J04_stuckShimIsGivenUp(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: Ladder{Kill: 100 * time.Millisecond}})
	if err := tree.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	tree.Stop(canceled(), nil)
	tree.mustBeGone(t)
}

func TestTree_startNamesWhatIsMissing(t *testing.T) {
	g := newGroup(t)
	for path, c := range map[string]Command{
		"/no/such/program": {Path: "/no/such/program"},
		"/no/such/dir":     {Path: "true", Dir: "/no/such/dir"},
	} {
		_, err := g.StartTree(deadline(t), c)
		if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
			t.Errorf("StartTree = %v, want %s", err, path)
		}
	}
}

func TestTree_canceledContextStartsNothing(t *testing.T) {
	g := newGroup(t)
	// The search for a program is the first step of a start. So the error for a missing one shows that a start has begun.
	for _, path := range []string{"true", "no-such-program"} {
		if _, err := g.StartTree(canceled(), Command{Path: path}); !errors.Is(err, context.Canceled) {
			t.Errorf("StartTree of %s in a canceled context = %v", path, err)
		}
	}
}

func TestTree_closedGroupStartsNone(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: atOnce})
	if err := g.Close(deadline(t)); err != nil {
		t.Error(err)
	}
	tree.mustBeGone(t)
	if _, err := g.StartTree(deadline(t), Command{Path: "true"}); !errors.Is(err, ErrClosed) {
		t.Errorf("StartTree on a closed group = %v, want ErrClosed", err)
	}
}

// Scenario J-05: signals for a program do not reach the host, and the program has only the files that it was
// given.
func TestTree_J05_signalsAndFilesStayApart(t *testing.T) {
	heard := make(chan os.Signal, 100)
	signal.Notify(heard, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(heard)
	leak, err := syscall.Open("/dev/null", syscall.O_RDONLY, 0) // A parent may leak such a descriptor.
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(leak)
	g := newGroup(t)
	for _, script := range []string{
		`echo /proc/$$/fd/*; sleep 1000`,
		`trap "exit 0" INT; echo /proc/$$/fd/*; while :; do sleep 0.01; done`,
		`trap "" INT; trap "exit 0" TERM; echo /proc/$$/fd/*; while :; do sleep 0.01; done`,
	} {
		tree := start(t, g, script, Command{Ladder: Ladder{Interrupt: 100 * time.Millisecond}})
		fds := tree.out.writes[0]
		for i, name := range strings.Fields(fds) {
			// The shell uses descriptor 4 to read the directory.
			if !strings.HasSuffix(name, fmt.Sprintf("/fd/%d", i)) || i > 4 {
				t.Errorf("descriptors of the program: %s, want 0 to 3", fds)
			}
		}
		tree.Stop(deadline(t), nil)
		tree.mustBeGone(t)
	}
	if len(heard) > 0 {
		t.Errorf("this process heard %v", <-heard)
	}
}

// Programs do not inherit the signals that their host ignores.
func TestTree_G18_ignoredSignalsAreNotInherited(t *testing.T) {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM)
	defer signal.Reset(syscall.SIGINT, syscall.SIGTERM)
	g := newGroup(t)
	tree := start(t, g, "echo up; exec sleep 1000", Command{Ladder: Ladder{Interrupt: time.Hour}})
	if exit := tree.Stop(deadline(t), nil); exit.Rung != Interrupted || exit.Signal != syscall.SIGINT {
		t.Errorf("%v, %v; want interrupted", exit.Rung, exit)
	}
}

func TestTree_J07_everyExitIsReported(t *testing.T) {
	g := newGroup(t)
	for script, want := range map[string]string{
		"exit 0":        "exit status 0",
		"exit 1":        "exit status 1",
		"exit 255":      "exit status 255",
		"kill -KILL $$": "signal: killed",
		`trap "exit 9" TERM; kill -TERM $$; sleep 1000`: "exit status 9",
		"kill -TERM $$": "signal: terminated",
		"kill -SEGV $$": "signal: segmentation fault",
		"kill -KILL 0":  "signal: killed", // Its whole group.
	} {
		tree := start(t, g, "echo up; "+script, Command{})
		tree.mustBeGone(t)
		if got := tree.Exit(); got.String() != want || got.Rung != Running {
			t.Errorf("%s: %v, %v; want %s by itself", script, got.Rung, got, want)
		}
	}
}

// Scenarios G-18, G-19, J-08: each rung gets its timeout, and the ladder stops at the first one that ends the
// program.
func TestTree_G18_G19_J08_ladder(t *testing.T) {
	g := newGroup(t)
	const loop = `; echo up; while :; do sleep 0.01; done`
	for _, c := range []struct {
		script string
		want   Rung
		code   int
	}{
		{`trap "exit 3" HUP` + loop, Asked, 3},
		{`trap "" HUP; trap "exit 4" INT` + loop, Interrupted, 4},
		{`trap "" HUP INT; sleep 1000 & trap "kill $!; exit 0" TERM` + loop, Terminated, 0},
		{ignoreSignals + `echo up; while :; do :; done`, Killed, -1},
	} {
		t.Run(c.want.String(), func(t *testing.T) {
			l := Ladder{Ask: 50 * time.Millisecond, Interrupt: 50 * time.Millisecond, Terminate: 50 * time.Millisecond}
			for i, d := range []*time.Duration{&l.Ask, &l.Interrupt, &l.Terminate} {
				if Rung(i+1) == c.want {
					*d = time.Minute // The rung that is expected to work must not time out.
				}
			}
			tree := start(t, g, c.script, Command{Ladder: l})
			exit := tree.Stop(deadline(t), func(ctx context.Context) {
				_ = syscall.Kill(tree.PID(), syscall.SIGHUP)
				<-ctx.Done()
			})
			if exit.Rung != c.want || exit.Code != c.code {
				t.Errorf("%v, %v; want %v, exit status %d", exit.Rung, exit, c.want, c.code)
			}
			for r := Asked; r < c.want; r++ {
				if exit.Spent[r] < 50*time.Millisecond {
					t.Errorf("only %v on the rung %q", exit.Spent[r], r)
				}
			}
			tree.mustBeGone(t)
		})
	}
}

// Scenario J-30: a shim kills its tree when the socket to the host closes, even without the parent-death signal.
func TestTree_J30_closedSocketEndsTheTree(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: atOnce})
	raw, err := tree.conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(raw.Control(func(fd uintptr) { err = unix.Shutdown(int(fd), unix.SHUT_WR) }), err); err != nil {
		t.Fatal(err)
	}
	tree.mustBeGone(t)
}

// If the program cannot be asked, Stop goes on to the signals at once.
func TestTree_J25_failedRequestDoesNotSkipTheLadder(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, `trap "exit 4" INT; echo up; while :; do sleep 0.01; done`, Command{Ladder: Ladder{Ask: time.Hour, Interrupt: time.Hour}})
	exit := tree.Stop(deadline(t), func(context.Context) {})
	if exit.Rung != Interrupted || exit.Code != 4 {
		t.Errorf("%v, %v; want interrupted, exit status 4", exit.Rung, exit)
	}
	tree.mustBeGone(t)
}

// The first call of Stop runs the ladder, but any call whose context ends kills the tree.
func TestTree_concurrentStops(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: Ladder{Interrupt: time.Hour}})
	exits := make(chan Exit, 3)
	for range cap(exits) - 1 {
		go func() { exits <- tree.Stop(context.Background(), nil) }()
	}
	exits <- tree.Stop(canceled(), nil)
	for range cap(exits) {
		if exit := <-exits; exit.Rung != Killed {
			t.Errorf("%v, want killed", exit.Rung)
		}
	}
	tree.mustBeGone(t)
}

// Scenario G-20: the program is itself a host whose program ignores signals, and it is killed before its own
// ladder ends.
func TestTree_G20_hostInATree(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		g := newGroup(t)
		tree := startRole(t, g, "host")
		tree.Stop(canceled(), nil)
		if !tree.witness.alone() {
			t.Error("something of the inner tree lives on")
		}
		tree.mustBeGone(t)
	})
}

// Scenario J-29: a descendant or another process that holds the output open does not delay the end for long.
func TestTree_J29_outputThatIsHeldOpen(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a second")
	}
	g := newGroup(t)
	tree := start(t, g, `echo up; read x <&4; setsid sleep 1000 & exit 0`, Command{Files: []*os.File{mustOpen(t, "/dev/null")}})
	tree.mustBeGone(t)

	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	tree = start(t, g, `echo up; read x <&4`, Command{Files: []*os.File{r}})
	stranger, err := os.OpenFile(fmt.Sprintf("/proc/%d/fd/1", tree.PID()), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	_ = w.Close()
	tree.mustBeGone(t)
}

// The writer of a program's input gets an error when the program closes it, even if the program keeps running.
func TestTree_closedInputIsSeen(t *testing.T) {
	g := newGroup(t)
	in, ours, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	tree := start(t, g, `exec <&-; echo up; sleep 1000`, Command{Input: in})
	limit, _ := deadline(t).Deadline()
	if err := ours.SetWriteDeadline(limit); err != nil {
		t.Fatal(err)
	}
	if _, err := ours.Write(make([]byte, 1<<20)); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("Write = %v, want a broken pipe", err)
	}
	tree.Stop(canceled(), nil)
}

func mustOpen(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestTree_memory(t *testing.T) {
	g := newGroup(t)
	tree := start(t, g, "echo up; sleep 1000", Command{})
	if n, err := tree.Memory(0); err != nil || n < 100<<10 || n > 100<<20 {
		t.Errorf("Memory of a shell = %d, %v", n, err)
	}
	tree.Stop(canceled(), nil)
	if n, err := tree.Memory(0); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("Memory after the end = %d, %v", n, err)
	}
}

func init() {
	programs["hopper"] = func() error {
		leaveHopper()
		fmt.Println("up")
		block(context.Background())
		return nil
	}
	programs["host"] = func() error {
		up := make(chan struct{})
		_, err := NewGroup().StartTree(context.Background(), Command{
			Path: "sh", Args: []string{"-c", ignoreSignals + withDescendants}, Stdout: &signaling{up: up}, Files: []*os.File{os.NewFile(3, "witness")},
		})
		if err != nil {
			return err
		}
		<-up
		fmt.Println("up")
		block(context.Background())
		return nil
	}
}

func TestReadRecord_readsWhatCameDuringAFreeze(t *testing.T) {
	t.Parallel()
	ours, theirs, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	defer theirs.Close()
	if _, err := theirs.Write([]byte{shim.Started, 7, 0, 0, 0}); err != nil {
		t.Fatal(err)
	}
	if err := ours.SetReadDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if kind, pid, err := readRecord(ours, ours); kind != shim.Started || pid != 7 {
		t.Errorf("got %q, %d, %v; want the record", kind, pid, err)
	}
}

// The end of the program wakes another thread of the shim, which may take the earlier signal and then lose the processor.
func TestLongShim_reportsASignalThatCameJustBeforeTheExit(t *testing.T) {
	rounds := 200 * testkit.Long(t)
	shutDown := func(t *testing.T) {
		g := newGroup(t)
		for i := range rounds {
			tree := start(t, g, `trap "exit 1" TERM; echo up; sleep 600 & wait`, Command{})
			time.Sleep(time.Duration(i%30) * time.Millisecond)
			_ = tree.cmd.Process.Signal(syscall.SIGTERM)
			_ = syscall.Kill(tree.PID(), syscall.SIGTERM) // The shim may have ended it already.
			testkit.Receive(t, "the end of the tree", tree.Done())
			if exit := tree.Exit(); !exit.ShimSignaled {
				t.Fatalf("round %d: %+v, want the signal of the shim", i, exit)
			}
		}
	}
	var wg sync.WaitGroup
	for range 16 { // Unlike parallel tests, these outnumber the processors.
		wg.Go(func() { t.Run("", shutDown) })
	}
	wg.Wait()
}
