package election

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of rounds.
const (
	idleAfter  = 50 * time.Millisecond // Then a round without entries makes the last decisions visible.
	roundWait  = time.Minute           // A disk that takes longer counts as failed.
	maxEntries = 16 << 10              // Facts or decisions of one round. The decoder takes no more.
)

var errSlow = fmt.Errorf("%w: a round has taken a minute", store.ErrNotSaved)

// write commits a round. Unless isNeeded, one that would change nothing only confirms the term.
func (t *term) write(ctx context.Context, facts, decisions []*store.Entry, isNeeded bool) error {
	select {
	case t.writing <- struct{}{}:
		defer func() { <-t.writing }()
	case <-ctx.Done():
		return t.failure(context.Cause(ctx))
	}
	if err := t.failure(t.verify()); err != nil {
		return err
	}
	isEmpty := !isNeeded && len(facts)+len(decisions)+len(t.previous) == 0
	switch {
	case isEmpty && t.voters == 1:
		return nil
	case t.voters == 1:
		return t.failure(t.writeAlone(ctx, slices.Concat(t.previous, facts, decisions), isNeeded))
	}
	ctx, stop := context.WithTimeoutCause(ctx, roundWait, errSlow)
	defer stop()
	if isEmpty {
		beat := t.sendBeat()
		return t.failure(t.await(ctx, func(p *follower) bool { return p.beat >= beat }))
	}
	return t.failure(t.writeRound(ctx, facts, decisions))
}

// writeAlone writes the entries of a lone registrar (E12). Its register changes only if isNeeded.
func (t *term) writeAlone(ctx context.Context, entries []*store.Entry, isNeeded bool) error {
	step := store.Step{Entries: entries}
	if isNeeded {
		t.mu.Lock()
		t.number++
		step.Promise = t.ballot
		step.Register = &store.Register{Round: store.Round{Ballot: t.ballot, Number: t.number}, Voters: 1, MustHold: t.mustHold}
		t.mu.Unlock()
	}
	defer t.setPending(nil, nil)
	return t.awaitOwn(ctx, t.writeOwn(step))
}

// writeRound writes a round at all registrars at once, and waits for a majority (E9).
func (t *term) writeRound(ctx context.Context, facts, decisions []*store.Entry) error {
	if t.encoded == nil {
		t.encoded = encode(t.previous)
	}
	r := round{Facts: encode(facts), Previous: t.encoded, Decisions: encode(decisions), Voters: t.voters, MustHold: t.mustHold}
	data := store.Marshal(r)
	if len(data) > maxRound || max(len(facts), len(decisions)) > maxEntries {
		return errors.New("a round is too large")
	}
	t.mu.Lock()
	t.number++
	name := store.Round{Ballot: t.ballot, Number: t.number}
	t.messages, t.bare = t.split(data), nil
	for _, p := range t.followers {
		if time.Since(p.heard) < maxSilence { // The broker must not have to keep rounds for a frozen registrar.
			t.sendRound(p)
		}
	}
	t.mu.Unlock()
	if err := t.awaitOwn(ctx, t.writeOwn(r.step(name, facts, t.previous))); err != nil {
		return err
	}
	if err := t.await(ctx, func(p *follower) bool { return p.saved >= name.Number }); err != nil {
		return err
	}
	t.setPending(slices.Clone(decisions), r.Decisions)
	if len(decisions) > 0 {
		t.idle.Reset(idleAfter)
		return nil
	}
	t.idle.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bare = t.split(store.Marshal(round{Voters: t.voters, MustHold: t.mustHold}))[0]
	return nil
}

// setPending sets the decisions that are committed, and that the next round must write. encoded may be nil.
func (t *term) setPending(decisions []*store.Entry, encoded []byte) {
	var pending map[identity.UUID]*store.Entry
	if len(decisions) > 0 {
		pending = make(map[identity.UUID]*store.Entry, len(decisions))
	}
	for _, e := range decisions {
		pending[e.ID()] = store.Merge(pending[e.ID()], e)
	}
	t.previous, t.encoded = decisions, encoded
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = pending
}

// split returns the messages for the last round. t.mu is held.
func (t *term) split(data []byte) (messages [][]byte) {
	msg := message{Kind: kindRound, Ballot: t.ballot, Number: t.number, Size: len(data)}
	for msg.Data = range slices.Chunk(data, t.m.pieceSize()) {
		messages = append(messages, store.Marshal(msg))
		msg.Offset += len(msg.Data)
	}
	return messages
}

// sendRound sends the last round to p. t.mu is held.
func (t *term) sendRound(p *follower) {
	p.sent = t.beat
	for _, data := range t.messages {
		t.m.send(p.ID, data)
	}
}

// writeOwn begins to write a step at the leader.
func (t *term) writeOwn(step store.Step) <-chan error {
	result := make(chan error, 1)
	t.m.ordering.Lock()
	defer t.m.ordering.Unlock()
	c := t.m.lock()
	if err := t.stillHolds(c); err != nil {
		t.m.mu.Unlock()
		result <- err
		return result
	}
	if step.Register != nil {
		t.m.take(step.Register.Round)
	}
	t.m.write(step, c, func(_ answer, err error) { result <- err })
	return result
}

func (t *term) awaitOwn(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.ctx.Done():
		return context.Cause(t.ctx)
	}
}

// await waits until is holds for a majority.
func (t *term) await(ctx context.Context, is func(*follower) bool) error {
	for {
		t.mu.Lock()
		isDone := t.isMajority(is)
		t.mu.Unlock()
		if isDone {
			return nil
		}
		select {
		case <-t.answered:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.ctx.Done():
			return context.Cause(t.ctx)
		}
	}
}

// noteAnswer counts the answer of a follower. It sends the last round again if that has not arrived.
func (t *term) noteAnswer(a *answer) {
	if a.Verdict == outbid {
		t.cancel(errOutbid)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.Verdict != granted || !t.hasMajority() { // A leader that was frozen must not go on with late answers.
		return
	}
	p := t.note(time.Now(), t.ballot, a)
	if a.Beat > p.sent && a.Taken.Compare(store.Round{Ballot: t.ballot, Number: t.number}) < 0 {
		t.sendRound(p)
	}
	signal(t.answered)
}

// flush makes the last decisions visible when no further round comes, until the term is over.
func (t *term) flush() {
	defer t.idle.Stop()
	for {
		select {
		case <-t.idle.C:
			if t.hasBegun.Load() && len(t.decided()) > 0 {
				_ = t.write(t.ctx, nil, nil, false) // Done reports a failure.
			}
		case <-t.ctx.Done():
			return
		}
	}
}
