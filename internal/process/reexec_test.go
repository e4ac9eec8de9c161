//go:build unix

package process

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// The re-executed process does what its task says.
func init() {
	if !IsReexec() {
		return
	}
	task, answer, err := Task()
	switch {
	case err != nil || IsReexec():
		Quit(2)
	case string(task) == "answer":
		if answer([]byte("here")) != nil {
			Quit(2)
		}
	case string(task) == "fail":
		_, stderr := Output()
		_, _ = io.WriteString(stderr, "last words\n")
		Quit(3)
	}
	time.Sleep(time.Hour)
}

func TestStartReexec_answers(t *testing.T) {
	g := newGroup(t)
	a, answer, err := g.StartReexec(deadline(t), Command{Ladder: Ladder{Interrupt: time.Minute}}, []byte("answer"))
	if err != nil || string(answer) != "here" {
		t.Fatalf("answer %q, %v", answer, err)
	}
	if exit := a.Stop(deadline(t), nil); exit.Rung != Interrupted {
		t.Errorf("exit %+v", exit)
	}
}

func TestStartReexec_G23_endsWithoutAnAnswer(t *testing.T) {
	g := newGroup(t)
	a, answer, err := g.StartReexec(deadline(t), Command{}, []byte("fail"))
	if err != nil || len(answer) > 0 {
		t.Fatalf("answer %q, %v", answer, err)
	}
	if exit := a.Stop(deadline(t), nil); exit.Code != 3 || a.Last() != "last words" {
		t.Errorf("exit %+v, last words %q", exit, a.Last())
	}
}

func TestStartReexec_G25_canceled(t *testing.T) {
	g := newGroup(t)
	ctx, cancel := context.WithTimeout(deadline(t), 100*time.Millisecond)
	defer cancel()
	if _, _, err := g.StartReexec(ctx, Command{}, []byte("wait")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	if _, _, err := g.StartReexec(ctx, Command{Path: "ignored"}, nil); !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "ignored") {
		t.Errorf("got %v", err)
	}
	if IsReexec() || os.Getenv(reexecEnv) != "" {
		t.Error("this process takes itself for one of them")
	}
}

// Where no shim ends a process when its parent is killed, the process does it itself.
func TestTask_endsWithTheParent(t *testing.T) {
	told, tell, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	hear, say, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer hear.Close()
	cmd := exec.CommandContext(deadline(t), os.Args[0])
	cmd.Env = append(os.Environ(), reexecEnv+"=1")
	cmd.ExtraFiles = []*os.File{told, say}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = told.Close(), say.Close()
	if err := json.NewEncoder(tell).Encode([]byte("answer")); err != nil {
		t.Error(err)
	}
	if answer, err := io.ReadAll(hear); err != nil || string(answer) != "here" {
		t.Errorf("answer %q, %v", answer, err)
	}
	_ = tell.Close() // As when this process is killed.
	if err := cmd.Wait(); err == nil || cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("it ended with %v, want exit status 1", err)
	}
}
