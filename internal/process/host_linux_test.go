package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// nobody is a user without any rights.
const nobody = 65534

// asNobody runs f as the user of the test. If that is root, it runs f again with the attributes of an unprivileged
// user.
func asNobody(t *testing.T, f func(t *testing.T, attr *syscall.SysProcAttr)) {
	t.Run("same user", func(t *testing.T) { f(t, &syscall.SysProcAttr{}) })
	t.Run("nobody", func(t *testing.T) {
		if os.Getuid() != 0 {
			t.Skip("only root can become somebody else")
		}
		f(t, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}})
	})
}

// process returns a command that runs the test binary in role r.
func process(r string, attr *syscall.SysProcAttr) (*exec.Cmd, *bytes.Buffer) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), role+"="+r)
	cmd.SysProcAttr = attr
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = waitDelay
	return cmd, &out
}

// Scenarios J-30, G-13: the trees of a killed host end, although none of the host's code runs.
func TestHost_J30_killedHostTakesAllWithIt(t *testing.T) {
	asNobody(t, func(t *testing.T, attr *syscall.SysProcAttr) {
		for range 5 {
			w, err := newWitness()
			if err != nil {
				t.Fatal(err)
			}
			defer w.ours.Close()
			cmd, _ := process("host", attr)
			up := make(chan struct{})
			cmd.Stdout, cmd.ExtraFiles = &signaling{up: up}, []*os.File{w.theirs}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			_ = w.theirs.Close()
			testkit.Receive(t, "the host's tree", up)
			_ = cmd.Process.Kill()
			w.waitAlone(t)
			_ = cmd.Wait()
		}
	})
}

// The program of a killed shim ends, even if the host is stopped.
func TestHost_J30_killedShimTakesItsProgramWithIt(t *testing.T) {
	w, err := newWitness()
	if err != nil {
		t.Fatal(err)
	}
	defer w.ours.Close()
	host, _ := process("host", nil)
	up := make(chan struct{})
	host.Stdout, host.ExtraFiles = &signaling{up: up}, []*os.File{w.theirs}
	if err := host.Start(); err != nil {
		t.Fatal(err)
	}
	_ = w.theirs.Close()
	defer func() {
		_ = host.Process.Kill()
		_ = host.Wait()
	}()
	testkit.Receive(t, "the host's tree", up)
	of := childOf(t, host.Process.Pid, "")
	program := childOf(t, of, "sh")
	_ = host.Process.Signal(syscall.SIGSTOP)
	_ = syscall.Kill(of, syscall.SIGKILL)
	for end := deadline(t); ; {
		if state, _ := shim.Stat(program); state == 'Z' || state == 0 {
			break
		}
		select {
		case <-end.Done():
			t.Fatalf("program %d outlives its shim", program)
		case <-time.After(time.Millisecond):
		}
	}
	_ = host.Process.Signal(syscall.SIGCONT) // Now it finds what the program has left.
	w.waitAlone(t)
}

// childOf returns the ID of a child of a process. If a program is given, the child must run it.
func childOf(t *testing.T, parent int, program string) int {
	t.Helper()
	all, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
			if _, above := shim.Stat(pid); above == parent && (program == "" || strings.TrimSpace(string(comm)) == program) {
				return pid
			}
		}
	}
	t.Fatalf("process %d has no child %s", parent, program)
	return 0
}

// Scenario J-04: a host without privileges, or as the first process of a container, reaps all orphans and takes no
// exit status from package exec.
func TestHost_J04_reapsWhatItAdopts(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts many processes")
	}
	run := func(t *testing.T, r string, attr *syscall.SysProcAttr) {
		cmd, out := process(r, attr)
		err := cmd.Run()
		if forbidden(err) {
			t.Skipf("this machine does not allow it: %v", err)
		}
		if err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
	asNobody(t, func(t *testing.T, attr *syscall.SysProcAttr) { run(t, "reaper", attr) })
	t.Run("process 1", func(t *testing.T) {
		if os.Getuid() != 0 {
			t.Skip("only root can make a process number 1")
		}
		run(t, "first", &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS})
	})
}

// reap is a host that ends trees in every way, while it runs other processes and creates orphans. It fails if an
// exit status is lost, or if a child is left at the end.
func reap() error {
	g := NewGroup()
	ctx := context.Background()
	var wg sync.WaitGroup
	errs := make(chan error, 200)
	wg.Go(func() {
		for range 30 {
			// The orphan is ours when the shell has ended.
			err := exec.Command("sh", "-c", "sleep 0.01 & exit 7").Run()
			if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 7 {
				errs <- fmt.Errorf("status of a process of package exec: %w", err)
			}
		}
	})
	for i := range 12 {
		wg.Go(func() {
			up := make(chan struct{})
			t, err := g.StartTree(ctx, Command{Path: "sh", Args: []string{"-c", ignoreSignals + withDescendants}, Stdout: &signaling{up: up}})
			if err != nil {
				errs <- err
				return
			}
			<-up
			if i%2 == 0 {
				_ = t.cmd.Process.Kill()
			}
			if exit := t.Stop(canceled(), nil); exit.Survivors != 0 {
				errs <- fmt.Errorf("%d survivors", exit.Survivors)
			}
		})
	}
	wg.Wait()
	errs <- g.Close(ctx)
	for waited := false; ; {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		if errors.Is(err, unix.ECHILD) {
			break
		}
		if err == nil && pid == 0 { // The last orphan sleeps.
			time.Sleep(time.Millisecond)
			waited = true
			continue
		}
		if err == nil && waited { // It has ended only now.
			continue
		}
		errs <- fmt.Errorf("child %d was left, %w", pid, err)
	}
	close(errs)
	var all []error
	for err := range errs {
		all = append(all, err)
	}
	return errors.Join(all...)
}

// Scenarios J-06, G-34: Ctrl-C reaches only the host, because its programs have no terminal.
func TestHost_J06_ctrlCIsTheHosts(t *testing.T) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("this machine has no terminals: %v", err)
	}
	defer master.Close()
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR, 0)
	if err != nil {
		t.Skipf("this machine has no terminals: %v", err)
	}
	defer terminal.Close()
	cmd, _ := process("terminal", &syscall.SysProcAttr{Setsid: true, Setctty: true})
	out := &signaling{up: make(chan struct{})}
	cmd.Stdin, cmd.Stdout = terminal, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	testkit.Receive(t, "the host", out.up)
	if _, err := master.WriteString("\x03"); err != nil {
		t.Error(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if got, want := strings.Join(out.writes, ""), "up\nhost: interrupt\nprogram: no terminal, end\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func atTerminal() error {
	heard := make(chan os.Signal, 2)
	signal.Notify(heard, syscall.SIGINT)
	g := NewGroup()
	out := &signaling{up: make(chan struct{})}
	t, err := g.StartTree(context.Background(), Command{
		Path: "sh", Stdout: out, Ladder: Ladder{Interrupt: -1, Terminate: time.Minute},
		Args: []string{"-c", `trap "echo interrupt" INT; trap "echo end; exit" TERM
			(: < /dev/tty) 2>/dev/null && echo terminal || echo no terminal; while :; do sleep 0.01; done`},
	})
	if err != nil {
		return err
	}
	<-out.up
	fmt.Println("up")
	fmt.Println("host:", <-heard)
	t.Stop(context.Background(), nil)
	fmt.Println("program:", strings.ReplaceAll(strings.TrimSpace(strings.Join(out.writes, "")), "\n", ", "))
	return g.Close(context.Background())
}

// Scenario J-03: no resource leaks, however programs end.
func TestHost_J03_nothingLeaks(t *testing.T) { startAndEnd(t, 60) }

func TestLongHost_nothingLeaks(t *testing.T) { startAndEnd(t, 120*testkit.Long(t)) }

// startAndEnd starts and ends that many programs, and checks that no file, memory or process is left.
func startAndEnd(t *testing.T, cycles int) {
	g := newGroup(t)
	var mu sync.Mutex // guards took
	var took []time.Duration
	stubbornTree := func(t *testing.T) {
		tree := start(t, g, ignoreSignals+withDescendants, Command{Ladder: atOnce})
		begin := time.Now()
		tree.Stop(t.Context(), nil)
		mu.Lock()
		took = append(took, time.Since(begin))
		mu.Unlock()
		tree.mustBeGone(t)
	}
	stubbornTree(t) // Create the resources that are created only once.
	files := len(glob("/proc/self/fd/*"))
	heap := heapInUse()
	begin := time.Now()
	t.Run("all", func(t *testing.T) {
		for w := range 4 {
			t.Run(strconv.Itoa(w), func(t *testing.T) {
				t.Parallel()
				for i := w; i < cycles; i += 4 {
					t.Run(strconv.Itoa(i), func(t *testing.T) {
						if i%6 == 5 {
							stubbornTree(t)
						} else {
							endSomehow(t, g, i%6)
						}
					})
				}
			})
		}
	})
	slices.Sort(took)
	t.Logf("%.0f programs a minute; from cancel to the end of a tree of four that ignores signals: median %v, 99 %% %v, at most %v",
		float64(cycles)/time.Since(begin).Minutes(), took[len(took)/2], took[len(took)*99/100], took[len(took)-1])
	if n := len(glob("/proc/self/fd/*")); n > files+cycles/10 { // The runtime may have opened some.
		t.Errorf("%d files are open, %d were", n, files)
	}
	if n := heapInUse() - heap; n > 4<<20 {
		t.Errorf("the heap has grown by %d bytes", n)
	}
	for _, pid := range shim.Children() {
		if state, _ := shim.Stat(pid); state != 0 {
			t.Errorf("child %d is left, in state %c", pid, state)
		}
	}
}

// endSomehow runs a program that ends in one of five ways.
func endSomehow(t *testing.T, g *Group, way int) {
	switch way {
	case 0: // It succeeds, and leaves a child.
		start(t, g, strings.Replace(withDescendants, "wait", "exit 0", 1), Command{}).mustBeGone(t)
	case 1: // It fails.
		start(t, g, "echo up; exit 1", Command{}).mustBeGone(t)
	case 2: // It ends when it is asked to.
		tree := start(t, g, `trap "exit 0" TERM; `+withDescendants, Command{Ladder: Ladder{Interrupt: -1}})
		tree.Stop(t.Context(), nil)
		tree.mustBeGone(t)
	case 3: // Another process kills it.
		tree := start(t, g, withDescendants, Command{})
		_ = syscall.Kill(tree.PID(), syscall.SIGKILL)
		tree.mustBeGone(t)
	case 4: // It is stopped while it starts.
		w, err := newWitness()
		if err != nil {
			t.Fatal(err)
		}
		tree, err := g.StartTree(deadline(t), Command{Path: "sh", Args: []string{"-c", withDescendants}, Files: []*os.File{w.theirs}})
		if err != nil {
			t.Fatal(err)
		}
		tree.Stop(canceled(), nil)
		watched{Tree: tree, witness: w}.mustBeGone(t)
	}
}

func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func glob(pattern string) []string {
	names, _ := filepath.Glob(pattern)
	return names
}

// There is one shim for each program, so it must be small.
func TestShim_isSmall(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the shim")
	}
	path, err := buildShim(t)
	if err != nil {
		t.Skipf("cannot build the shim: %v", err)
	}
	t.Setenv(shimVar, path)
	if got, err := shimPath(); got != path || err != nil {
		t.Fatalf("shimPath = %s, %v", got, err)
	}
	found := findFeatures
	findFeatures = func() (features, error) { return features{shim: path}, nil }
	defer func() { findFeatures = found }()
	g := newGroup(t)
	start(t, g, "echo up; sleep 1000", Command{}) // Two shims share the pages of their binary.
	tree := start(t, g, "echo up; sleep 1000", Command{})
	sum := 0
	for _, name := range []string{"Private_Clean:", "Private_Dirty:"} {
		n, err := strconv.Atoi(field(fmt.Sprintf("/proc/%d/smaps_rollup", tree.cmd.Process.Pid), name))
		if err != nil {
			t.Skipf("this kernel does not tell: %v", err)
		}
		sum += n
	}
	t.Logf("%d KiB of its own", sum)
	if sum >= 1024 {
		t.Errorf("a shim has %d KiB of its own, want less than 1024", sum)
	}
	tree.Stop(canceled(), nil)
	tree.mustBeGone(t)
}

func init() {
	programs["reaper"] = reap
	programs["terminal"] = atTerminal
	programs["first"] = func() error {
		if err := errors.Join(
			syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""),
			syscall.Mount("proc", "/proc", "proc", 0, ""),
		); err != nil {
			return err
		}
		if os.Getpid() != 1 {
			return errors.New("not process 1")
		}
		if err := reap(); err != nil {
			return err
		}
		if all := glob("/proc/[0-9]*"); len(all) != 1 {
			return fmt.Errorf("processes %v are left", all)
		}
		return nil
	}
}
