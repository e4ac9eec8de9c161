package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/node/runs"
)

// A remoteProgram is the stream to a program of a pool: it takes standard input, and yields output and the exit status.
type remoteProgram = cluster.Parent[[]byte, pool.Output, pool.Exit]

// maxInput is how many bytes of standard input a message to a program has at most.
const maxInput = 32 << 10

// runProgram runs the program behind the named endpoint, with its raw input and output. If the endpoint is not the
// program of a pool, the actor refuses with [cluster.ErrNoEndpoint].
func (e *execution) runProgram(ctx context.Context, p *cluster.Portal, name string) (err error) {
	args := make([][]byte, len(e.args))
	for i, a := range e.args {
		args[i] = []byte(a)
	}
	run := func(arg pool.ExecArgs) error {
		if e.unattended > 0 {
			return e.startRun(ctx, p, runs.Spec{Endpoint: name, Program: &arg, NoInput: e.stdin == ""})
		}
		e.exit, err = invoke.Open(ctx, p, pool.ExecOf(name), arg, e.attach)
		return err
	}
	// A node of an earlier release refuses the field Merge. Try again without it.
	if err = run(pool.ExecArgs{Args: args, Merge: e.merge}); e.merge && runs.IsBadArgument(err) {
		return run(pool.ExecArgs{Args: args})
	}
	return err
}

// shouldMerge reports whether the program should write both of its outputs to one pipe, which keeps their
// order. A run stores them merged, so it does that only after an explicit 2>&1.
func (e *execution) shouldMerge(stdout, stderr io.Writer) bool {
	out, outIsFile := stdout.(*os.File)
	errs, errsIsFile := stderr.(*os.File)
	if !outIsFile || !errsIsFile || e.detach {
		return false
	}
	a, err := out.Stat()
	b, failure := errs.Stat()
	if err != nil || failure != nil || !os.SameFile(a, b) {
		return false
	}
	isDevice := a.Mode()&os.ModeCharDevice != 0
	return !isDevice || e.unattended == 0 && term.IsTerminal(int(out.Fd()))
}

// attach connects the program with the standard streams of this process.
func (e *execution) attach(ctx, reading context.Context, s *remoteProgram, _ cluster.None) error {
	reading, stop := context.WithCancelCause(reading)
	defer stop(nil)
	feed(ctx, stop, s, e.stdin != "", func() error {
		return e.copyInput(func(data []byte) error { return s.Send(ctx, data) })
	})
	return invoke.Copy(reading, s, e.write)
}

// write prints output of the program.
func (e *execution) write(o pool.Output) error {
	_, err := e.errOut.Write(o.Stderr)
	if err == nil {
		_, err = e.out.Write(o.Stdout)
	}
	if err == nil {
		err = e.out.Flush()
	}
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// copyInput sends standard input as it comes.
func (e *execution) copyInput(to func([]byte) error) error {
	for {
		data := make([]byte, maxInput) // Send retains the slice, so it cannot be reused.
		n, err := e.in.Read(data)
		if n > 0 {
			if err := to(data[:n]); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("standard input: %w", err)
		}
	}
}

// An inputCloser is the part of a stream that feed needs to end the input.
type inputCloser interface {
	CloseSend(ctx context.Context) error
	State() cluster.State
}

// feed calls send in a goroutine if hasInput is set, and then ends the input of the endpoint. If sending fails, it
// calls stop. Nothing waits for the goroutine: a read from a terminal cannot be interrupted, and ends with the process.
func feed(ctx context.Context, stop context.CancelCauseFunc, to inputCloser, hasInput bool, send func() error) {
	if !hasInput {
		_ = to.CloseSend(ctx) // It fails only if the endpoint has ended, and the reader learns how.
		return
	}
	go func() {
		err := send()
		if err == nil {
			err = to.CloseSend(ctx)
		}
		// An endpoint may end before it has read everything.
		if state := to.State(); err != nil && ctx.Err() == nil && !state.Returned && !state.CancelCalled {
			stop(err)
		}
	}()
}

// exitStatus returns the error that gives this process the exit status of an actor's program. It
// writes a warning to w if processes had to be killed after the program.
func exitStatus(w io.Writer, actor string, exit pool.Exit) error {
	if warning := exit.Warning(); warning != "" {
		fmt.Fprint(w, printable(fmt.Sprintf("warning: %s: %s\n  hint: have the program wait for its child processes", actor, warning)))
	}
	code := cli.Code(exit.Status)
	if exit.Signal != "" { // A shell also reports the signal.
		return cli.Errorf(code, "", "%s: the program was ended by a signal: %s", actor, exit.Signal)
	}
	return cli.Silent(code)
}
