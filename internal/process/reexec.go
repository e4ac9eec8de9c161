package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// reexecEnv marks the environment of a process that [Group.StartReexec] started. The process reads its task
// from descriptor 3, which reaches EOF when the parent ends. It writes its answer to descriptor 4.
const reexecEnv = "TANDEM_PROCESS_TASK"

// maxAnswer is how many bytes of an answer are read.
const maxAnswer = 64 << 10

// IsReexec reports whether this process was started by [Group.StartReexec] and has
// not yet asked for its task.
func IsReexec() bool { return os.Getenv(reexecEnv) != "" }

// parentWatch has the goroutine that waits for the end of the parent.
var parentWatch sync.WaitGroup

// Task returns the task that [Group.StartReexec] gave this process. The process must call answer once, when it is
// ready. After Task, the process ends when its parent does, on every system.
//
// Task may be called only once. The children of this process do not inherit the task.
func Task() (task []byte, answer func([]byte) error, err error) {
	if !IsReexec() {
		return nil, nil, errors.New("this process was not started by another one of its program")
	}
	if err := os.Unsetenv(reexecEnv); err != nil {
		return nil, nil, err
	}
	closeOnExec(3, 4)
	in, out := os.NewFile(3, "task"), os.NewFile(4, "answer")
	if err := json.NewDecoder(in).Decode(&task); err != nil {
		return nil, nil, fmt.Errorf("read task: %w", err)
	}
	parentWatch.Go(func() { // Lasts as long as the process.
		_, _ = io.Copy(io.Discard, in)
		Quit(1) // A shim would have ended this process, but only Linux has shims.
	})
	return task, func(data []byte) error {
		_, err := out.Write(data)
		return errors.Join(err, out.Close())
	}, nil
}

// Quit exits this process at once, without waiting for its goroutines.
func Quit(status int) { os.Exit(status) }

// Output returns the standard output and standard error of this process, for children that share them.
func Output() (stdout, stderr io.Writer) { return os.Stdout, os.Stderr }

// A Reexec is a child process that runs the same executable as this one.
type Reexec struct {
	*Tree
	last *tail
}

// Last returns the last 16 KiB of the program's standard error. It is empty until the tree is done.
func (a *Reexec) Last() string {
	select {
	case <-a.Done():
		return strings.TrimSpace(string(a.last.last))
	default:
		return ""
	}
}

// StartReexec starts another process of this program as a tree, and waits until it answers. The new process must
// call [Task].
//
// The answer is nil if the process ended or closed the descriptor without answering. With or without an answer,
// the caller must stop the tree. An error is that of the start or the cause of ctx, and no process is left then.
func (g *Group) StartReexec(ctx context.Context, c Command, task []byte) (a *Reexec, answer []byte, err error) {
	if c.Path, err = os.Executable(); err != nil {
		return nil, nil, err
	}
	taskReader, taskWriter, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	answerReader, answerWriter, err := os.Pipe()
	if err != nil {
		return nil, nil, errors.Join(err, taskReader.Close(), taskWriter.Close())
	}
	defer answerReader.Close()
	a = &Reexec{last: &tail{to: c.Stderr}}
	c.Stderr = a.last
	c.Files = []*os.File{taskReader, answerWriter}
	c.lifeline = taskWriter
	c.Env = append([]string{reexecEnv + "=1"}, c.Env...)
	if a.Tree, err = g.StartTree(ctx, c); err != nil {
		_ = taskWriter.Close() // The tree may have closed it already.
		return nil, nil, err
	}
	answered := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { // Ends when the program has answered or ended, or at the deadlines below.
		defer close(answered)
		if json.NewEncoder(taskWriter).Encode(task) == nil { // Task reads up to the newline that Encode adds.
			answer, _ = io.ReadAll(io.LimitReader(answerReader, maxAnswer))
		}
	})
	select {
	case <-answered:
	case <-a.Exited():
	case <-ctx.Done():
		a.Stop(context.WithoutCancel(ctx), nil) // Bounded by its ladder.
		err = fmt.Errorf("start %s: %w", c.Path, context.Cause(ctx))
	}
	_ = answerReader.SetReadDeadline(time.Now().Add(waitDelay)) // A descendant may hold the pipe open.
	_ = taskWriter.SetWriteDeadline(time.Now())
	wg.Wait()
	return a, answer, err
}

// maxTail is how many bytes a tail keeps.
const maxTail = 16 << 10

// A tail is a writer that forwards its input and keeps the last maxTail bytes.
type tail struct {
	to   io.Writer // may be nil
	last []byte
}

// Write implements [io.Writer].
func (t *tail) Write(p []byte) (int, error) {
	t.last = append(t.last, p...)
	t.last = t.last[max(0, len(t.last)-maxTail):]
	if t.to == nil {
		return len(p), nil
	}
	return t.to.Write(p)
}
