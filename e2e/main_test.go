//go:build unix

// Package e2e_test drives the real binaries as a user would.
package e2e_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/testkit/terminal"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
)

// testTimeout bounds the waits for what must happen. It says nothing about speed.
const testTimeout = testkit.Timeout

// stepTimeout is only for the long trials: for their deadlines, and for what they really wait out, such as a join that fails.
const stepTimeout = 30 * time.Second

// These say how many tests run side by side. Most of them wait most of the time, but a long trial has many processes.
const testsAtOnce, trialsAtOnce = 8, 5

// A busy machine can delay heartbeats by more than the default link timeout allows. So all processes get patientLinks,
// except in the long trials, which are about faults. A test that waits for the loss of a link asks for usualLinks.
const (
	patientLinks = "TANDEM_LIMITS_LINK_TIMEOUT=30s"
	usualLinks   = "TANDEM_LIMITS_LINK_TIMEOUT=3s"
)

// linkTimeout returns the link timeout for a node in this process, which is that of the other processes.
func linkTimeout() time.Duration {
	settings, _ := nodeenv.Read() // The commands report a wrong variable.
	return settings.LinkTimeout
}

// bin is where the binaries under test are.
var bin string

// chromium is the browser of the tests of the dashboard.
var chromium browser.Shared

var dist = flag.String("dist", "", "`directory` with the files of make dist; only TestDist can run then")

func TestMain(m *testing.M) {
	if actor := os.Getenv(reactorVar); actor != "" {
		serveReactor(actor)
		return
	}
	if role := os.Getenv(failingVar); role != "" {
		serveFailing(role)
	}
	if os.Getenv("TANDEM_WORKER") != "" { // A pool has started this binary.
		if os.Getenv(appVar) != "" {
			serveApp()
		} else if err := serveCopy(); err != nil {
			panic(err)
		}
		return
	}
	flag.Parse()
	if testing.Short() {
		fmt.Println("-short leaves out the tests of e2e, which build and run the commands")
		return
	}
	if *dist != "" { // Those files have the binaries.
		os.Exit(m.Run())
	}
	if signal.Ignored(syscall.SIGHUP) { // Under nohup. Children inherit that a signal is ignored, but not that it is caught.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	if os.Getenv("TANDEM_TEST_LONG") == "" {
		testkit.Parallel(testsAtOnce)
	} else {
		testkit.Parallel(trialsAtOnce)
	}
	testkit.BypassPythonLauncher()
	code, err := build(m)
	chromium.Close()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// build builds the binaries and runs the tests.
func build(m *testing.M) (int, error) {
	dir, err := os.MkdirTemp("", "tandem-e2e-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	bin = dir
	if err := setEnvironment(dir); err != nil {
		return 0, err
	}
	// Linking is much faster without the data for debuggers. Stack traces do not need it.
	cmd := exec.Command("go", "build", "-ldflags=-w", "-o", dir+string(filepath.Separator))
	if os.Getenv("TANDEM_TEST_LONG") != "" {
		// Releases have this tag. With it, Go compiles gRPC and all that imports it once more.
		cmd.Args = append(cmd.Args, "-tags=grpcnotrace")
		cmd.Args = append(cmd.Args, "./gotasks") // Only a long trial runs it.
	}
	cmd.Args = append(cmd.Args, "../cmd/...", "../examples/search", "./peer", "./week")
	cmd.Env = append(os.Environ(), "GOGC=400") // The linker then spends less time on garbage.
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("build the binaries: %w\n%s", err, out)
	}
	return m.Run(), nil
}

// setEnvironment sets the variables that all processes of the tests inherit.
func setEnvironment(dir string) error {
	env := []string{
		// No command may use or change the saved clusters or the state of whoever runs the tests.
		"XDG_CONFIG_HOME=" + filepath.Join(dir, "XDG_CONFIG_HOME"),
		"XDG_STATE_HOME=" + filepath.Join(dir, "XDG_STATE_HOME"),
	}
	if os.Getenv("TANDEM_TEST_LONG") == "" {
		env = append(env, patientLinks)
	}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// goSource returns the directory with Go's standard library. Under -trimpath, package runtime does not know it.
func goSource(t *testing.T) string {
	t.Helper()
	root, err := exec.CommandContext(soon(t), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(strings.TrimSpace(string(root)), "src")
}

func soon(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// askUntil is testkit.Eventually for a costly condition, such as one that starts a command. It asks less often, so
// that a long wait leaves the processor to other tests.
func askUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for begun := time.Now(); !holds(); {
		waited := time.Since(begun)
		if waited > testkit.Timeout {
			t.Fatalf("%s: not within %v", what, testkit.Timeout)
		}
		<-time.After(min(50*time.Millisecond+waited/4, time.Second))
	}
}

// A program is a running binary.
type program struct {
	t    *testing.T
	cmd  *exec.Cmd
	done chan struct{} // Closed when it has ended.
	eof  chan struct{} // Closed when lines has all that was printed.

	mu    sync.Mutex // Guards what follows.
	lines []string
	more  chan struct{} // Closed and replaced when lines grows.
}

// start starts a binary, with what env adds to the environment. It is killed
// when the test ends.
func start(t *testing.T, env []string, name string, args ...string) *program {
	t.Helper()
	return launch(t, env, exec.Command(filepath.Join(bin, name), args...))
}

// launch is start for any command. "tandem server" gets a terminal, so that it prints its first tokens and logs its user in.
func launch(t *testing.T, env []string, cmd *exec.Cmd) *program {
	t.Helper()
	return launchWith(t, env, cmd, slices.Contains(strings.Fields(strings.Join(cmd.Args, " ")), "server"))
}

// launchWith is launch with or without a terminal as the standard output. The log goes to a pipe, so that it is JSON.
func launchWith(t *testing.T, env []string, cmd *exec.Cmd, hasTerminal bool) *program {
	t.Helper()
	p := &program{t: t, cmd: cmd, done: make(chan struct{}), eof: make(chan struct{}), more: make(chan struct{})}
	// On a busy machine, a node may need more than the usual 5 seconds to join. The long trials wait for joins that fail.
	join := testTimeout
	if os.Getenv("TANDEM_TEST_LONG") != "" {
		join = stepTimeout
	}
	p.cmd.Env = slices.Concat(os.Environ(), []string{"TANDEM_JOIN_TIMEOUT=" + join.String()}, env)
	out, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stdout, p.cmd.Stderr = w, w
	outputs := []*os.File{out}
	if hasTerminal {
		screen, output := terminal.Open(t)
		defer output.Close()
		p.cmd.Stdout = output
		outputs = append(outputs, screen)
	}
	if p.cmd.SysProcAttr == nil {
		p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	var wg, readers sync.WaitGroup
	for _, output := range outputs {
		readers.Go(func() { p.read(output) })
	}
	wg.Go(func() { readers.Wait(); close(p.eof) })
	wg.Go(func() { _ = p.cmd.Wait(); close(p.done) })
	t.Cleanup(func() {
		p.killWithOrphans()
		wg.Wait()
		if t.Failed() {
			t.Logf("%s printed:\n%s", strings.Join(cmd.Args, " "), strings.Join(p.printed(), "\n"))
		}
	})
	return p
}

func (p *program) read(r *os.File) {
	defer r.Close()
	for s := bufio.NewScanner(r); s.Scan(); {
		p.mu.Lock()
		p.lines = append(p.lines, s.Text())
		close(p.more)
		p.more = make(chan struct{})
		p.mu.Unlock()
	}
}

func (p *program) printed() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.lines)
}

// prints waits for n lines that match pattern, and returns the groups of the
// last.
func (p *program) prints(n int, pattern string) []string {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	timeout := time.After(testTimeout)
	for {
		p.mu.Lock()
		lines, more := p.lines, p.more
		p.mu.Unlock()
		left := n
		for _, line := range lines {
			if groups := re.FindStringSubmatch(line); groups != nil {
				if left--; left == 0 {
					return groups
				}
			}
		}
		select {
		case <-more:
		case <-timeout:
			p.t.Fatalf("no %d lines like %q from %v", n, pattern, p.cmd.Args)
		}
	}
}

// stop sends a signal and waits for the end. It returns the exit code.
func (p *program) stop(sig syscall.Signal) int {
	p.t.Helper()
	p.signal(sig)
	return p.wait()
}

func (p *program) signal(sig syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		p.t.Fatal(err)
	}
}

// wait waits for the end and the last lines, and returns the exit code.
func (p *program) wait() int {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(testTimeout):
		p.t.Fatalf("%v does not end", p.cmd.Args)
	}
	select {
	case <-p.eof:
	case <-time.After(time.Second): // A child still has the pipe.
	}
	return p.cmd.ProcessState.ExitCode()
}

// run runs a binary to its end.
func run(t *testing.T, env []string, name string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	return runCommand(t, env, exec.CommandContext(soon(t), filepath.Join(bin, name), args...))
}

// runCommand is run for any command.
func runCommand(t *testing.T, env []string, cmd *exec.Cmd) (stdout, stderr string, code int) {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

var linkLine = regexp.MustCompile(`(?m)^link: http\S+\n`)

// withoutLink returns the standard error of a command without its link to the dashboard.
func withoutLink(stderr string) string { return linkLine.ReplaceAllString(stderr, "") }

// A local is a running node local.
type local struct {
	*program
	http, nats string
	gateway    string // URL of the first node's API.
	pids       []int  // The registrar, then the nodes.
}

// startLocal starts a local cluster and waits until all is up.
func startLocal(t *testing.T, env ...string) *local {
	t.Helper()
	return localWith(t, env)
}

// localWith is startLocal with more arguments.
func localWith(t *testing.T, env []string, args ...string) *local {
	t.Helper()
	l := &local{program: start(t, env, "node", append([]string{"local"}, args...)...)}
	registrar := l.prints(1, `^  registrar +pid (\d+) +(http://\S+) +(nats://\S+)$`)
	l.http, l.nats = registrar[2], registrar[3]
	l.pids = append(l.pids, number(t, registrar[1]))
	for i := 1; i <= 3; i++ {
		l.pids = append(l.pids, number(t, l.prints(1, fmt.Sprintf(`^  node-%d +pid (\d+) `, i))[1]))
	}
	l.gateway = l.prints(1, `^  gateway +in node-1 +(http://\S+)$`)[1]
	l.prints(6, `actor registered`)
	return l
}

func number(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// gone waits until no process of the cluster is left.
func (l *local) gone() {
	l.t.Helper()
	for _, pid := range l.pids {
		testkit.Eventually(l.t, fmt.Sprintf("end of process %d", pid), func() bool { return !alive(pid) })
	}
}

// alive reports whether a process runs. One that waits to be reaped does not.
func alive(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if errors.Is(err, os.ErrNotExist) { // Gone meanwhile, or a system without /proc.
		return syscall.Kill(pid, 0) == nil
	}
	_, after, _ := strings.Cut(string(stat), ") ")
	return err == nil && !strings.HasPrefix(after, "Z")
}
