package election

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// maxChanged is how many ids wait in Changed. A further one ends the term, and the next term reads all.
const maxChanged = 1 << 14

// Reasons for the end of a term.
var (
	errResigned  = errors.New("the term is closed")
	errMinority  = errors.New("too few registrars answer and can write")
	errRegrouped = errors.New("the number of registrars has changed")
	errUnable    = errors.New("the history has to catch up, or cannot be written")
	errOverflow  = errors.New("too many queued runs have arrived from other registrars")
)

// A term implements [dispatch.Term].
type term struct {
	m      *Member
	ballot store.Ballot
	file   identity.UUID
	voters int

	ctx      context.Context // Its cause says why the term is over.
	cancel   context.CancelCauseFunc
	running  sync.WaitGroup
	hasBegun atomic.Bool
	held     int // How many runs it has put on hold before that.
	changed  chan identity.UUID
	check    chan struct{} // Signals watch.
	answered chan struct{} // Signals the round that waits.
	idle     *time.Timer   // Fires when decisions have waited long enough for the next round.

	writing  chan struct{} // Has an element for a whole round. It guards what follows.
	mustHold bool
	previous []*store.Entry // The decisions of the last round.
	encoded  []byte         // The same, or nil.

	mu sync.Mutex // Guards what follows.
	following
	pending  map[identity.UUID]*store.Entry // The same as previous. A map never changes.
	number   uint64                         // Of the last round.
	messages [][]byte                       // Its pieces, for followers that lack it.
	bare     []byte                         // What these need of it once it is committed, or nil.
	beat     uint64                         // The number of the last heartbeat.
	patience time.Duration
	ended    time.Time
}

// startTerm starts the goroutines of a term that c has won. m.mu is held.
func startTerm(m *Member, b store.Ballot, c *candidacy) *term {
	voters := c.voters()
	t := &term{
		m: m, ballot: b, file: c.promises[0].From.File, voters: voters, following: following{voters: voters},
		changed: make(chan identity.UUID, maxChanged), check: make(chan struct{}, 1), answered: make(chan struct{}, 1),
		writing: make(chan struct{}, 1), patience: m.patience(time.Now()),
	}
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	for _, p := range c.promises[1:] {
		t.note(time.Now(), b, &p)
	}
	if t.voters > 1 {
		t.idle = time.NewTimer(time.Hour)
		t.running.Go(t.flush)
	}
	t.running.Go(t.watch)
	return t
}

// failure returns why the term is over, or nil. It ends the term unless err is nil.
func (t *term) failure(err error) error {
	if err == nil && t.ctx.Err() == nil {
		return nil
	}
	t.cancel(err)
	return fmt.Errorf("registrar %s no longer leads the queue: %w", t.m.cfg.Name, context.Cause(t.ctx))
}

// endedAt returns when the term has resigned, or zero.
func (t *term) endedAt() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ended
}

// Open implements [dispatch.Term].
func (t *term) Open(ctx context.Context, yield func(*store.Entry)) error {
	return t.failure(t.m.cfg.Store.Unsettled(ctx, t.file, t.decided(), yield))
}

// Get implements [dispatch.Term].
func (t *term) Get(_ context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	entries, err := t.m.cfg.Store.Lookup(t.file, ids, whole, t.decided())
	if err = t.failure(err); err != nil {
		return nil, err
	}
	return entries, nil
}

// decided returns the decisions that the store may lack.
func (t *term) decided() map[identity.UUID]*store.Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending
}

// Commit implements [dispatch.Term].
func (t *term) Commit(ctx context.Context, facts, decisions []*store.Entry) error {
	return t.write(ctx, facts, decisions, false)
}

// Changed implements [dispatch.Term].
func (t *term) Changed() <-chan identity.UUID { return t.changed }

// Done implements [dispatch.Term].
func (t *term) Done() <-chan struct{} { return t.ctx.Done() }

// Close implements [dispatch.Term]. It may be called twice.
func (t *term) Close() {
	t.cancel(errResigned)
	t.running.Wait()
}

// noteCopies passes the queued runs and the notes among entries to Changed.
func (t *term) noteCopies(entries []*store.Entry) {
	if !t.hasBegun.Load() { // Open finds them.
		return
	}
	for _, e := range entries {
		if e.Note == nil && (!e.IsOpen() || !e.Record.Run.Stored) {
			continue
		}
		select {
		case t.changed <- e.ID():
		default:
			t.cancel(errOverflow)
		}
	}
}

// watch sends heartbeats, and ends the term when it must not go on (E11). Then it tells the others.
func (t *term) watch() {
	defer func() {
		t.m.mu.Lock()
		defer t.m.mu.Unlock()
		t.m.release(t.ballot)
	}()
	var ticks <-chan time.Time
	if t.voters > 1 {
		ticker := time.NewTicker(beatEvery)
		defer ticker.Stop()
		defer t.resign()
		ticks = ticker.C
		t.tick()
	}
	for {
		select {
		case <-ticks:
			t.tick()
		case <-t.check:
			_ = t.failure(t.verify()) // Done reports it.
		case <-t.ctx.Done():
			return
		}
	}
}

// verify returns why the term must end, apart from its majority, or nil.
func (t *term) verify() error {
	if t.m.group().after(t.voters) != t.voters {
		return errRegrouped
	}
	c := t.m.lock()
	defer t.m.mu.Unlock()
	return t.stillHolds(c)
}

// stillHolds asks the leader's own acceptor. t.m.mu is held.
func (t *term) stillHolds(c Condition) error {
	switch v := t.m.hear(time.Now(), t.ballot, c); {
	case v == outbid:
		return errOutbid
	case v != granted || t.m.file != t.file:
		return errUnable
	}
	return nil
}

func (t *term) tick() {
	if t.failure(t.verify()) != nil {
		return
	}
	t.m.mu.Lock()
	patience := t.m.patience(time.Now())
	t.m.mu.Unlock()
	t.mu.Lock()
	t.patience = patience
	if t.bare != nil { // The entries of a committed round could be long out of date when they arrive.
		t.messages = [][]byte{t.bare}
	}
	hasMajority := t.hasMajority()
	t.mu.Unlock()
	if hasMajority {
		t.sendBeat()
	}
}

// hasMajority ends the term if a majority has been silent for too long. t.mu is held.
func (t *term) hasMajority() bool {
	t.forget(time.Now().Add(-t.patience * maxMinority))
	if t.isMajority(func(*follower) bool { return true }) {
		return true
	}
	t.cancel(errMinority)
	return false
}

// sendBeat sends a heartbeat, and returns its number.
func (t *term) sendBeat() uint64 {
	others := t.m.group().Others
	t.mu.Lock()
	defer t.mu.Unlock()
	t.beat++
	data := store.Marshal(message{Kind: kindBeat, Ballot: t.ballot, Number: t.beat})
	for _, id := range others {
		t.m.send(id, data)
	}
	return t.beat
}

// resign lets the others elect a leader at once.
func (t *term) resign() {
	t.mu.Lock()
	t.ended, t.messages = time.Now(), nil
	t.mu.Unlock()
	others := t.m.group().Others
	data := store.Marshal(message{Kind: kindResign, Ballot: t.ballot})
	for _, id := range others {
		t.m.send(id, data)
	}
}
