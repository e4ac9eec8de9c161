package remote

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// attemptUntilStored runs the job. If a node has no room for its files, it tries again on another, until the placement
// gives up. A job without files takes one attempt.
func (e *execution) attemptUntilStored(ctx context.Context) error {
	for {
		err := e.attempt(ctx)
		var pause time.Duration
		var again bool
		failure, isFailure := errors.AsType[*job.NotStoredError](err)
		switch {
		case isFailure:
			pause, again = e.placement.failed(failure)
		case errors.Is(err, spread.ErrAvoided), hasCode(err, job.CodeAvoided):
			pause, again = e.placement.exhausted()
		default:
			return err
		}
		e.ID = identity.UUID{}
		e.Stack = ""
		e.Refusal = NotRefused
		e.hasBegun = false
		e.run = journal.Run{}
		if !e.input.rewind() {
			return cli.Errorf(cli.Failed, "run the command again", "%w; a part of standard input is used up, so no other node was tried", err)
		}
		if !again {
			return e.giveUp(err)
		}
		if isFailure && !e.InBatch {
			e.note(cli.Text(failure.Source + " cannot store the files of the job, which has not begun; looking for another node"))
		}
		// Jobs that have taken each other's room must not come back at the same time.
		_ = sleep.For(ctx, pause/2+rand.N(pause+1))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// isRepeated reports whether an earlier attempt of the job has failed.
func (e *execution) isRepeated() bool { return len(e.placement.failures) > 0 }

// giveUp returns the error of a job whose files no node has stored. last is that of its last attempt.
func (e *execution) giveUp(last error) error {
	var others []string
	for _, f := range e.placement.failures {
		last = f.Err
		others = append(others, f.Source)
	}
	if len(others) == 0 {
		return last
	}
	final := others[len(others)-1]
	slices.Sort(others)
	if others = slices.DeleteFunc(slices.Compact(others), func(s string) bool { return s == final }); len(others) > 0 {
		last = fmt.Errorf("%w; they did not fit at %s either", last, strings.Join(others, ", "))
	}
	return cli.Errorf(cli.Failed, "no other node took the job; make room on a node, or add one", "%w", last)
}

// storageError returns a job.NotStoredError if the problem says that the program's files were not stored, or else nil.
func (e *execution) storageError(p *web.Problem) error {
	if p.Code != string(job.CodeNoStorage) {
		return nil
	}
	return e.notStored(p, p.Source, p.ErrorType)
}

// runStorageError returns a job.NotStoredError if the run has failed because its files were not stored, or else nil.
func (e *execution) runStorageError(end runs.End) error {
	if end.Run.State != journal.RunFailed {
		return nil
	}
	return e.notStored(errors.New(end.Run.Reason), end.Source, end.ErrorType)
}

// notStored wraps err, which has that source and label, if the job's own pool says by it that it has no room.
func (e *execution) notStored(err error, source, label string) error {
	if !job.IsStorageType(label) || e.spec.Program == nil || !strings.HasPrefix(source, e.Actor+"@") {
		return nil
	}
	return &job.NotStoredError{Err: err, Source: source, Label: label}
}

// checkStored is called when a detached run has not taken all of its input. So it has ended, or is about to. It returns
// an error unless the program has begun, which proves that its files were stored.
func (e *execution) checkStored(ctx context.Context) error {
	limited, stop := context.WithTimeout(ctx, answerTimeout)
	defer stop()
	f := follower{cluster: e.cluster, run: e.run, view: runs.View{Tail: new(uint64(0))}, out: bufio.NewWriter(io.Discard), errOut: io.Discard}
	switch end, err := f.follow(limited); {
	case ctx.Err() != nil: // The caller cancels the run.
		return nil
	case err != nil:
		return cli.Errorf(cli.Unreachable, "see how it has ended with: tandem wait "+journal.Short(e.run.ID), "run %v has not taken all of its input: %w", e.run.ID, err)
	case end.Exit != nil || end.Run.State == journal.RunOK:
		return nil
	case end.Run.State == journal.RunFailed:
		return cmp.Or(e.runStorageError(end), outcome(end))
	default:
		return cli.Errorf(StatusOf(&end.Run), "run the command again; --timeout includes the time to send the files",
			"run %s has ended before it had all of its files and input: %s", journal.Short(end.Run.ID), end.Run.Verdict())
	}
}
