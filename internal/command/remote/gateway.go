package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	// answerTimeout is how long a gateway may take to answer a question.
	answerTimeout = 30 * time.Second
	// idTimeout is how long a cancel waits for the id of its work. Then it closes the connection instead.
	idTimeout = 5 * time.Second
)

// viaGateway is a [Cluster] that the command reaches through a gateway.
type viaGateway struct{ gw *client.Client }

// Through returns the cluster behind gw. Jobs run in the name that its token proves.
func Through(gw *client.Client) Cluster { return viaGateway{gw} }

func (c viaGateway) WorkForParent() { c.gw.WorkFor(client.ParentOfProcess()) }

func (c viaGateway) execute(ctx context.Context, e *execution) error {
	pauses := watchPauses()
	defer pauses.stop()
	ask := c.askAnywhere
	if e.Queue {
		ask = c.queue
	}
	w := e.work()
	askFor := func(spec job.Spec) error {
		e.spec = spec
		return ask(ctx, e)
	}
	err := w.Try(ctx, askFor, func(err error) bool {
		p, ok := errors.AsType[*web.Problem](err)
		if !ok || job.Code(p.Code) != job.CodeEndpointNotFound {
			return false
		}
		return !e.hasBegun && !saysBegun(p) // Work that has begun may pass on that error from a call of its own.
	})
	if err == nil {
		return c.checkRun(ctx, e)
	}
	wasGatewaySuspended := c.gw.IsInProcess() && pauses.longest() >= runner.MinLinkTimeout
	if wasGatewaySuspended && hasCode(err, job.CodeLinkLost) && !e.Queue {
		return cli.Errorf(cli.Failed, "for work that should survive Ctrl-Z or a sleeping laptop, add --unattended 1h",
			"%s: the work was canceled, because this command was suspended for %v and its node was taken for lost", e.Actor, pauses.longest().Round(time.Second))
	}
	return c.explainFailure(ctx, e, err)
}

// explainFailure gives err, with which the job of e has failed, an exit code and a hint.
func (c viaGateway) explainFailure(ctx context.Context, e *execution, err error) error {
	if unconfirmed, ok := errors.AsType[*runs.UnconfirmedError](err); ok {
		e.ID = unconfirmed.ID
		return cli.Errorf(cli.Unreachable, hintUnconfirmed, "%w", err)
	}
	if !e.hasBegun {
		e.Refusal = refusalOfGateway(err)
	}
	p, ok := errors.AsType[*web.Problem](err)
	if !ok {
		return ExplainGateway(err)
	}
	if e.Queue && job.Code(p.Code) == job.CodeLinkLost && !p.IsRefusal() {
		_ = e.ID.UnmarshalText([]byte(p.Instance)) // Without an id, the error only lacks a hint.
		return cli.Errorf(cli.Unreachable, hintUnconfirmed, "%w", p)
	}
	if failure := e.storageError(p); failure != nil {
		return failure
	}
	return e.explainProblem(p, err, c.hintsFor(ctx, e.Actor, p))
}

// hintsFor returns the hints for a job of actor that has failed with p. Those of a gateway are about HTTP.
func (c viaGateway) hintsFor(ctx context.Context, actor string, p *web.Problem) hints {
	h := hints{actor: hintNames, owner: "this command uses the name in your token", unreachable: hintOf(p)}
	switch {
	case c.gw.IsInProcess():
		h.owner = "this command uses the name in --as"
	case c.gw.IsAt(os.Getenv(grant.EnvGateway)): // A job cannot choose its name, and the message says what to change.
		h.owner = p.Hint
	}
	if job.Code(p.Code) == job.CodeActorNotFound {
		h.actor = c.hintNear(ctx, actor, "tandem exec")
	}
	return h
}

// typeDeadline is the label of [context.DeadlineExceeded] on other nodes.
const typeDeadline = "deadline"

// explainProblem gives err, which wraps p, an exit code and a hint.
func (e *execution) explainProblem(p *web.Problem, err error, h hints) error {
	code := job.Code(p.Code)
	if failure := e.refused(code, e.hasBegun || !p.IsRefusal(), err, h); failure != nil {
		return failure
	}
	if code == job.CodeFailed && p.ErrorType == typeDeadline { // The work has had a timeout of its own.
		return cli.Errorf(cli.Timeout, "", "%w", err)
	}
	switch code {
	case job.CodeDeadline:
		return cli.Errorf(cli.Timeout, "the work was canceled", "%w", classifiedError{err, context.DeadlineExceeded})
	case job.CodeCanceled, job.CodeFailed, job.CodeLinkLost:
		return cli.Errorf(cli.Failed, "", "%w", err)
	default:
		return ExplainGateway(err)
	}
}

// checkRun cancels a run that has started without a part of its request, as when a proxy drops headers.
func (c viaGateway) checkRun(ctx context.Context, e *execution) error {
	mayBeOfEarlierCommand := e.isShared() || e.run.ID == e.ChosenID && e.needsOwnID()
	if mayBeOfEarlierCommand || e.runMatchesRequest() {
		return nil
	}
	const hint = "let proxies pass on all headers that begin with X-Tandem"
	why := errors.New("the run was canceled, because the gateway has ignored its priority, group, label, batch or another option")
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
	defer stop()
	e.Refusal = Denied
	return cli.Errorf(cli.Failed, hint, "%w", errors.Join(why, c.cancelRun(ctx, e.run, api.Why{Reason: why.Error()})))
}

// runMatchesRequest reports whether the run shows the options that were sent for it in headers.
func (e *execution) runMatchesRequest() bool {
	run := &e.run
	if e.Delay != 0 && run.NotBefore.IsZero() {
		return false
	}
	hasOrder := run.Priority == e.Priority && run.Group == e.Group
	hasNames := run.Label == e.Label && run.Batch == e.Batch
	hasPlan := run.Unique == e.Unique && run.After == e.After
	return hasOrder && hasNames && hasPlan
}

// askAnywhere is ask, but sends the job again if its server gets into trouble while the job waits for a worker.
func (c viaGateway) askAnywhere(ctx context.Context, e *execution) (err error) {
	for range webcore.MaxRefusals {
		moves := e.moves
		err = c.ask(ctx, e)
		if e.moves == moves {
			break
		}
	}
	return err
}

// ask has the gateway do what e.spec says. When ctx is done, it cancels the work by its id, and goes on reading: a
// closed connection would end the work, too, but without the reason, its last output, and the proof of its end.
func (c viaGateway) ask(ctx context.Context, e *execution) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	request, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	working, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	spec := e.spec
	if isAgain := e.isRepeated() || e.moves > 0; isAgain && e.attemptsShareTimeout() && e.Timeout > 0 {
		spec.Timeout = max(time.Millisecond, time.Until(e.deadline))
	}
	if e.InBatch && spec.Program != nil { // read starts the timer.
		spec.Timeout = 0
	} else if e.InBatch && e.Timeout > 0 {
		e.deadline = time.Now().Add(e.Timeout)
	}
	ids, canceled := make(chan string, 1), make(chan struct{})
	unwatch := context.AfterFunc(working, func() {
		defer close(canceled)
		// The gateway has its own timer, and reports its end as a deadline.
		if cause := context.Cause(working); spec.Timeout == 0 || !errors.Is(cause, context.DeadlineExceeded) {
			c.cancel(request, e, ids, cause, abort)
		}
	})
	defer func() {
		abort(nil)
		if !unwatch() {
			<-canceled
		}
	}()
	opening := request
	if e.Logs && e.Unattended == 0 { // The follower of a run asks for them.
		opening = client.WithLogs(request)
	}
	s, err := c.gw.Open(opening, e.Actor, spec, e.InBatch && spec.Timeout > 0)
	if err == nil {
		defer s.Close()
		ids <- s.ID
		_ = e.ID.UnmarshalText([]byte(s.ID)) // Without an id, errors only lack a hint.
		err = c.read(working, e, s, stop)
		if webcore.IsCannotServe(err) && !e.hasBegun {
			e.moves++
		}
	}
	if p, ok := errors.AsType[*web.Problem](err); ok {
		e.Stack = p.Stack
		if p.IsRefusal() {
			e.ID = identity.UUID{}
		} else if s == nil {
			_ = e.ID.UnmarshalText([]byte(p.Instance)) // As above.
		}
	}
	isAborted := err != nil && request.Err() != nil
	return e.orOwnCancel(err, context.Cause(working), isAborted)
}

// orOwnCancel returns cause, which may be nil, if err only says that this command has canceled the work because of it.
// The gateway reports that cancel like any other.
func (e *execution) orOwnCancel(err, cause error, isAborted bool) error {
	if cause == nil {
		return err
	}
	if p, ok := errors.AsType[*web.Problem](err); ok && p.Grace != "" { // The work ignores the cancel.
		e.note(cli.Text(p.Hint))
		return cause
	}
	if e.printFailed || hasCode(err, job.CodeCanceled) || isAborted {
		return cause
	}
	return err
}

// cancel cancels the work whose id arrives on ids. If it cannot, it calls abort, which closes the connection.
func (c viaGateway) cancel(ctx context.Context, e *execution, ids <-chan string, cause error, abort context.CancelCauseFunc) {
	why := api.Why{Reason: cause.Error(), Kill: e.Kill}
	if group, ok := errors.AsType[waveError](cause); ok {
		why.Wave = group.wave.String()
	}
	select {
	case <-ctx.Done():
	case <-time.After(idTimeout):
		abort(cause)
	case id := <-ids:
		var err error
		if e.Unattended > 0 {
			_, err = c.gw.CancelRun(ctx, id, why)
		} else {
			_, err = c.gw.CancelID(ctx, id, why)
		}
		if err != nil && ctx.Err() == nil && GatewayCode(err) != cli.NotFound { // Otherwise the work has ended.
			e.note(cli.Text(fmt.Sprintf("the cancel was not confirmed: %v", err)))
			abort(cause)
		}
	}
}

// read handles the frames of the work of e until its end, or until its run has started. ctx is done when the work is
// being canceled, and stop cancels it.
func (c viaGateway) read(ctx context.Context, e *execution, s *client.Stream, stop context.CancelCauseFunc) error {
	var timers []func() bool // Each one stops a timer.
	stopTimers := func() {
		for _, stop := range timers {
			stop()
		}
	}
	defer stopTimers()
	for asked := time.Now(); ; {
		f, err := s.Next()
		if err != nil {
			return err
		}
		switch f.Type {
		case "heartbeat":
			if f.Waiting == nil {
				stopTimers()
				e.assign(f.Node)
				continue
			}
			position := work.Waiting{Ahead: f.Waiting.Ahead, Busy: f.Waiting.Busy, Workers: f.Waiting.Workers}
			if e.OnWait != nil {
				e.OnWait(position)
			}
			timers = append(timers, time.AfterFunc(noteAfter-time.Since(asked), func() { e.noteWait(position) }).Stop)
		case "started":
			stopTimers()
			e.begin()
			if f.Run != nil {
				e.run = *f.Run
				return nil
			}
			timers = append(timers, e.timeProgram(stop))
			c.feedStream(ctx, e, s.ID, stop)
		case "end":
			_ = e.ID.UnmarshalText([]byte(cmp.Or(f.Context, s.ID))) // The history may know the work by another id.
			if f.Problem != nil {
				return f.Problem
			}
			if f.Exit != nil {
				e.Exit = *f.Exit
				return nil
			}
			return e.print(value.JSON(f.Result), false)
		}
		if !e.printFailed {
			if err := e.printFrame(f, s.HasMore()); err != nil {
				e.printFailed = true
				stop(err)
			}
		}
	}
}

// printFrame prints the output that f has, if any.
func (e *execution) printFrame(f client.Frame, more bool) error {
	if e.spec.Program == nil && (f.Type == "stdout" || f.Type == "stderr") {
		e.writeLog(job.Output{Stderr: f.Bytes})
		return nil
	}
	switch f.Type {
	case "stdout":
		return e.write(job.Output{Stdout: f.Bytes})
	case "stderr":
		return e.write(job.Output{Stderr: f.Bytes})
	case "files":
		return e.write(job.Output{Files: f.Bytes})
	case "started", "value":
		return e.print(value.JSON(f.Value), more && f.Type == "value")
	}
	return nil
}

// feedStream begins to send the input of e to the work with that id. If that fails, it calls stop.
func (c viaGateway) feedStream(ctx context.Context, e *execution, id string, stop context.CancelCauseFunc) {
	from, isBytes := e.source(), e.spec.Program != nil
	if e.spec.NoInput && isBytes { // The request has ended the input of the program.
		return
	}
	feed(func() {
		if err := c.send(ctx, id, false, isBytes, from); err != nil && !errors.Is(err, runs.ErrNoInput) {
			stop(err)
		}
	})
}

// maxSend is about how many bytes of input one request has. Proxies such as nginx refuse more than 1 MiB by default.
const maxSend = 1<<20 - 2*maxInput

// send passes all input of from to the work with that id, and then ends the input. Each request takes what has been
// read meanwhile. One long request would be simpler, but proxies hold back a body until it is complete.
func (c viaGateway) send(ctx context.Context, id string, isRun, isBytes bool, from source) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	pieces := make(chan job.Input, maxSend/maxInput)
	var failure error // It is valid once pieces is closed.
	feed(func() {
		defer close(pieces)
		failure = from(func(in job.Input) error {
			select {
			case pieces <- in:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	for isOpen := true; isOpen; {
		m := client.Messages{IsBytes: isBytes}
		for isOpen && len(m.Data) < maxSend {
			if len(m.Data) > 0 && len(pieces) == 0 { // Do not hold back input to wait for more.
				break
			}
			var in job.Input
			select {
			case in, isOpen = <-pieces:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			m.Data = append(m.Data, in.Bytes...)
			if in.Value != nil {
				m.Data = append(append(m.Data, in.Value...), '\n')
			}
		}
		if m.IsLast = !isOpen && failure == nil; m.IsLast || len(m.Data) > 0 {
			if err := c.post(ctx, id, isRun, m); err != nil {
				return err
			}
		}
	}
	return failure
}

// post sends m. While the gateway has no room for the request, it tries again, until ctx is done. If a part of m
// has arrived, it fails instead, because the work would get that part twice. Input for a run also waits for a
// gateway that is away.
func (c viaGateway) post(ctx context.Context, id string, isRun bool, m client.Messages) error {
	for {
		err := c.gw.Send(ctx, id, isRun, m)
		if hasCode(err, job.CodeNoStream) || hasCode(err, "context-not-found") {
			return runs.ErrNoInput
		}
		if !maySendAgain(m, isRun, err) {
			return explainRead(cmp.Or(context.Cause(ctx), err))
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// maySendAgain reports whether err is temporary, and no part of m has reached the work.
func maySendAgain(m client.Messages, isRun bool, err error) bool {
	if p, ok := errors.AsType[*web.Problem](err); ok && job.Code(p.Code) == job.CodeBusy && !saysBegun(p) {
		return true
	}
	if !isRun || !IsTemporary(err) { // Only a run outlives an outage of its gateway.
		return false
	}
	return len(m.Data) == 0 || refusalOfGateway(err) != NotRefused
}
