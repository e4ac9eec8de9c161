package engine

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// This file passes the work of a term through its gate.

// A child is the side on which an endpoint runs: a [*driver.Child] or a [*driver.LocalCall].
type child interface {
	Peer() identity.ActorID
	KeepResult()
}

// guardAll makes the endpoints of a run under its term.
func guardAll(a *Actor) {
	for i := range a.endpoints {
		if e := &a.endpoints[i]; e.Task != nil {
			e.Task = guard(a, aTask, e.Task)
		} else {
			e.Func = guard(a, aCall, e.Func)
		}
	}
}

// guard returns an endpoint that runs endpoint as a user of the term of a, and only while that is valid.
func guard[P driver.Peer](a *Actor, e entrant, endpoint func(context.Context, P, []byte) ([]byte, error)) func(context.Context, P, []byte) ([]byte, error) {
	return func(ctx context.Context, peer P, arg []byte) ([]byte, error) {
		t, side := a.term, any(peer).(child)
		if t.owner != nil {
			if err := t.owner.Admit(a, side.Peer()); err != nil {
				return nil, err
			}
		}
		round, err := t.pass(ctx, e, a, side.Peer())
		if err != nil {
			return nil, err
		}
		defer t.finish(e, round)
		if err := t.Check(); err != nil {
			return nil, err
		}
		if err := beginRun(ctx); err != nil {
			return nil, err
		}
		if round > 0 { // The calls that it makes say that the term waits for them.
			tag := mailbox.NewTag(ctx, t.token(), &a.ID, "the drain")
			defer tag.End()
			ctx = tag
		}
		hasReturned := false
		defer func() {
			if t.owner == nil {
				return
			}
			t.owner.Used()
			if !hasReturned {
				attempt.Of(ctx).NoteReturn(errPanicked) // The cancel that follows is no stop for this handler.
				t.owner.Panicked(a)
			}
		}()
		result, err := endpoint(context.WithValue(ctx, termKey{}, t), peer, arg)
		hasReturned = true
		side.KeepResult() // The term may end as soon as this function has left its gate.
		return result, err
	}
}

// token identifies the term in a chain of calls.
func (t *Term) token() uint64 { return binary.BigEndian.Uint64(t.id.UUID[8:]) }

// pass waits until the gate admits a call of a by caller, and returns the round for [Term.finish]. The error is a refusal,
// or the cause of ctx.
func (t *Term) pass(ctx context.Context, e entrant, a *Actor, caller identity.ActorID) (round uint8, err error) {
	for isNeeded := false; ; {
		t.mu.Lock()
		answer := t.gate.enter(e, isNeeded)
		round := t.gate.round
		ending := t.ending
		if answer == refused && t.admitsWhileShut(a, caller) {
			answer = admitted
			t.gate.add(e)
		}
		var nextRound <-chan struct{}
		switch answer {
		case admitted:
			t.users++
			if e == aTask && t.isDraining() && !t.isOwn(caller) {
				t.renewTaskGrace()
			}
		case heldBack:
			nextRound = ending.nextRound
		case refused:
			err = t.refusal()
		}
		t.mu.Unlock()
		if nextRound == nil {
			return round, err
		}
		// The work that the term waits for may need the mailbox.
		turn := mailbox.Chain(ctx)
		if isNeeded = turn.Includes(t.token()) || !turn.Pause(t.token()); isNeeded {
			continue
		}
		select {
		case <-nextRound:
		case <-ctx.Done():
		}
		if err = turn.Resume(); err != nil || ctx.Err() != nil {
			if t.IsShut() || ctx.Err() == nil { // Nothing has run, so the caller may go on to the next holder.
				return 0, t.refusal()
			}
			return 0, context.Cause(ctx)
		}
	}
}

// admitsWhileShut reports whether caller may call a although the gate is shut. The term's own work may still need its
// actors. Only an entity that has ended takes no call at all. t.mu is held.
func (t *Term) admitsWhileShut(a *Actor, caller identity.ActorID) bool {
	if t.users == 0 || t.ending == nil {
		return false
	}
	isEndedEntity := t.ending.isAtOnce && a.ID.UUID == t.id.UUID
	return !isEndedEntity && t.isOwn(caller)
}

// isOwn reports whether caller belongs to the term. t.mu is held.
func (t *Term) isOwn(caller identity.ActorID) bool {
	for _, a := range t.actors {
		if a.ID.UUID == caller.UUID {
			return true
		}
	}
	return caller.UUID == t.id.UUID
}

// finish follows the end of what pass has admitted.
func (t *Term) finish(e entrant, round uint8) {
	t.mu.Lock()
	t.gate.leave(e, round)
	t.ending.signal()
	t.mu.Unlock()
	t.Leave()
}

// tick calls f, the function of a timer, as a call of the term, unless the gate would refuse it or hold it back. An
// entity that was started for the work of a draining node ticks only for its calls. t may be nil.
func (t *Term) tick(ctx context.Context, f func(context.Context) error) error {
	if t == nil {
		return f(ctx)
	}
	t.mu.Lock()
	isOnlyForCalls := t.isNeeded && t.owner != nil
	isAdmitted := (!isOnlyForCalls || t.gate.isUsed()) && t.gate.enter(aTick, false) == admitted
	round := t.gate.round
	if isAdmitted {
		t.users++
	}
	t.mu.Unlock()
	if !isAdmitted {
		return nil
	}
	defer t.finish(aTick, round)
	return f(ctx)
}

// KeepAlive counts as a running call until done is first called. t may be nil.
func (t *Term) KeepAlive(ctx context.Context) (done func()) {
	if t == nil {
		return func() {}
	}
	isOfTask := false
	if t.node.IsDraining() { // Otherwise it does not matter, and Running is slow for a local call.
		s := driver.Running(ctx)
		isOfTask = s != nil && s.Trail().Task
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.gate.add(aHold)
	t.ending.signal()
	round := t.gate.round
	return sync.OnceFunc(func() {
		if owner := t.Owner(); owner != nil {
			owner.Used()
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if isOfTask {
			t.renewTaskGrace()
		}
		t.gate.leave(aHold, round)
		t.ending.signal()
	})
}

// IsShut reports whether the term refuses all new calls.
func (t *Term) IsShut() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gate.isShut
}

// IsIdle reports whether nothing runs in the term, and it is not shut.
func (t *Term) IsIdle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gate.isIdle()
}

// ShutIfIdle shuts the term if it is idle, and reports whether it was. The caller must then end the term.
func (t *Term) ShutIfIdle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isIdle := t.gate.isIdle()
	t.gate.isShut = t.gate.isShut || isIdle
	return isIdle
}

// ShutIfUnused shuts the term if nothing but ticks runs in it, and reports whether it did. The caller must then end the
// term.
func (t *Term) ShutIfUnused() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isUnused := !t.gate.isShut && !t.gate.isUsed()
	t.gate.isShut = t.gate.isShut || isUnused
	return isUnused
}

// EndAfterTurn shuts the term, and calls end when its running calls have finished. Until then, only the call in which
// ctx runs begins further turns.
func (t *Term) EndAfterTurn(ctx context.Context, end func()) {
	call := driver.Running(ctx)
	t.Shut()
	t.EndAfterCalls(end)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.hasEndedItself && t.ending != nil {
		t.hasEndedItself, t.ending.by = true, call
	}
}

// checkTurn returns the refusal for a turn in ctx that is no call, or nil. isCleanup says that the term's owner had stopped
// when the turn was asked for. t may be nil.
func (t *Term) checkTurn(ctx context.Context, isCleanup bool) error {
	if t != nil && !isCleanup {
		t.mu.Lock()
		hasEnded, ending := t.hasEndedItself, t.ending
		t.mu.Unlock()
		if hasEnded && (ending.by == nil || ending.by != driver.Running(ctx)) {
			return t.refusal()
		}
	}
	return t.Check()
}

// hasStopped reports whether the owner of the term has stopped. t may be nil.
func (t *Term) hasStopped() bool {
	if t == nil {
		return false
	}
	owner := t.Owner()
	return owner != nil && owner.HasStopped()
}

// Shut makes the term refuse all new calls. The caller must then end the term.
func (t *Term) Shut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.gate.isShut = true
	t.noteHolds()
	if t.ending != nil {
		t.ending.isAtOnce = true
		t.ending.signal()
	}
}
