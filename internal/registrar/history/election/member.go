package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of a member.
const (
	maxWrites = 8                      // Promises and rounds of others that wait for the disk. Their senders repeat further ones.
	groupAge  = 100 * time.Millisecond // How long an answer of Config.Group is used.
)

// A Config configures a [Member].
type Config struct {
	Store  *store.Store
	Bus    journal.Bus
	Prefix string // Of the subjects. The id of a registrar follows it.
	Name   string
	ID     identity.UUID
	Logger *slog.Logger

	// Group returns the present registrars.
	Group func() Electorate
	// Condition returns the present condition of the store. It must not call the member.
	Condition func() Condition
	// CatchUp copies all entries that a registrar has now. Then it calls hold with the queued runs that the registrar may
	// have removed.
	CatchUp func(ctx context.Context, from Voter, hold func([]identity.UUID) error) error
}

// A Member is one registrar in elections. It implements [dispatch.Store].
type Member struct {
	cfg  Config
	wake chan struct{} // Signals Lead.

	ordering sync.Mutex // Is held from a grant until the store has its step. It comes before mu.
	pieces   assembly   // It belongs to the handler of messages.

	mu sync.Mutex // Guards what follows. It comes before that of a term.
	acceptor
	file         identity.UUID
	savedPromise store.Ballot   // What the file has.
	saved        store.Register // The same.
	writes       int            // How many steps the store has yet to write.
	term         *term          // The last one, or nil.
	isClosed     bool

	grouping   sync.Mutex // Guards what follows.
	electorate Electorate
	grouped    time.Time

	hasWarned atomic.Bool // The log has the present problem.
}

// New returns a member that does nothing before [Member.Serve].
func New(cfg Config) *Member { return &Member{cfg: cfg, wake: make(chan struct{}, 1)} }

var errClosed = errors.New("the registrar is stopping")

// Serve makes m answer the other registrars. stop also closes its term, and no further one begins.
func (m *Member) Serve() (stop func(), err error) {
	unsubscribe, err := m.cfg.Bus.Subscribe(m.subject(m.cfg.ID), "", m.handle)
	if err != nil {
		return nil, err
	}
	return func() {
		unsubscribe()
		m.mu.Lock()
		t := m.term
		m.isClosed = true
		m.mu.Unlock()
		if t != nil {
			t.cancel(errClosed)
			t.Close()
		}
	}, nil
}

func (m *Member) subject(id identity.UUID) string { return m.cfg.Prefix + id.String() }

// send sends a message that may be lost.
func (m *Member) send(to identity.UUID, data []byte) {
	_ = m.cfg.Bus.Publish(m.subject(to), "", data) // Heartbeats show what has not arrived.
}

// pieceSize returns how many bytes of a round fit into a message.
func (m *Member) pieceSize() int { return max(m.cfg.Bus.MaxPayload()-4<<10, 1<<10) }

// group is Config.Group, which is too slow to be called for each round.
func (m *Member) group() Electorate {
	m.grouping.Lock()
	defer m.grouping.Unlock()
	if time.Since(m.grouped) >= groupAge {
		m.electorate = m.cfg.Group()
		m.grouped = time.Now()
	}
	return m.electorate
}

// Problem returns an error if the queue needs more registrars than the present cluster would (E14).
// isWarning says that the cluster still has as many as the queue needs.
func (m *Member) Problem() (isWarning bool, err error) {
	m.mu.Lock()
	last := m.saved.Voters
	m.mu.Unlock()
	group := m.group()
	if majority(group.after(last)) == majority(group.Size) {
		return false, nil
	}
	isWarning = group.Size >= majority(last)
	return isWarning, fmt.Errorf("the queue has had %d registrars and needs %d of them, but the cluster now has %d; "+
		"start the others, or if they are gone for good, restart with --voters %[3]d", last, majority(last), group.Size)
}

// Warn logs a problem that is new.
func (m *Member) Warn() {
	_, err := m.Problem()
	if hadWarned := m.hasWarned.Swap(err != nil); err != nil && !hadWarned {
		// Log: Queued runs wait, or will after one more failure. Start the other registrars, or set `--voters` to the
		// number that remain.
		m.cfg.Logger.Warn("the queue counts registrars that have left", slog.Any("error", err))
	}
}

// Wake says that the condition or the group may have changed.
func (m *Member) Wake() {
	signal(m.wake)
	if t := m.current(); t != nil {
		signal(t.check)
	}
}

// signal wakes the receiver of c without waiting.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// current returns the term that is not over, or nil.
func (m *Member) current() *term {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.currentLocked()
}

func (m *Member) currentLocked() *term {
	if m.term == nil || m.term.ctx.Err() != nil {
		return nil
	}
	return m.term
}

// State returns whether m leads other registrars and has the whole queue, and what it has promised.
func (m *Member) State() (leads bool, promised store.Ballot) {
	m.lock()
	defer m.mu.Unlock()
	t := m.currentLocked()
	return t != nil && t.voters > 1 && t.hasBegun.Load(), m.promised
}

// Copied says that the store has got entries from another registrar.
func (m *Member) Copied(entries []*store.Entry) {
	if t := m.current(); t != nil {
		t.noteCopies(entries)
	}
}

// lock locks m.mu, and returns the condition. The acceptor is that of the present file, unless the store is not able.
func (m *Member) lock() Condition {
	c := m.cfg.Condition()
	m.mu.Lock()
	if m.file == (identity.UUID{}) || c.IsAble && c.File != m.file {
		m.file, m.savedPromise, m.saved = m.cfg.Store.Election()
		m.acceptor = acceptor{opened: time.Now(), promised: higher(m.promised, m.savedPromise), taken: m.saved.Round}
	}
	c.IsAble = c.IsAble && c.File == m.file && !m.isClosed
	return c
}

func higher(a, b store.Ballot) store.Ballot {
	if a.Compare(b) < 0 {
		return b
	}
	return a
}

// answer describes the acceptor. m.mu is held.
func (m *Member) answer(v verdict, c Condition) answer {
	a := answer{From: Voter{Name: m.cfg.Name, ID: m.cfg.ID, File: m.file}, Verdict: v, Promised: m.promised}
	a.Register = m.saved
	a.Size = len(m.saved.Decisions)
	a.Taken = m.taken
	a.HasLeaders = c.HasLeaders
	a.Register.Decisions = nil
	return a
}

// write unlocks m.mu, and writes a step that the acceptor has granted. m.ordering is held. done gets the result.
func (m *Member) write(step store.Step, c Condition, done func(answer, error)) {
	step.File = m.file
	m.writes++
	m.mu.Unlock()
	m.cfg.Store.Apply(step, func(err error) {
		m.mu.Lock()
		v := granted
		m.writes--
		switch {
		case step.File != m.file:
			v = unable
		case err != nil:
			v = unable
			if step.Register != nil && step.Register.Round == m.taken {
				m.taken = m.saved.Round
			}
		case step.Register != nil:
			m.savedPromise, m.saved = step.Promise, *step.Register
		default:
			m.savedPromise = higher(m.savedPromise, step.Promise)
		}
		a := m.answer(v, c)
		m.mu.Unlock()
		done(a, err)
	})
}

// handle handles a message of another registrar. It never waits for the disk.
func (m *Member) handle(_, reply string, data []byte) {
	var msg message
	if store.Unmarshal(data, &msg) != nil {
		return
	}
	respond := func(a answer, _ error) {
		_ = m.cfg.Bus.Publish(reply, "", store.Marshal(a)) // If it is lost, the candidate asks again.
	}
	switch {
	case msg.Answer != nil:
		if t := m.current(); t != nil && t.ballot == msg.Ballot {
			t.noteAnswer(msg.Answer)
		}
	case msg.Kind == kindPrepare && reply != "":
		m.prepare(msg.Ballot, false, respond)
	case msg.Kind == kindFetch && reply != "":
		respond(m.piece(msg.Offset), nil)
	case msg.Kind == kindBeat, msg.Kind == kindRound:
		m.follow(&msg)
	case msg.Kind == kindResign:
		m.mu.Lock()
		m.release(msg.Ballot)
		m.mu.Unlock()
		signal(m.wake)
	}
}

// prepare gives a promise or refuses it, and calls done once.
func (m *Member) prepare(b store.Ballot, isOwn bool, done func(answer, error)) {
	m.ordering.Lock()
	defer m.ordering.Unlock()
	c, v := m.lock(), leading
	c.IsAble = c.IsAble && m.writes < maxWrites
	if m.currentLocked() == nil {
		v = m.promise(time.Now(), b, c, isOwn)
	}
	if v == granted && m.savedPromise != b {
		m.write(store.Step{Promise: b}, c, done)
		return
	}
	a := m.answer(v, c)
	m.mu.Unlock()
	done(a, nil)
}

// piece answers a fetch.
func (m *Member) piece(offset int) answer {
	m.mu.Lock()
	defer m.mu.Unlock()
	a, rest := m.answer(granted, Condition{}), m.saved.Decisions[min(max(offset, 0), len(m.saved.Decisions)):]
	a.Register.Previous, a.Register.Decisions = nil, rest[:min(len(rest), m.pieceSize())]
	return a
}

var errOutbid = errors.New("another registrar has begun a later term")

// follow handles a heartbeat, or a piece of a round.
func (m *Member) follow(msg *message) {
	name := store.Round{Ballot: msg.Ballot, Number: msg.Number}
	var step store.Step
	isWhole := false
	if msg.Kind == kindRound {
		if data := m.pieces.add(msg); data != nil {
			step, isWhole = decodeRound(name, data)
		}
	}
	m.ordering.Lock()
	defer m.ordering.Unlock()
	c := m.lock()
	respond := func(a answer, _ error) {
		a.Register.Previous = nil
		if msg.Kind == kindBeat {
			a.Beat, a.Copied = msg.Number, c.Copied[msg.Ballot.Registrar]
		}
		m.send(msg.Ballot.Registrar, store.Marshal(message{Ballot: msg.Ballot, Answer: &a}))
	}
	v := m.hear(time.Now(), msg.Ballot, c)
	if t := m.currentLocked(); t != nil && t.ballot != m.promised {
		t.cancel(errOutbid)
	}
	if v == granted && isWhole && m.writes < maxWrites && m.take(name) {
		m.write(step, c, respond)
		return
	}
	a := m.answer(v, c)
	m.mu.Unlock()
	respond(a, nil)
}
