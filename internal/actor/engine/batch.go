package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// A batch is one call that runs an endpoint for several messages, one after the other. Its argument is a list of items:
// the name of the endpoint, and then the messages. Its result is a [Progress], which also accompanies an error.

const (
	// batchEndpoint is the endpoint of a batch.
	batchEndpoint = "actor:send"
	// batchTime is how long a batch begins further messages. Its sender then sees progress, and sends the rest again.
	batchTime = 100 * time.Millisecond
)

// A Progress says how far a batch has come. The later messages have not begun.
type Progress struct {
	Done      int  // How many messages have succeeded.
	HasFailed bool // The error of the call is that of the next message.
}

func (p Progress) encode() []byte {
	n := uint64(p.Done) << 1
	if p.HasFailed {
		n |= 1
	}
	return binary.AppendUvarint(nil, n)
}

// decodeProgress returns nil unless b is the progress of a batch of count messages.
func decodeProgress(b []byte, count int) *Progress {
	n, size := binary.Uvarint(b)
	if size <= 0 || n == 0 || n > uint64(count)<<1 {
		return nil
	}
	return &Progress{Done: int(n >> 1), HasFailed: n&1 == 1}
}

// AppendItem adds item to a list.
func AppendItem(list, item []byte) []byte {
	return append(binary.AppendUvarint(list, uint64(len(item))), item...)
}

// CutItem splits a list after its first item. ok is false if the list is empty or malformed.
func CutItem(list []byte) (item, rest []byte, ok bool) {
	n, size := binary.Uvarint(list)
	if size <= 0 || n > uint64(len(list)-size) {
		return nil, nil, false
	}
	end := size + int(n)
	return list[size:end:end], list[end:], true
}

// CallBatch sends c.Arg, the argument of a batch with count messages. If the progress is nil, the error
// concerns all of them.
func (n *Node) CallBatch(ctx context.Context, c Call, count int) (*Progress, error) {
	c.Endpoint = batchEndpoint
	s, err := n.dial(ctx, actorcontext.Call, &c)
	if err != nil {
		return nil, err
	}
	result, err := s.Leave(ctx, ctx, nil)
	c.Options.end(s)
	if err != nil {
		result = s.LateResult()
	}
	p := decodeProgress(result, count)
	if err == nil && (p == nil || p.HasFailed) {
		return nil, errors.New("the answer to the batch is malformed")
	}
	return p, outcome(ctx, err, false)
}

// batchTarget returns the actor of the batch msg, and an endpoint that runs its messages. That has the name of the actor's
// endpoint, so lists and traces show the user's name.
func (n *Node) batchTarget(msg *actorcontext.Message) (*Actor, *driver.Endpoint, error) {
	name, _, ok := CutItem(msg.Payload)
	if !ok || string(name) == batchEndpoint || checkFits(string(name), fault.ErrMisuse) != nil {
		return nil, nil, fmt.Errorf("%w: the batch names no endpoint", fault.ErrMisuse)
	}
	a, e, err := n.target(&actorcontext.Message{Kind: actorcontext.Call, Target: msg.Target, Endpoint: string(name)})
	if err != nil {
		return nil, nil, err
	}
	if !e.TakesBatches { // The sender then makes a call for each message.
		return nil, nil, a.lacks(batchEndpoint)
	}
	run := func(ctx context.Context, caller driver.Peer, arg []byte) (result []byte, err error) {
		s := caller.(*driver.Child)
		s.SendResultWithError()
		_, messages, _ := CutItem(arg)
		b := &batchRun{Child: s, actor: a, endpoint: e}
		shutdown.Guard(func() error { return b.runAll(ctx, messages) }, func(failure error) { err = failure })
		s.KeepResult()
		if err != nil {
			s.CountAs(b.done + 1)
		} else {
			s.CountAs(b.done)
		}
		return Progress{b.done, err != nil}.encode(), err
	}
	return a, &driver.Endpoint{Name: e.Name, Grace: e.Grace, GivesResult: true, Func: run}, nil
}

// A batchRun is a running batch.
type batchRun struct {
	*driver.Child
	actor    *Actor
	endpoint *driver.Endpoint
	done     int
}

// runAll runs messages until one fails, ctx is done, or batchTime has passed.
func (b *batchRun) runAll(ctx context.Context, messages []byte) error {
	var isOverdue atomic.Bool // Cheaper than reading the clock for each message.
	defer time.AfterFunc(batchTime, func() { isOverdue.Store(true) }).Stop()
	chain := mailbox.Chain(ctx)
	for len(messages) > 0 {
		arg, rest, ok := CutItem(messages)
		switch {
		case !ok:
			return fmt.Errorf("%w: the batch is malformed", fault.ErrMisuse)
		case b.actor.IsCanceled():
			return b.actor.Refusal()
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		if err := b.runOne(ctx, chain, arg); err != nil {
			return err
		}
		b.done++
		if isOverdue.Load() {
			break
		}
		messages = rest
	}
	return nil
}

// runOne runs one message, in a turn of its own if the endpoint has a mailbox.
func (b *batchRun) runOne(ctx context.Context, chain *mailbox.Turn, arg []byte) error {
	e := b.endpoint
	run := func(ctx context.Context) error {
		_, err := e.Func(ctx, driver.BatchPeer{Child: b.Child}, arg)
		return err
	}
	if e.Mailbox == nil {
		return run(ctx)
	}
	turn := mailbox.New(e.Mailbox, chain, b.actor, &b.Trail().About.Peer, e.Name)
	turn.Join()
	return b.InTurn(ctx, turn, run)
}

// IsOrderly reports whether cause, with which work on this node has ended, is the drain or the close of the node, or the
// return of a singleton.
func IsOrderly(cause error) bool {
	return errors.Is(cause, errDrained) || errors.Is(cause, errStopping) || errors.Is(cause, errReturned)
}
