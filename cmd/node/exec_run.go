package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/journal"
)

// parseUnattended sets e.unattended from --unattended and --detach.
func (e *execution) parseUnattended() (err error) {
	if e.unattendedFlag == "" {
		if e.detach {
			e.unattended = runs.Forever
		}
		return nil
	}
	if e.unattended, err = runs.ParseUnattended(e.unattendedFlag); err != nil {
		return cli.Errorf(cli.Usage, "say how long the work may go on while nobody is attached", "--unattended %.40q: %w", e.unattendedFlag, err)
	}
	if e.detach && e.unattended == 0 {
		return cli.Errorf(cli.Usage, "leave out one of them", "with -d and --unattended 0, the work would end at once")
	}
	return nil
}

// startRun starts the work on p as a run.
func (e *execution) startRun(ctx context.Context, p *cluster.Portal, spec runs.Spec) (err error) {
	spec.Unattended, spec.Timeout, spec.Kill = e.unattended, e.timeout, e.kill
	e.spec = spec
	// A node of an earlier release refuses the field Kill. Try again without it.
	if e.started, err = e.client.Start(ctx, p, spec); spec.Kill && runs.IsBadArgument(err) {
		spec.Kill = false
		e.started, err = e.client.Start(ctx, p, spec)
	}
	return err
}

// superviseRun sends standard input to the run that has started. With --detach it then prints the run's id; otherwise
// it prints the run's output meanwhile. It cancels the run on Ctrl-C, or if the input cannot be delivered.
func (e *execution) superviseRun(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	fed := make(chan struct{})
	go func() { // A read from a terminal cannot be interrupted; it ends with the process.
		defer close(fed)
		switch err := e.feedRun(ctx); {
		case isCutOff(err): // A part of the input may be lost, so the work must not go on.
			stop(fmt.Errorf("standard input was cut off: %w", err))
		case err != nil && !errors.Is(err, runs.ErrNoInput): // Work may end before it has read everything.
			stop(err)
		}
	}()
	if e.detach {
		select {
		case <-fed:
		case <-ctx.Done():
		}
		if ctx.Err() == nil {
			fmt.Fprintln(e.out, e.started.ID)
			err := e.out.Flush()
			if err == nil {
				return nil
			}
			stop(fmt.Errorf("print the id of the run: %w", err))
		}
		return e.cancelRun(ctx, nil)
	}
	fmt.Fprintf(e.errOut, "run %s\n", journal.Short(e.started.ID))
	f := follower{client: e.client, run: e.started, out: e.out, errOut: e.errOut}
	switch end, err := f.follow(ctx); {
	case err != nil && ctx.Err() != nil && !cli.IsHungUp(ctx):
		return e.cancelRun(ctx, &f)
	case err != nil:
		return err
	case f.dropped > 0 && end.Run.State == journal.RunOK:
		return cli.Errorf(cli.Failed, "a run does not wait for its readers: leave out --unattended, or raise limits.run_output of its node", "the run ended well, but %d frames of its output are missing", f.dropped)
	case end.Exit != nil:
		e.exit = *end.Exit
		return nil
	default:
		return outcome(end)
	}
}

// feedRun sends standard input to the run, if it takes any.
func (e *execution) feedRun(ctx context.Context) (err error) {
	send := func(in runs.Input) error { return e.client.Send(ctx, e.started, in) }
	switch {
	case e.spec.NoInput:
		return nil
	case e.spec.Program != nil:
		err = e.copyInput(func(data []byte) error { return send(runs.Input{Bytes: data}) })
	default:
		err = e.send(func(v value.JSON) error { return send(runs.Input{Value: v}) })
	}
	if err != nil {
		return err
	}
	return send(runs.Input{End: true})
}

// cancelRun cancels the run because ctx is done, and waits for its end. Then f, unless it is nil, prints
// the rest of the output.
func (e *execution) cancelRun(ctx context.Context, f *follower) error {
	why := context.Cause(ctx)
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), pool.MaxCleanup)
	defer stop()
	if _, err := e.client.Cancel(ctx, e.started, why.Error()); err != nil {
		fmt.Fprint(e.errOut, printable(fmt.Sprintf("the run may go on: %v\nend it with: node cancel %s", err, journal.Short(e.started.ID))))
	} else if f != nil {
		_, _ = f.follow(ctx) // The cancel is the error to report.
	}
	return why
}
