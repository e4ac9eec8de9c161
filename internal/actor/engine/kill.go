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
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// Cancel cancels a whole actor, in the name of the actor that runs in ctx. See Portal.Cancel of package
// cluster.
func (n *Node) Cancel(ctx context.Context, id identity.ActorID, cause error) error {
	return n.CancelAll(ctx, []journal.Target{{Actor: id}}, cause)[0]
}

// CancelAll cancels several actors, contexts and requests, as one wave with one trace. It sends all cancels before it
// waits for the first answer, and waits for CancelGrace in all. The result has an error or nil for each target, in the
// order of targets.
func (n *Node) CancelAll(ctx context.Context, targets []journal.Target, cause error) []error {
	me := n.Canceller(ctx, n.Self(ctx))
	ctx, end := n.BeginCancel(ctx, cause, "")
	defer end()
	wave := driver.NewCancel(me, cause)
	wave.Indirect = false
	wave.Wave = canceltrace.From(ctx).ID()
	// The requests are sent even if ctx is done, so their timeout does not derive from it.
	timeout, stop := context.WithTimeout(context.Background(), n.Cfg.CancelGrace)
	defer stop()
	kills := make([]*kill, len(targets))
	for i, target := range targets {
		// kill stores a span in c, so each target gets a copy.
		c := *wave
		kills[i] = n.kill(ctx, timeout, target, me, &c)
	}
	n.Port.Push()
	errs := make([]error, len(targets))
	for i, k := range kills {
		if err := k.wait(timeout, n.Cfg.CancelGrace); err != nil {
			errs[i] = fmt.Errorf("cancel %v: %w", targets[i], err)
		}
	}
	return errs
}

// BeginCancel returns a ctx in which all calls of [Node.CancelAll] with cause are one cancel, until end is called. scope
// describes it in its trace, and may be empty.
func (n *Node) BeginCancel(ctx context.Context, cause error, scope string) (_ context.Context, end func()) {
	c := driver.NewCancel(n.Canceller(ctx, n.Self(ctx)), cause)
	if !errors.As(fault.Sane(cause), new(*fault.Canceled)) {
		c.Wave = identity.UUID{} // It may be a step of a larger cancel, whose id is in ctx.
	}
	return n.Observer.Cancels.Begin(ctx, *c, scope)
}

// An endedError says that there is nothing left to cancel. It matches [fault.ErrNotFound], whose text is only
// about actors.
type endedError string

const (
	// errEnded says that the target's node has looked for it and found nothing to cancel.
	errEnded endedError = "it has ended already"
	// ErrEnding says that the target was canceled before and has not ended yet.
	ErrEnding endedError = "it has been canceled already, and is still ending"
)

func (e endedError) Error() string { return string(e) }

// Is reports whether target is [fault.ErrNotFound].
func (endedError) Is(target error) bool { return target == fault.ErrNotFound }

// A kill is a request to cancel an actor or a context.
type kill struct {
	target   journal.Target
	request  identity.UUID           // Matches the answer to the request.
	link     *Link                   // The link that holds the request; nil if local or not sent.
	answer   chan error              // Buffered for the only answer, so that its sender never blocks.
	inFlight *observe.CancelInFlight // Records the answer; nil if the request is not in the journal.
}

// kill sends a request to cancel target with c, in the name of me. ctx is used only for tracing; timeout bounds the
// wait for room. The caller must call Port.Push and then wait, which also returns any error of sending.
func (n *Node) kill(ctx, timeout context.Context, target journal.Target, me identity.ActorID, c *fault.Canceled) *kill {
	k := &kill{target: target, request: identity.New(), answer: make(chan error, 1)}
	if err := checkFits(me.Name, fault.ErrMisuse); err != nil {
		k.answer <- err
		return k
	}
	k.inFlight = n.Observer.StartCancel(ctx, c, journal.Event{
		Kind: journal.CancelRequested, Actor: me, Peer: target.Actor, Context: target.Context, Endpoint: target.Endpoint,
	})
	n.send(timeout, k, me, c)
	return k
}

// send sends the request of k, or carries it out if the target is on this node. It waits for room until ctx is done.
// The outcome, also a failure to send, arrives on k.answer.
func (n *Node) send(ctx context.Context, k *kill, me identity.ActorID, c *fault.Canceled) {
	// In a Kill, Context is the ID of the request. Target is the ID of the context to cancel, or else that of the actor
	// or the client's request; the receiver finds out which.
	msg := &actorcontext.Message{
		Kind: actorcontext.Kill, Context: k.request, Target: cmp.Or(k.target.Context, k.target.Actor.UUID), Caller: me, Payload: n.Marshal(c, me),
	}
	if k.target.Actor.Node.UUID == n.ID.UUID {
		n.killLocal(n.ID.UUID, msg, func(err error) { k.answer <- err })
		return
	}
	l, err := n.Links.ask(ctx, k.target.Actor.Node, msg, k.answer)
	if err != nil {
		k.answer <- n.asNode(err)
		return
	}
	k.link = l
}

// AwaitEnd asks again after firstPoll, then after twice as long, up to maxPoll.
const (
	firstPoll = 2 * time.Millisecond
	maxPoll   = 100 * time.Millisecond
)

// AwaitEnd waits until a target that has been canceled has ended, or ctx is done. It asks by
// repeating the cancel, which changes nothing, so the other node keeps no state for it. Of a whole actor, a node
// answers at once that it has ended.
func (n *Node) AwaitEnd(ctx context.Context, target journal.Target) error {
	me := n.Canceller(ctx, n.Self(ctx))
	for pause := firstPoll; ; pause = min(2*pause, maxPoll) {
		k := &kill{target: target, request: identity.New(), answer: make(chan error, 1)}
		// Unlike kill, send records nothing, so the repeats stay out of the journal.
		n.send(ctx, k, me, driver.NewCancel(me, nil))
		n.Port.Push()
		// ErrEnding also matches ErrNotFound, so it is checked first. If ctx is done, sleep.For reports that.
		if err := k.wait(ctx, 0); !errors.Is(err, ErrEnding) {
			if errors.Is(err, fault.ErrNotFound) {
				return nil
			}
			if ctx.Err() == nil && err != nil {
				return err
			}
		}
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
}

// wait returns the answer to k, or a [*fault.TooSlow] when timeout is done. grace is only for the text of that
// error. In both cases, wait removes the request from its link and records the outcome.
func (k *kill) wait(timeout context.Context, grace time.Duration) (err error) {
	select {
	case err = <-k.answer:
	case <-timeout.Done():
		select {
		case err = <-k.answer: // It arrived while the caller waited for other requests.
		default:
			err = &fault.TooSlow{Actor: k.target.Actor, Grace: grace.String()}
		}
	}
	// An endedError says that there was nothing to cancel. If the target is a whole actor, the caller gets the
	// text of ErrNotFound, "no such actor", whichever endedError it was.
	//nolint:errorlint // An endedError is never wrapped here.
	if _, ended := err.(endedError); ended && k.target.Context == (identity.UUID{}) && k.target.Opener.IsZero() {
		err = fmt.Errorf("%w: %w", fault.ErrNotFound, errEnded)
	}
	if k.link != nil {
		k.link.resolveRequest(k.request, nil) // After a timeout, the request is still pending.
	}
	k.inFlight.End(err, telemetry.AckAcked)
	return err
}

// killAnswered ends the request that the Killed message msg answers, and reports whether it was pending. A Seq
// other than 0 means that the target was canceled; otherwise the payload says why not.
func (l *Link) killAnswered(msg *actorcontext.Message) bool {
	switch {
	case msg.Seq != 0:
		return l.resolveRequest(msg.Context, nil)
	case slices.Equal(msg.Payload, stillEnding):
		return l.resolveRequest(msg.Context, ErrEnding)
	case slices.Equal(msg.Payload, isOfTopic):
		return l.resolveRequest(msg.Context, topicEntryError{})
	}
	return l.resolveRequest(msg.Context, errEnded)
}

// Payloads of a Killed that has canceled nothing. It has none if the node has found nothing to cancel.
var (
	stillEnding = []byte{2} // The target was canceled before, and has not ended yet.
	isOfTopic   = []byte{3} // The target is the entry of a topic.
)

// maxKills limits concurrent Kill requests. Further ones are dropped without a reply.
const maxKills = 1024

// handleKillAsync calls handleKill on a new goroutine. Decoding the error in msg and observing the cancel may
// run user code, which must not block the reader of the link.
func (n *Node) handleKillAsync(from identity.UUID, msg actorcontext.Message) {
	if n.killing.Add(1) > maxKills {
		n.killing.Add(-1)
		n.Count.Late.Add(1)
		return
	}
	n.workers.running.Go(func() {
		defer n.killing.Add(-1)
		n.handleKill(from, &msg)
	})
}

// awaitKills lets a closing node answer the Kill requests that it is carrying out. One of them may be the reason why it
// closes. Without the answer, the canceller would search again, and report that it has found nothing to cancel.
func (n *Node) awaitKills(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, n.Cfg.CancelGrace/2) // The other half is for sending the answers.
	defer stop()
	pollUntil(ctx, func() bool { return n.killing.Load() == 0 })
}

// handleKill carries out a Kill request from another node and sends the reply.
func (n *Node) handleKill(from identity.UUID, msg *actorcontext.Message) {
	reply := actorcontext.Message{Kind: actorcontext.Killed, Context: msg.Context, Seq: 1} // Seq 1 means canceled.
	n.killLocal(from, msg, func(err error) {
		switch {
		case errors.Is(err, ErrEnding):
			reply.Seq, reply.Payload = 0, stillEnding
		case errors.Is(err, topicEntryError{}):
			reply.Seq, reply.Payload = 0, isOfTopic
		case err != nil:
			reply.Seq = 0
		}
		n.Links.SendControl(from, &reply)
	})
}

// killLocal cancels the actor, term, request or context of this node that msg names, for a caller on the node from.
// It calls done once: with an error, or with nil when every task has been interrupted, which may be after
// killLocal has returned.
func (n *Node) killLocal(from identity.UUID, msg *actorcontext.Message, done func(error)) {
	n.mu.RLock()
	a := n.actors[msg.Target]
	r := n.requests[msg.Target]
	// An entity and its term have the same UUID. Holding n.mu keeps the entity from appearing between the two lookups,
	// which would make it look like a term without an actor.
	t := n.terms.find(msg.Target)
	n.mu.RUnlock()
	boxed, err := n.Unmarshal(msg.Payload, msg.Caller)
	c, ok := boxed.(*fault.Canceled) //nolint:errorlint // Only the outermost error is meant.
	if err != nil || !ok || checkCaller(from, msg.Caller) != nil {
		n.Count.Malformed.Add(1)
		done(fault.ErrMisuse)
		return
	}
	c.Canceller = msg.Caller // A caller cannot cancel in another actor's name.
	switch {
	case r != nil:
		done(n.cancelRequest(r, c))
	case a == nil && t != nil:
		done(t.dismiss(c))
	case n.Topics.entryName(msg.Target) != "":
		done(topicEntryError{})
	case a == nil: // The target can only be a context.
		done(n.cancelContext(msg.Target, c))
	// A service cannot be canceled. For an actor, cancelActor calls done later, unless it reports false.
	case a.isService || !n.cancelActor(a, c, func() { done(nil) }):
		done(errEnded)
	}
}

// cancelContext interrupts the endpoint that runs here for the context id. It returns errEnded if there is none, and
// ErrEnding if it was canceled before. If c.Kill is set, c still takes effect after an ordinary cancel: it takes away
// the time to clean up. The request does not say who opened the context, so all links are searched.
func (n *Node) cancelContext(id identity.UUID, c *fault.Canceled) error {
	for _, l := range n.Links.AllLinks() {
		s := l.find(sideKey{id, actorcontext.Child})
		if l.local { // The local link has no index of sides.
			all := l.Contexts()
			if i := slices.IndexFunc(all, func(s *driver.Side) bool { return s.ID() == id && s.Which() == actorcontext.Child }); i >= 0 {
				s = all[i]
			}
		}
		if s == nil {
			continue
		}
		c.Source, c.Path = s.Me(), nil // This endpoint is what c cancels, and c has not been relayed from here yet.
		switch task := s.AsChild(); {
		case task.InterruptFirst(c), c.Kill && task.Kill():
			return nil
		case task.IsRunning():
			return ErrEnding
		}
		break // The endpoint has just ended, and no other link has this context.
	}
	return errEnded
}

// applyCancel records the cancel of a, and interrupts its tasks.
func (a *Actor) applyCancel(c *fault.Canceled, tasks []*driver.Side) {
	// An idle actor needs a span only if the cancel already has one.
	if len(tasks) > 0 || c.Span != [25]byte{} {
		// The span says "self" if the actor or its own node has asked for the cancel.
		relation := telemetry.RelationForeign
		if c.Canceller.Equal(a.ID) || c.Canceller.Equal(a.node.ID) {
			relation = telemetry.RelationSelf
		}
		trails := make([]*observe.Trail, len(tasks))
		for i, s := range tasks {
			trails[i] = s.Trail()
		}
		a.node.Observer.Apply(c, a.ID, relation, trails...)
		a.node.Observer.Meter.Reached(len(tasks))
	}
	for _, s := range tasks {
		if !s.AsChild().KeepsResult() {
			s.Interrupt(c)
		}
	}
}
