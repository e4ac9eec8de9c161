package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

func (c viaGateway) List(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := c.gw.Runs(ctx, q)
	return list, explainRead(err)
}

func (c viaGateway) ListWithRetries(ctx context.Context, q journal.RunQuery) (journal.RunList, map[identity.UUID]identity.UUID, error) {
	list, retries, err := c.gw.RunsWithRetries(ctx, q)
	return list, retries, explainRead(err)
}

func (c viaGateway) Find(ctx context.Context, id string) (journal.Run, error) {
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	run, err := c.gw.Run(ctx, id)
	if hasCode(err, "run-not-found") {
		return run, &runs.UnknownError{ID: id}
	}
	return run, explainRead(err)
}

func (c viaGateway) Attach(ctx context.Context, run journal.Run, v runs.View, r runs.Reader) (runs.End, error) {
	s, err := c.gw.Events(ctx, run.ID, v)
	if err == nil {
		defer s.Close()
	}
	for err == nil {
		var f client.Frame
		if f, err = s.Next(); err != nil {
			break
		}
		switch {
		case f.Type != "end":
			if err := pass(f, r); err != nil {
				return runs.End{}, err
			}
			if !s.HasMore() {
				err = r.Flush()
			}
		case f.Run != nil:
			return endOf(f), nil
		case f.Problem != nil: // Reading has failed, and the run may go on.
			err = f.Problem
		default:
			err = errors.New("the gateway has ended the output without an outcome")
		}
	}
	if ctx.Err() != nil {
		return runs.End{}, context.Cause(ctx)
	}
	if hasCode(err, "run-not-found") {
		return runs.End{}, &runs.UnknownError{ID: run.ID.String()}
	}
	return runs.End{}, explainRead(err)
}

// pass gives a frame of a run to r.
func pass(f client.Frame, r runs.Reader) error {
	switch f.Type {
	case "started":
		if f.Run != nil {
			return r.Attached(*f.Run)
		}
	case "retry":
		if f.Run != nil && r.Retried != nil {
			return r.Retried(*f.Run)
		}
	case "value":
		return r.Frame(runs.Frame{Seq: f.Seq, Kind: runs.Value, Data: f.Value, InLog: f.Log})
	case "stdout":
		return r.Frame(runs.Frame{Seq: f.Seq, Kind: runs.Stdout, Data: f.Bytes, InLog: f.Log})
	case "stderr":
		return r.Frame(runs.Frame{Seq: f.Seq, Kind: runs.Stderr, Data: f.Bytes, InLog: f.Log})
	case "heartbeat":
		if f.Seq > 0 && r.Skipped != nil {
			return r.Skipped(f.Seq)
		}
	case "gap":
		return r.Gap(f.Seq-f.Dropped+1, f.Seq)
	}
	return nil
}

// endOf converts the last frame of a run.
func endOf(f client.Frame) runs.End {
	end := runs.End{Run: *f.Run, Result: f.Result, Exit: f.Exit}
	if p := f.Problem; p != nil {
		end.Source = p.Source
		end.ErrorType = p.ErrorType
		end.Stack = p.Stack
	}
	return end
}

func (c viaGateway) feedRun(ctx context.Context, run journal.Run, spec job.Spec, from source) error {
	if spec.NoInput { // The request that started the run said so.
		return nil
	}
	if run.State == journal.RunQueued { // Input that waits at the gateway would be in doubt after an outage.
		if err := c.post(ctx, run.ID.String(), true, client.Messages{IsBytes: spec.Program != nil}); err != nil {
			return err
		}
	}
	return c.send(ctx, run.ID.String(), true, spec.Program != nil, from)
}

func (c viaGateway) arguments(ctx context.Context, run journal.Run) []byte {
	args, _ := c.gw.Arguments(ctx, run.ID) // They are nil after an error.
	return args
}

func (c viaGateway) cancelRun(ctx context.Context, run journal.Run, why api.Why) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	wg.Go(func() { stop(c.awaitUnresponsive(ctx)) }) // The answer takes as long as the work cleans up.
	_, err := c.gw.CancelRun(ctx, run.ID.String(), why)
	return err
}

// While a cancel waits, the gateway gets a request after each probePause, and must answer it within probeTimeout.
const (
	probePause   = 2 * time.Second
	probeTimeout = 8 * time.Second
)

// awaitUnresponsive returns an error when the gateway has stopped answering, or ctx is done.
func (c viaGateway) awaitUnresponsive(ctx context.Context) error {
	for sleep.For(ctx, probePause) == nil {
		limited, stop := context.WithTimeout(ctx, probeTimeout)
		err := c.gw.Ping(limited)
		stop()
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("it was silent for %v", probeTimeout)
		}
	}
	return context.Cause(ctx)
}

func (c viaGateway) CancelBatch(ctx context.Context, batch identity.UUID, reason string, kill bool) (int, error) {
	answer, err := c.gw.CancelRun(ctx, batch.String(), api.Why{Reason: reason, Kill: kill})
	if answer.Canceled == nil {
		return 0, ExplainGateway(err)
	}
	return *answer.Canceled, nil
}

func (c viaGateway) Explain(ctx context.Context, id string) (*api.Explained, error) {
	x, err := c.gw.Explain(ctx, id)
	if c.gw.IsInProcess() && hasCode(err, job.CodeUnreachable) {
		return x, cli.Errorf(cli.Unreachable, "ask a registrar by HTTP, with --registrar or $REGISTRAR_ADDR", "%w", err)
	}
	return x, ExplainGateway(err)
}
