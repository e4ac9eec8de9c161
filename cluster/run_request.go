package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	runattempt "github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// A runRequest is a request for the backend of a portal. It has no type parameters, so its code is compiled once.
type runRequest struct {
	runapi.Request
	portal  *Portal
	argType reflect.Type // nil if the request has no argument.
	options *RunOptions  // nil if it has none.
	err     error        // The first mistake in building it, which send returns.
}

// requestFor begins a request about the [Func] with that name at p.
func requestFor[Arg any](ctx context.Context, p *Portal, name string, op runapi.Op) *runRequest {
	if namesProgram[Arg](name) {
		return newRunRequest(ctx, p, op, strings.TrimSuffix(name, spread.ProgramSuffix), true)
	}
	return newRunRequest(ctx, p, op, name, false)
}

// callBackend is [Func.Call] for a client or a program.
func callBackend[Ret, Arg any](ctx context.Context, p *Portal, name string, arg Arg) (ret Ret, err error) {
	err = requestFor[Arg](ctx, p, name, runapi.Call).withArg(&arg).sendForResult(ctx, &ret)
	return ret, err
}

func newRunRequest(ctx context.Context, p *Portal, op runapi.Op, endpoint string, isProgram bool) *runRequest {
	r := &runRequest{portal: p, Request: runapi.Request{Op: op, Endpoint: endpoint, IsProgram: isProgram}}
	if !p.isOfClient() {
		if r.err = p.check(); r.err != nil {
			return r
		}
		r.Sender = p.node.sender(ctx, op)
	}
	if user, ok := ctx.Value(driver.UserKey{}).(string); ok {
		r.User = user
	}
	r.Actor = p.id.Name
	err := identity.CheckName(r.Actor)
	if endpoint != "" || !isProgram {
		err = cmp.Or(err, identity.CheckName(endpoint))
	}
	switch {
	case p.route != nil && (p.route.Arg != nil || p.route.Err != nil):
		err = errors.New("only a node can start an entity with an argument: leave out WithArg")
	case p.route != nil && p.route.IsEntity: // Its name may be cut.
		r.Actor = entity.Address(p.route.Kind, p.route.Key)
	}
	if err != nil {
		r.err = fmt.Errorf("%w: %w", ErrMisuse, err)
	}
	return r
}

// sender returns in whose name n does op in ctx. Schedules outlast any run, so they are always those of the node's owner.
func (n *Node) sender(ctx context.Context, op runapi.Op) runapi.Sender {
	parent := runattempt.Of(ctx)
	if parent == nil || op.IsAboutSchedules() {
		return runapi.Sender{Owner: n.cfg.Owner}
	}
	owner, user, _ := strings.Cut(parent.By, "/")
	return runapi.Sender{Owner: owner, User: user, Parent: parent.Run, Origin: work.OriginOf(ctx), IsOwn: owner == n.cfg.Owner}
}

func (r *runRequest) withOptions(o *RunOptions) *runRequest {
	if r.err == nil {
		r.options = o
		r.Options, r.err = o.plain()
	}
	return r
}

// withNewRun describes the run that r queues. arg points to its argument.
func (r *runRequest) withNewRun(arg any, o *RunOptions) *runRequest {
	return r.withOptions(o).withArg(arg).withID(o.ID)
}

// withExistingRun makes r a request about the run with that whole id.
func (r *runRequest) withExistingRun(id string) *runRequest {
	r.Run = parseRunID(id)
	if r.err == nil && r.Run == (identity.UUID{}) {
		r.err = runapi.Errorf(runapi.NotFound, "no run has the id %.40q: give a whole id, as Run.ID returns it", id)
	}
	return r
}

// withID gives the run of r the id that the caller has chosen, or else a new one.
func (r *runRequest) withID(chosen string) *runRequest {
	if chosen == "" {
		r.Run = identity.New()
		return r
	}
	r.Run = parseRunID(chosen)
	if r.err == nil && r.Run == (identity.UUID{}) {
		r.err = fmt.Errorf("%w: ID: %.40q is not a UUID, or has only zeros", ErrMisuse, chosen)
	}
	return r
}

// withArg gives r the argument that pointer points to.
func (r *runRequest) withArg(pointer any) *runRequest {
	r.argType = reflect.TypeOf(pointer).Elem()
	if command, ok := pointer.(*Command); ok && r.IsProgram {
		r.Command = command.plain()
		return r
	}
	if data, ok := pointer.(*[]byte); ok && r.Op == runapi.Call {
		r.Arg, r.IsBytes = *data, true
		return r
	}
	if _, isNone := pointer.(*None); isNone {
		r.Arg = []byte(value.Null)
		return r
	}
	arg := reflect.ValueOf(pointer).Elem().Interface()
	payload, err := value.EncodeJSON(arg)
	if err == nil {
		r.Arg, err = value.DecodeJSON(payload)
	}
	if err != nil && r.err == nil {
		r.err = badMessage(pointer, argument, r.Endpoint, err)
	}
	return r
}

// send has the backend carry out r.
func (r *runRequest) send(ctx context.Context) (runapi.Answer, error) {
	if r.err != nil {
		return runapi.Answer{}, r.err
	}
	b := r.portal.backend()
	if recorder := runapi.RecorderOf(ctx, b); recorder != nil {
		b = recorder.For(r.options)
	}
	a, err := runapi.Do(ctx, b, r.Request)
	if bad, ok := errors.AsType[*BadMessage](err); ok && bad.Want == "" && r.argType != nil {
		bad.Want = r.argType.String()
	}
	if r.Op == runapi.Queue && a.Failure != nil && a.Failure.MayHaveActed {
		return a, &UnconfirmedError{ID: r.Run.String(), Err: err}
	}
	// An endpoint that returned a plain ErrBusy would say that it has done nothing, and its work would begin again.
	if endpoint := driver.Running(ctx); endpoint != nil && errors.Is(err, ErrBusy) {
		err = endpoint.AsNode(err)
	}
	return a, err
}

// sendForResult sends r, and decodes the result into the pointer into. A program has its output also after an error.
func (r *runRequest) sendForResult(ctx context.Context, into any) error {
	a, err := r.send(ctx)
	if output, ok := into.(*Output); ok && r.IsProgram {
		*output = Output{Stdout: a.Output.Stdout, Stderr: a.Output.Stderr, ExitCode: a.Output.ExitCode}
		return err
	}
	_, isNone := into.(*None)
	if isNone && a.Failure.LacksOnlyResult() {
		return nil
	}
	if isNone || err != nil {
		return err
	}
	if err := value.DecodeStored(a.Result, into); err != nil {
		return badMessage(into, result, r.Endpoint, err)
	}
	portals.Each(into, func(p *Portal) { p.node = r.portal.node })
	return nil
}

// readAfter implements [runattempt.ReadAfter] for the handlers of n.
func (n *Node) readAfter(ctx context.Context, part string, from int) ([]byte, error) {
	run := runattempt.Of(ctx)
	r := runapi.Request{Op: runapi.ReadAfter, Sender: n.sender(ctx, runapi.ReadAfter), Run: run.Run, Awaited: run.Awaited, Part: part, From: from}
	a, err := runapi.Do(ctx, nodeBackend{n, n.backends.own.Load()}, r)
	return a.Result, err
}
