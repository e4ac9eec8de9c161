package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// startWithTracker starts a tree with a process that looks like Python's resource tracker. When the program and its
// daemon have died, that process runs the script then in dir.
func startWithTracker(t *testing.T, dir, then string) watched {
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("needs bash")
	}
	const script = `from() { :; }; export -f from; trap "" INT TERM
		exec 9> >(exec "$0" -c "from loky.resource_tracker import main; echo up; read; $1")
		setsid sleep 1000 & wait`
	ladder := atOnce
	ladder.Kill = time.Hour // The shim alone must end the tree.
	return start(t, newGroup(t), "", Command{Path: bash, Args: []string{"-c", script, bash, then}, Dir: dir, Ladder: ladder})
}

func TestTree_trackerCleansUpAfterAKill(t *testing.T) {
	eachMechanism(t, func(t *testing.T) {
		for name, end := range map[string]func(watched){
			"a kill":              func(w watched) { w.end() },
			"a crash":             func(w watched) { _ = syscall.Kill(w.PID(), syscall.SIGKILL) },
			"the end of the host": func(w watched) { _ = w.cmd.Process.Signal(syscall.SIGTERM) },
		} {
			testkit.WithSlack(t, func(time.Duration) error {
				dir := t.TempDir()
				tree := startWithTracker(t, dir, ": > freed")
				end(tree)
				tree.mustBeGone(t)
				if _, err := os.Stat(filepath.Join(dir, "freed")); err != nil {
					return fmt.Errorf("after %s, the tracker has not cleaned up: %w", name, err)
				}
				return nil
			})
		}
	})
}

func TestTree_trackerThatStaysIsKilled(t *testing.T) {
	t.Parallel()
	for _, then := range []string{"kill -STOP $$", "setsid sleep 1000 & wait"} {
		tree := startWithTracker(t, "", then)
		tree.end()
		tree.mustBeGone(t)
	}
}

func TestDeadline_sparesNoTracker(t *testing.T) {
	t.Parallel()
	testkit.WithSlack(t, func(slack time.Duration) error {
		dir := t.TempDir()
		tree := startWithTracker(t, dir, ": > late")
		if err := tree.AddDeadline(1, Now().Add(slack)); err != nil {
			return err
		}
		tree.mustBeGone(t)
		if _, err := os.Stat(filepath.Join(dir, "late")); err == nil {
			t.Error("the tracker has worked after the deadline")
		}
		return nil
	})
}
