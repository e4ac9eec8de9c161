package node

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// These are the causes with which a supervised cluster cancels its jobs. The input also ends when the owner dies.
const (
	errOwnerLeft runner.StopError = "the program that owns the local cluster has closed it, or has ended"
	errOwnerDied runner.StopError = "the program that owns the local cluster has ended"
	errSignaled  runner.StopError = "the local cluster was told to stop"
)

// ownerVar may have the process id of the owner.
const ownerVar = "TANDEM_OWNER_PID"

// parentPoll is how often a supervised cluster checks that its parent lives.
const parentPoll = 100 * time.Millisecond

// watchParent calls stop when this process is no longer a child of parent, unless ctx is done first. The end of the
// input is not enough, because a forked child of the parent may hold the pipe open. Polling works on every Unix, whereas
// the signal that Linux offers also comes when only a thread of the parent ends.
//
// If the owner has died early, parent is the process that has adopted this one. So watchParent also calls stop when the
// process with the id owner has ended. That need not be the parent, because a script may stand between them.
func watchParent(ctx context.Context, parent int, owner string, stop context.CancelCauseFunc) {
	for sleep.For(ctx, parentPoll) == nil {
		if os.Getppid() != parent || hasEnded(owner) {
			stop(errOwnerDied)
		}
	}
}

// hasEnded reports whether pid is a process id that certainly no process has.
func hasEnded(pid string) bool {
	id, err := strconv.Atoi(pid)
	if err != nil || id <= 0 {
		return false
	}
	p, err := os.FindProcess(id)
	if err != nil {
		return false
	}
	defer p.Release() //nolint:errcheck // It only frees a handle.
	return errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

// readOwner returns the first line of in, and later calls stop at the end of in.
func readOwner(ctx context.Context, in io.Reader, stop context.CancelCauseFunc) ([]byte, error) {
	first := make(chan []byte, 1)
	// A read of standard input cannot be interrupted, so this goroutine may end only with the process.
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(in, settings.MaxJSON+1)).ReadBytes('\n') // An error ends the input.
		first <- line
		if len(line) > 0 {
			_, _ = io.Copy(io.Discard, in)
			stop(errOwnerLeft)
		}
	}()
	select {
	case line := <-first:
		if len(line) == 0 {
			return nil, cli.Errorf(cli.Usage, `write them as one line of JSON, like {"pools": {}}, and keep the input open`, "--supervised: standard input has no settings")
		}
		return line, nil
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), errOwnerLeft) { // The line has come before.
			return <-first, nil
		}
		return nil, context.Cause(ctx)
	}
}
