//go:build linux

package cluster_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
)

// These tests are not parallel: while another test runs a process, this one adopts the orphans of a killed root.

// A program is a root with its tree of processes: root, middle, leaf.
type program struct {
	*exec.Cmd
	pids  []int
	lines chan string // What it writes after that.
}

// startRoot starts a root in a process group of its own and waits until its tree
// is up.
func startRoot(w *world, env ...string) *program {
	w.Helper()
	p := &program{Cmd: exec.Command(os.Args[0]), lines: make(chan string, 100)}
	p.Env = append(append(os.Environ(), rootEnv+"="+w.url), env...)
	p.Stderr = os.Stderr
	p.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.WaitDelay = testTimeout
	out, err := p.StdoutPipe()
	if err != nil {
		w.Fatal(err)
	}
	if err := p.Start(); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = p.Process.Kill() })
	go func() {
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	first := within(w, "the tree", p.lines)
	p.pids = make([]int, 3)
	if _, err := fmt.Sscanf(first, "pids %d %d %d", &p.pids[0], &p.pids[1], &p.pids[2]); err != nil {
		w.Fatalf("%q: %v", first, err)
	}
	return p
}

// end waits for the end of the program and returns what it wrote, and its status.
func (p *program) end(w *world) (output []string, status syscall.WaitStatus) {
	w.Helper()
	for {
		select {
		case line, ok := <-p.lines:
			if ok {
				output = append(output, line)
				continue
			}
		case <-time.After(testTimeout):
			w.Fatal("the root did not end")
		}
		_ = p.Wait() // Its status says how.
		w.mustBeGone(p.pids...)
		return output, p.ProcessState.Sys().(syscall.WaitStatus)
	}
}

// G-10 to G-12: SIGINT and SIGTERM, to the root or to its whole group, end the
// tree in order, with one error, and nothing is left.
func TestSignals_G10_G11_G12_treeEndsInOrder(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		for _, group := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v group=%v", sig, group), func(t *testing.T) {
				overNATS(t, func(w *world) {
					p := startRoot(w)
					to := p.Process.Pid
					if group {
						to = -to
					}
					if err := syscall.Kill(to, sig); err != nil {
						w.Fatal(err)
					}
					output, status := p.end(w)
					if want := fmt.Sprintf("error: got signal %v", sig); !slices.Equal(output, []string{want}) || status.ExitStatus() != 128+int(sig) {
						w.Errorf("the root wrote %q and ended with status %d, want %q and %d", output, status.ExitStatus(), want, 128+int(sig))
					}
				})
			})
		}
	}
}

// G-13: SIGKILL to the root leaves nobody behind.
func TestSignals_G13_killedRootLeavesNobody(t *testing.T) {
	overNATS(t, func(w *world) {
		p := startRoot(w)
		if err := p.Process.Kill(); err != nil {
			w.Fatal(err)
		}
		if _, status := p.end(w); status.Signal() != syscall.SIGKILL {
			w.Errorf("status %v", status)
		}
	})
}

// G-16, G-17: so it is for the middle, and the root says which one was it, once.
func TestSignals_G16_G17_rootReportsTheMiddle(t *testing.T) {
	for sig, want := range map[syscall.Signal]string{syscall.SIGKILL: "signal: killed", syscall.SIGINT: "got signal interrupt", syscall.SIGTERM: "got signal terminated"} {
		t.Run(sig.String(), func(t *testing.T) {
			overNATS(t, func(w *world) {
				p := startRoot(w)
				if err := syscall.Kill(p.pids[1], sig); err != nil {
					w.Fatal(err)
				}
				output, status := p.end(w)
				if len(output) != 1 || !strings.Contains(output[0], want) || !strings.Contains(output[0], "middle") || status.ExitStatus() != 1 {
					w.Errorf("the root wrote %q and ended with status %d", output, status.ExitStatus())
				}
			})
		})
	}
}

// G-17: the last words of a process that obeyed a signal say which, so they are waited for
// when its exit was noticed first.
func TestSignals_G17_whoObeysIsHeardOut(t *testing.T) {
	for exit, want := range map[process.Exit]bool{
		{Code: 0}: true, {Code: 130}: true, {Code: 143}: true,
		{Code: 1}: false, {Code: 2}: false, {Code: -1, Signal: syscall.SIGKILL}: false, {Signal: syscall.SIGTERM}: false,
	} {
		if got := cluster.LeftInOrder(exit); got != want {
			t.Errorf("%v: %v, want %v", exit, got, want)
		}
	}
}

// G-33, J-26: when the tree does not end because it is frozen, a second signal
// skips the grace, which is longer than this test waits, and a third exits at once.
func TestSignals_G33_J26_secondSkipsTheGrace(t *testing.T) {
	for signals := 2; signals <= 3; signals++ {
		overNATS(t, func(w *world) {
			p := startRoot(w, graceEnv+"="+(10*testTimeout).String())
			for _, pid := range p.pids[1:] {
				if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
					w.Fatal(err)
				}
			}
			for range signals {
				if err := p.Process.Signal(os.Interrupt); err != nil {
					break // It has ended.
				}
				within(w, "the signal", p.lines)
			}
			if _, status := p.end(w); status.ExitStatus() != 130 {
				w.Errorf("status %d, want 130", status.ExitStatus())
			}
		})
	}
}
