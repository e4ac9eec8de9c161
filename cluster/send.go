package cluster

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/sending"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// Send has the endpoint run at most once, without waiting for it, and drops its result. After an error, nothing was sent.
//
// A sender's messages run one at a time, in order, and before its later calls and contexts. That holds among all portals
// that follow one name, and among all that have one actor's id. The sender is the actor of ctx, or else the node.
// So all HTTP handlers of a node are one sender; to keep them apart, let an entity for each user send.
// Consecutive messages to a Go endpoint may share a context, and so its id and its span.
//
// A message that is refused with [ErrBusy], as by a full [Mailbox], is offered again. It fails if no actor takes any for
// 5 minutes. While too many are pending, Send waits, until ctx is done. If none of them ends for 10 seconds, a call behind
// them fails with ErrBusy, and so does a Send in an endpoint or a turn.
//
// The [Node.Nursery] of ctx waits for the message, cancels it, and fails with it. Elsewhere, also in an actor's own nursery
// and under supervision, later messages go on. Each failure is logged. If the node stops within a minute, one that no
// nursery has returned is also in the [*EndError] of Drain or Close.
//
// The message outlasts ctx, and the endpoint that has sent it. A cancel or a failure of the sending actor or singleton
// cancels it, but not if that is only drained, moved or idle, or ends after its turn.
func (f Func[Arg, Ret]) Send(ctx context.Context, p *Portal, arg Arg) (err error) {
	if err := p.checkSend(string(f), namesProgram[Arg](string(f))); err != nil {
		return err
	}
	m := sending.Message{Endpoint: string(f)}
	if m.Arg, err = encode(readsGo, arg, argument, string(f)); err != nil {
		return err
	}
	if value.HasJSONForm(m.Arg) { // The endpoint may ask for it when arg has changed.
		m.JSON = new(sending.JSONForm)
		m.JSON.Arg, m.JSON.Err = encode(readsJSON, arg, argument, string(f))
	}
	return p.send(ctx, &m)
}

// checkSend returns why p cannot send a message to endpoint, or nil.
func (p *Portal) checkSend(endpoint string, isProgram bool) error {
	if p.isOfClient() || isProgram {
		return fmt.Errorf("%w: Send works neither in a client nor for a program: use Call or Queue", ErrMisuse)
	}
	if err := p.check(); err != nil {
		return err
	}
	if len(endpoint) > identity.MaxName {
		return fmt.Errorf("%w: %w", ErrNoEndpoint, identity.CheckName(endpoint))
	}
	if p.route != nil {
		return p.route.Err
	}
	return nil
}

// send is the part of [Func.Send] that needs no types.
func (p *Portal) send(ctx context.Context, m *sending.Message) error {
	err := p.node.outbox.Send(ctx, &sending.Target{Actor: p.id, Route: p.route, Options: p.options}, m)
	if err == nil {
		p.ran(m.Endpoint, nil) // Try and Spread must not send it to another actor, too.
	}
	return err
}

// ready returns nil when p can make a call: it is valid, and the caller's earlier messages through it have ended.
func (p *Portal) ready(ctx context.Context) error {
	if err := p.check(); err != nil || p.node.engine.Count.Sending.Load() == 0 {
		return err
	}
	return p.node.outbox.Await(ctx, &sending.Target{Actor: p.id, Route: p.route})
}
