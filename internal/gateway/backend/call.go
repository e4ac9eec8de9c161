package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// Limit (go): Output of a `Program`: {bytes}. The error is `*TooLarge`, and a call is canceled.
const maxOutput = 32 << 20

// call does the work at once. When ctx is done, it cancels the work by its id and goes on reading: a closed connection
// would end the work too, but without the reason, and without proof of its end.
func (t *try) call(ctx context.Context) (a runapi.Answer, err error) {
	if ctx.Err() != nil { // A client may have used up the time in asking for its servers.
		return runapi.Outage(false, "no server has answered"), nil
	}
	spec := t.spec()
	if deadline, ok := ctx.Deadline(); ok {
		spec.Timeout = max(time.Millisecond, time.Until(deadline))
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	request, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	ids := make(chan string, 1)
	wg.Go(func() { t.passCancel(ctx, request, ids, abort) })
	opening, stop := abortUnconnected(ctx, request)
	defer stop()
	s, err := t.gw.Open(opening, t.Actor, spec, false)
	if err != nil {
		return a, err
	}
	defer s.Close()
	ids <- s.ID
	end, err := t.read(s, &a)
	source := parseActor(t.Actor)
	switch {
	case err != nil && request.Err() != nil:
		a.Failure = &runapi.Failure{Kind: runapi.TooSlow, Text: runapi.CancelGrace.String(), Source: source}
		return a, nil
	case end.Problem != nil:
		return a, end.Problem
	case end.Exit != nil && end.Exit.Status != 0:
		a.Output.ExitCode = int(end.Exit.Status)
		a.Failure = &runapi.Failure{Kind: runapi.Failed, Text: fmt.Sprintf("exit status %d", end.Exit.Status), Source: source}
	}
	a.Result = end.Result
	return a, err
}

// abortUnconnected returns a child of request that ends with ctx if it then still waits for its first connection. There
// is no work to cancel in that case, so the caller need not wait for the grace period.
func abortUnconnected(ctx, request context.Context) (_ context.Context, stop func()) {
	var needsConnection, hasConnection atomic.Bool // A gateway in this process needs none.
	request, abort := context.WithCancelCause(httptrace.WithClientTrace(request, &httptrace.ClientTrace{
		GetConn: func(string) { needsConnection.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { hasConnection.Store(true) },
	}))
	stopWatching := context.AfterFunc(ctx, func() {
		if needsConnection.Load() && !hasConnection.Load() {
			abort(context.Cause(ctx))
		}
	})
	return request, func() {
		stopWatching()
		abort(nil)
	}
}

// passCancel cancels the work whose id arrives on ids when ctx is done, and calls abort after the grace period. It returns
// when request is done.
func (t *try) passCancel(ctx, request context.Context, ids <-chan string, abort context.CancelFunc) {
	select {
	case <-request.Done():
		return
	case <-ctx.Done():
	}
	defer abort()
	grace, stop := context.WithTimeout(request, runapi.CancelGrace)
	defer stop()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // The gateway has a timer of its own.
		ids = nil
	}
	select {
	case <-grace.Done():
	case id := <-ids:
		reason, isKill := driver.ReasonOf(context.Cause(ctx))
		_, _ = t.gw.CancelID(grace, id, api.Why{Reason: reason, Kill: isKill}) // If it fails, abort cancels the work.
		<-grace.Done()
	}
}

// read adds the output in s to a, and returns the last frame. If a cannot have all of it, a gets a failure.
func (t *try) read(s *client.Stream, a *runapi.Answer) (end client.Frame, _ error) {
	for out := &a.Output; ; {
		f, err := s.Next()
		switch {
		case err != nil || f.Type == "end":
			return f, err
		case f.Type == "started" && !t.IsProgram:
			*a = runapi.Fail(runapi.WrongKind, "%s/%s streams, so it was canceled: open it as a Task, from a node", t.Actor, t.Endpoint)
			return end, nil
		case f.Type == "gap":
			a.Failure = t.outputGone()
		case f.Type == "stdout":
			out.Stdout = append(out.Stdout, f.Bytes...)
		case f.Type == "stderr":
			out.Stderr = append(out.Stderr, f.Bytes...)
		}
		if size := len(out.Stdout) + len(out.Stderr); size > maxOutput {
			text := fmt.Sprintf("the program has written more than %d bytes: let it write to a file", maxOutput)
			a.Failure = &runapi.Failure{Kind: runapi.TooLarge, Text: text, Size: size, Limit: maxOutput}
			return end, nil
		}
	}
}

// outputOf returns the output of the last attempt of a program whose run has ended.
func (t *try) outputOf(ctx context.Context, state *api.RunState) (a runapi.Answer, err error) {
	s, err := t.gw.Events(ctx, t.Run, runs.View{})
	if err != nil {
		return a, err
	}
	defer s.Close()
	end, err := t.read(s, &a)
	if end.Problem != nil && end.Run == nil { // Reading has failed, and not the run.
		return a, end.Problem
	}
	if state.Exit != nil {
		a.Output.ExitCode = *state.Exit
	}
	a.Failure = cmp.Or(failureOfRun(state), a.Failure)
	return a, err
}

func (t *try) outputGone() *runapi.Failure {
	return runapi.Fail(runapi.NotFound, "the run %v has succeeded, but a part of its output is no longer kept: give its node a --run-log-dir", t.Run).Failure
}
