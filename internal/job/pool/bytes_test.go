//go:build unix

package pool

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
)

// A programParent is an opener's end of a program.
type programParent = cluster.Parent[[]byte, jobs.Output, jobs.Exit]

// execute runs the program, gives it stdin, and returns what it writes.
func execute(s *fixture, stdin []byte, args ...string) (stdout, stderr []byte, exit jobs.Exit, err error) {
	exit, err = attach(s, func(ctx context.Context, c *programParent) error {
		for part := range slices.Chunk(stdin, 10_000) {
			if err := c.Send(ctx, part); err != nil {
				return err
			}
		}
		if err := c.CloseSend(ctx); err != nil && !errors.Is(err, cluster.ErrClosed) { // The program may have ended.
			return err
		}
		for o, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			stdout, stderr = append(stdout, o.Stdout...), append(stderr, o.Stderr...)
		}
		return nil
	}, args...)
	return stdout, stderr, exit, err
}

// attach runs the program with body as its opener.
func attach(s *fixture, body func(ctx context.Context, c *programParent) error, args ...string) (jobs.Exit, error) {
	var arg jobs.ExecArgs
	for _, a := range args {
		arg.Args = append(arg.Args, []byte(a))
	}
	to := s.to.WithBuffer(cluster.Buffer{Size: 4, Overrun: cluster.OverrunBlocks})
	return jobs.ExecOf("run").Open(s.ctx(), to, arg, func(ctx context.Context, c *programParent, _ cluster.None) error { return body(ctx, c) })
}

func TestExec_passesEveryByte(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	noise := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // It never fails.
	for _, c := range []struct {
		args           []string
		stdin          []byte
		stdout, stderr string
		exit           jobs.Exit
	}{
		{args: []string{"cat"}, stdin: noise, stdout: string(noise)},
		{args: []string{"cat >&2"}, stdin: noise, stderr: string(noise)},
		{args: []string{`printf "$0"`, "no newline, \xff"}, stdout: "no newline, \xff"},
		{args: []string{"cat; echo out; echo err >&2; exit 42"}, stdout: "out\n", stderr: "err\n", exit: jobs.Exit{Status: 42}},
		{args: []string{"kill $$"}, exit: jobs.Exit{Status: 128 + 15, Signal: "terminated"}},
	} {
		stdout, stderr, exit, err := execute(s, c.stdin, c.args...)
		if string(stdout) != c.stdout || string(stderr) != c.stderr || exit != c.exit || err != nil {
			t.Errorf("%q writes %.80q and %.80q, ends with %+v, %v", c.args, stdout, stderr, exit, err)
		}
	}
	_, _, _, err := execute(s, nil, "a\x00b")
	if bad, ok := errors.AsType[*cluster.BadMessage](err); !ok || bad.What != "argument" {
		t.Errorf("an argument with a zero byte: %v, want a bad argument", err)
	}
}

// A program and its opener can talk: each gets at once what the other has written.
func TestExec_isADialog(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"cat"}, Protocol: Lines})
	exit, err := attach(s, func(ctx context.Context, c *programParent) error {
		for _, text := range []string{"10%\r", "20%\r", "\xc3"} {
			if err := c.Send(ctx, []byte(text)); err != nil {
				return err
			}
			for o, err := range c.All(ctx) {
				if err != nil || string(o.Stdout) != text {
					t.Errorf("got %q, %v, want %q", o.Stdout, err, text)
				}
				break
			}
		}
		return nil
	})
	if exit != (jobs.Exit{}) || err != nil {
		t.Errorf("ends with %+v, %v", exit, err)
	}
}

// A program may end while its opener still has input for it.
func TestExec_endsBeforeItsInput(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	for _, script := range []string{"exit 3", "exec <&-; sleep 0.1; exit 3"} {
		exit, err := attach(s, func(ctx context.Context, c *programParent) error {
			_ = c.Send(ctx, []byte("more")) // The program may have ended before.
			_, err := c.Result(ctx)
			return err
		}, script)
		if exit.Status != 3 || err != nil {
			t.Errorf("%s: %+v, %v, want status 3", script, exit, err)
		}
	}
}

// What a canceled program has read is not all of its input, so it must not take it for that.
func TestExec_aCancelIsNoEndOfInput(t *testing.T) {
	t.Parallel()
	brief := Ladder{Interrupt: 100 * time.Millisecond, Terminate: 100 * time.Millisecond}
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Ladder: brief})
	file := filepath.Join(t.TempDir(), "complete")
	_, err := attach(s, func(ctx context.Context, c *programParent) error {
		for range c.All(ctx) {
			break
		}
		return errEnough
	}, `trap '' INT TERM; echo up; cat; touch "$0"`, file)
	if !errors.Is(err, errEnough) || s.pool.Stats().Killed != 1 {
		t.Errorf("%v, %+v, want a killed program", err, s.pool.Stats())
	}
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the program went on after half of its input: %v", err)
	}
}

// A program whose output nobody reads waits. A cancel still ends it.
func TestExec_cancelEndsABlockedProgram(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"yes"}, Protocol: Lines, Ladder: Ladder{Interrupt: patience}})
	_, err := attach(s, func(ctx context.Context, c *programParent) error {
		s.await("the reader is behind", func() bool { return c.State().Unread == 4 })
		c.Cancel(ctx, errEnough)
		return nil
	})
	if st := s.pool.Stats(); err != nil || st.Interrupted != 1 {
		t.Errorf("%v, %+v, want an interrupted program", err, st)
	}
}

// The endpoints that a user has named keep their meaning.
func TestExec_leavesNamesToTheUser(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"echo", "hi"}, Protocol: Lines, Endpoints: []string{"run", "run:exec"}})
	if got, _, err := lines(s, Run{}); len(got) != 1 || err != nil {
		t.Errorf("run = %q, %v", got, err)
	}
	if _, _, _, err := execute(s, nil); err == nil {
		t.Error("an endpoint of the user is taken for one of the pool")
	}
}
