package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestDeadline_firstThatStandsKillsTheTree(t *testing.T) {
	t.Parallel()
	testkit.WithSlack(t, func(slack time.Duration) error {
		tree := start(t, newGroup(t), ignoreSignals+withDescendants, Command{Deadline: Now().Add(1<<63 - 1)})
		if err := tree.AddDeadline(1, Now()); !errors.Is(err, ErrExpired) {
			t.Errorf("AddDeadline in the past = %v, want ErrExpired", err)
		}
		first := Now().Add(slack)
		if err := errors.Join(tree.AddDeadline(2, first), tree.AddDeadline(3, first)); err != nil {
			return err
		}
		tree.RemoveDeadline(2)
		tree.ExtendDeadline(2, Now())
		end := first.Add(300 * time.Millisecond)
		tree.ExtendDeadline(3, end)
		tree.ExtendDeadline(3, Now())
		tree.mustBeGone(t)
		if early := end.Sub(Now()); early > 0 || !tree.HasExpired(3) || tree.HasExpired(2) || tree.HasExpired(ProgramID) {
			return fmt.Errorf("%+v, %v before the deadline; want it expired after that", tree.Exit(), early)
		}
		if err := tree.AddDeadline(4, end.Add(time.Hour)); !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("AddDeadline after the end = %v, want ErrProcessDone", err)
		}
		return nil
	})
}

// A test cannot suspend the machine, so it asks the kernel which timer the shim has.
func TestDeadline_isOnTheClockThatRunsDuringSuspend(t *testing.T) {
	t.Parallel()
	tree := start(t, newGroup(t), withDescendants, Command{Deadline: Now().Add(time.Hour)})
	isAlarm := func(path string) bool { return field(path, "clockid:") == "7" && field(path, "it_value:") != "(0," }
	if !slices.ContainsFunc(glob(procPath(tree.cmd.Process.Pid, "fdinfo/*")), isAlarm) {
		t.Error("the shim has no running timer on CLOCK_BOOTTIME")
	}
}

func TestDeadline_kernelEndsTheGroupOfAStoppedShim(t *testing.T) {
	t.Parallel()
	tree := start(t, newGroup(t), ignoreSignals+withDescendants, Command{})
	child := 0
	testkit.Eventually(t, "a child in the program's group", func() bool {
		children, _ := childrenOf(tree.PID())
		for _, pid := range children {
			if group, _ := syscall.Getpgid(pid); group == tree.PID() && field(procPath(pid, "comm"), "") == "sleep" {
				child = pid
			}
		}
		return child != 0
	})
	testkit.Retry(t, func() error { return tree.AddDeadline(1, Now().Add(200*time.Millisecond)) })
	_ = tree.cmd.Process.Signal(syscall.SIGSTOP)
	func() {
		tree.ordering.Lock() // So this process cannot sweep.
		defer tree.ordering.Unlock()
		testkit.Eventually(t, "the end of the child", func() bool { return hasEnded(child) })
	}()
	tree.mustBeGone(t)
}

func TestDeadline_concernsOneProgramOfALastingShim(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	run := func(script string, at Instant) (*Tree, error) {
		c := Command{Path: "sh", Args: []string{"-c", script}, Deadline: at}
		s, err := NewStdio(&c, false)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		tree, err := g.StartTree(deadline(t), c)
		if err == nil {
			testkit.Receive(t, "the end of "+script, tree.Done())
		}
		return tree, err
	}
	if _, err := run("true", Now()); !errors.Is(err, ErrExpired) {
		t.Errorf("start after the deadline = %v, want ErrExpired", err)
	}
	first, err := run("true", Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range glob(procPath(first.cmd.Process.Pid, "fdinfo/*")) { // Only root can read these.
		if left := field(path, "it_value:"); left != "" && left != "(0," {
			t.Errorf("an idle shim has a timer that ends in %s", left)
		}
	}
	// This order comes too late, and its bytes look like the start of a request.
	first.conn.Write(shim.DeadlineOrder{Kind: shim.Extend, ID: 0xFEFEFEFE}.Encode())
	if next, err := run("exit 3", 0); err != nil || next.Exit().Code != 3 {
		t.Errorf("the next program has not ended by itself: %v", err)
	}
}

func TestFeatures_refusesAShimThatLacksFeatures(t *testing.T) {
	path := filepath.Join(t.TempDir(), "shim")
	t.Setenv(shimVar, path)
	shorter, _, _ := strings.Cut(shim.Usage, ", and passes on a lock")
	for usage, want := range map[string]string{shorter: "", shim.Usage: path} {
		if err := os.WriteFile(path, fmt.Appendln(nil, usage), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := detectFeatures(); got.shim != want || (err == nil) != (want != "") {
			t.Errorf("with %q: %+v, %v; want %q", usage, got, err, want)
		}
	}
}
