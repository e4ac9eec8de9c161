package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A Call describes a context to open.
type Call struct {
	Actor    identity.ActorID // The actor to call.
	Endpoint string
	Arg      []byte              // The encoded argument.
	Buffer   actorcontext.Buffer // The opener's buffer; if zero, the node's is used.
	Options  *Options            // Usually nil.
	ID       identity.UUID       // That of the context; if zero, it gets a new one.
	GivesArg bool                // The caller does not change Arg, so an actor on this node may go without a copy.
	Sent     func()              // If not nil, it is called when no later call can overtake this one.
	Attempts *refusals.Series    // The series to which the call belongs; if nil, that of its ctx.
	Retrier  Retrier             // If nil, the history does not learn of a failure.
}

func (c *Call) sent() {
	if c.Sent != nil {
		c.Sent()
	}
}

// Options are rarely used settings of an opener. The methods of Portal in package cluster document them.
type Options struct {
	ReadLate bool                          // Accept what the child sends after the opener's cancel.
	Grace    time.Duration                 // How long the child may take to end, if longer than CancelGrace.
	OnEnd    []func(actorcontext.Snapshot) // Called with the last state of the context.

	OnLateResult func([]byte) // Called with what the endpoint has returned although it had been canceled, if anything.
}

// begin applies o, which may be nil, to a parent's side that has not been opened yet.
func (o *Options) begin(s *driver.Parent) {
	if o == nil {
		return
	}
	s.Raise(o.Grace)
	if o.ReadLate {
		s.ReadLate()
	}
}

// end calls the OnEnd functions of o, which may be nil, after the parent has left s.
func (o *Options) end(s *driver.Parent) {
	if o == nil {
		return
	}
	for _, f := range o.OnEnd {
		f(s.State())
	}
	if o.OnLateResult == nil {
		return
	}
	if late := s.LateResult(); late != nil {
		o.OnLateResult(late)
	}
}

// Call opens a context that carries only a result, and waits for it. hasBegun is false if this node failed before it
// sent the opening, so the endpoint cannot have run. If it is true, the actor may still have refused the call; see
// [IsRefusal].
func (n *Node) Call(ctx context.Context, c *Call) (result []byte, hasBegun bool, err error) {
	if call := n.beginLocalCall(ctx, c); call != nil {
		c.sent()
		if result, err = call.Leave(ctx); err != nil {
			err = outcome(ctx, err, false)
			n.recordContext(ctx, c, call.Parent(), err)
		}
		return result, true, err
	}
	s, err := n.dial(ctx, actorcontext.Call, c)
	if err != nil {
		return nil, false, err
	}
	// A call has no block of the opener's, so ctx also serves as the block's ctx, and there is no error of a block.
	result, err = s.Leave(ctx, ctx, nil)
	c.Options.end(s)
	if err != nil {
		err = outcome(ctx, err, false)
		n.recordContext(ctx, c, s, err)
	}
	return result, true, err
}

// beginLocalCall starts a call on the fast path of [driver.LocalCall]. It returns nil if the call needs sides: if it
// leaves the node, has options, an id or a lineage, is observed, or might be refused. The caller then takes the ordinary path,
// which also reports any error. The call of a run always has options, so it finds its slot on that path.
func (n *Node) beginLocalCall(ctx context.Context, c *Call) *driver.LocalCall {
	isPlainLocal := c.Actor.Node.UUID == n.ID.UUID && c.Options == nil && c.ID == (identity.UUID{})
	if !isPlainLocal || n.Observer.Follows(ctx) || n.closed.Load() {
		return nil
	}
	a, me := n.Actor(c.Actor.UUID), n.Caller(ctx)
	if a == nil || n.check(ctx, actorcontext.Call, c, me) != nil {
		return nil
	}
	e := a.endpoint(c.Endpoint)
	descent := work.Sends(ctx)
	if e == nil || e.Func == nil || descent.Lineage != "" {
		return nil
	}
	turn := mailbox.New(e.Mailbox, mailbox.Chain(ctx), a, me, e.Name)
	call := driver.NewLocalCall(ctx, n.Host, a, e, turn, me, descent)
	if call != nil {
		n.workers.run(job{e, call, turn, driver.Clone(c.Arg)}) // The endpoint may keep or modify its copy.
	}
	return call
}

// check returns why me cannot open a context with c, or nil. It checks only what this node can know without asking the
// actor. kind is for the text of the error.
func (n *Node) check(ctx context.Context, kind actorcontext.Kind, c *Call, me *identity.ActorID) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := driver.CheckBuffer(c.Buffer); err != nil {
		return fmt.Errorf("%v %q on %v: %w: %w", kind, spread.Function(c.Endpoint), c.Actor, fault.ErrMisuse, err)
	}
	if err := n.CheckSize(c.Arg); err != nil {
		return fmt.Errorf("%v %q on %v: %w", kind, spread.Function(c.Endpoint), c.Actor, err)
	}
	if err := checkFits(c.Endpoint, fault.ErrNoEndpoint); err != nil {
		return fmt.Errorf("%v on %v: %w", kind, c.Actor, err)
	}
	if err := checkFits(me.Name, fault.ErrMisuse); err != nil {
		return fmt.Errorf("%v %q on %v: %w", kind, spread.Function(c.Endpoint), c.Actor, err)
	}
	return nil
}

// dial creates the parent's side of a context and sends its opening. kind is Open or Call. After an error, the opening
// has not been sent and the side is in no table.
func (n *Node) dial(ctx context.Context, kind actorcontext.Kind, c *Call) (*driver.Parent, error) {
	baggage := n.Links.baggageOf(ctx)
	turns := n.Links.turnsFor(ctx, c.Actor.Node)
	me := n.Caller(ctx)
	if err := n.check(ctx, kind, c, me); err != nil {
		return nil, unsent(ctx, c, err)
	}
	l, id := n.Links.Link(c.Actor.Node), c.ID
	if id == (identity.UUID{}) {
		id = identity.New()
	}
	s := driver.NewParent(n.Host, l, kind, actorcontext.About{
		Side: actorcontext.Parent, Me: *me, Peer: c.Actor, Context: id, Endpoint: c.Endpoint,
	}, cmp.Or(c.Buffer, n.Cfg.Buffer))
	c.Options.begin(s)
	if t := s.Trail(); !t.IsQuiet() && n.Observer.Follows(ctx) {
		t.Attempts = cmp.Or(c.Attempts, refusals.Of(ctx))
	}
	msg := s.Opening(ctx, kind, c.Arg, baggage)
	msg.Turns = turns
	if l.local && !c.GivesArg {
		msg.Payload = slices.Clone(msg.Payload) // The endpoint may keep or modify its copy.
	}
	if err := n.begin(ctx, l, s, &msg); err != nil {
		s.Trail().EndOpen(err) // Opening has started the span and the measurement.
		err = unsent(ctx, c, fmt.Errorf("%v %q on %v: %w", kind, spread.Function(c.Endpoint), c.Actor, err))
		n.recordContext(ctx, c, s, err)
		return nil, err
	}
	c.sent()
	return s, nil
}

// checkFits returns an error if name is too long, because the other node would treat such a name as a protocol
// violation and drop the link. The error wraps the parameter as, so that each caller chooses what it matches.
func checkFits(name string, as error) error {
	if len(name) <= identity.MaxName {
		return nil
	}
	return fmt.Errorf("%w: %w", as, identity.CheckName(name))
}

// begin enters a parent's side into the tables and opens the other side. A large argument is sent in chunks.
func (n *Node) begin(ctx context.Context, l *Link, s *driver.Parent, msg *actorcontext.Message) error {
	if l.local {
		return n.beginLocal(l, s, mailbox.Chain(ctx), msg)
	}
	if n.MayChunk(msg.Payload) {
		return n.Links.beginChunked(ctx, l, s, msg)
	}
	err := n.Links.beginInOneFrame(ctx, l, s, msg)
	// An argument that is too large for a frame, if only together with the header, is sent in chunks, too.
	if err == nil || ctx.Err() != nil || !errors.As(err, new(*fault.TooLarge)) {
		return err
	}
	return n.Links.beginChunked(ctx, l, s, msg)
}

// beginInOneFrame enters s into the tables, and opens its context with a message that carries its argument. It sends
// the message at once, unless other openers are waiting, the port is full or the link was retired. Then it waits for
// its turn.
func (t *LinkTable) beginInOneFrame(ctx context.Context, l *Link, s *driver.Parent, msg *actorcontext.Message) error {
	// A new opener must not overtake those that wait.
	if l.queued.Load() == 0 {
		err := t.add(l, &s.Side, func() error { _, err := t.trySendControl(l.id.UUID, msg); return err })
		if err == nil {
			t.host.Port.Push()
			return nil
		}
		if !errors.Is(err, fault.ErrBusy) && !errors.Is(err, errStale) {
			return err
		}
	}
	l, err := t.addWaiting(l, s)
	if err != nil {
		return err
	}
	l.queued.Add(1)
	defer l.queued.Add(-1)
	if err = s.OpenInTurn(ctx, l.turn, msg, func() (<-chan struct{}, error) { return t.trySendControl(l.id.UUID, msg) }); err != nil {
		l.remove(&s.Side) // The opening was not sent, so no answer will end s.
	}
	return err
}

// beginLocal enters s into the tables, and starts the endpoint on an actor of this node. A refusal is delivered to s as
// a message, as it would be from another node. So beginLocal returns an error only if this node is closed.
func (n *Node) beginLocal(l *Link, s *driver.Parent, chain *mailbox.Turn, msg *actorcontext.Message) error {
	a, localPeer, e, refused := n.prepare(l, msg, s)
	if refused != nil && n.Closing.Err() != nil { // The actor has only ended with its node.
		return fault.ErrClosed
	}
	if refused == nil {
		if err := n.Links.add(l, &s.Side, nil); err != nil {
			localPeer.Refuse(err) // The child's side exists already, but will not run.
			return err
		}
		refused = n.launch(l, a, localPeer, e, chain, msg.Payload)
	}
	if refused != nil {
		s.ReceiveControl(&actorcontext.Message{Kind: actorcontext.Error, From: actorcontext.Child, Payload: n.refusal(msg, refused)})
	}
	return nil
}

// Open opens a context, waits until the child has started, runs body, and waits for the child's end. body gets a ctx
// that derives from outer, and that is also done when the context fails. Open returns the payload of the result, nil if
// there is none. hasBegun is as for Call.
func (n *Node) Open(outer context.Context, c *Call, body func(context.Context, *driver.Parent) error) (result []byte, hasBegun bool, err error) {
	s, err := n.dial(outer, actorcontext.Open, c)
	if err != nil {
		return nil, false, err
	}
	defer c.Options.end(s)
	if result, err = s.Attend(outer, body); err != nil {
		err = outcome(outer, err, s.HasStarted())
		n.recordContext(outer, c, s, err)
	}
	return result, true, err
}
