//go:build linux

package k8s_test

import (
	"bufio"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A line is what a program printed, and when.
type line struct {
	text string
	at   time.Time
}

// A program runs beside a test.
type program struct {
	name  string
	mu    sync.Mutex // Guards lines.
	lines []line
}

// start starts a program that is ended with the test.
func start(t *testing.T, name string, args ...string) *program {
	t.Helper()
	p := &program{name: name + " " + strings.Join(args, " ")}
	cmd := exec.Command(name, args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			p.mu.Lock()
			p.lines = append(p.lines, line{s.Text(), time.Now()})
			p.mu.Unlock()
		}
		_ = cmd.Wait() // The test checks the output, not the status.
	})
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		wg.Wait()
		if t.Failed() {
			t.Logf("%s printed:\n%s", p.name, p.text())
		}
	})
	return p
}

// printed returns what it has printed.
func (p *program) printed() []line {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.lines)
}

func (p *program) text() string {
	var text strings.Builder
	for _, l := range p.printed() {
		text.WriteString(l.text + "\n")
	}
	return text.String()
}

// prints waits for a line that matches pattern, at or after since, and returns its
// groups and its time.
func (p *program) prints(t *testing.T, since time.Time, pattern string) (groups []string, at time.Time) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	timeUntil(t, p.name+" prints "+pattern, func() error {
		for _, l := range p.printed() {
			if groups = re.FindStringSubmatch(l.text); groups != nil && !l.at.Before(since) {
				at = l.at
				return nil
			}
		}
		return errors.New(p.text())
	})
	return groups, at
}
