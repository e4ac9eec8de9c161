package replica

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of messages. Senders repeat what is dropped.
const (
	maxMessage   = 64 << 20 // Bytes.
	maxPartial   = 16       // Messages of which pieces are missing.
	maxQuestions = 32       // Questions that wait for their turn.
	askTimeout   = 10 * time.Second
)

// A message has one of its last three fields set.
type message struct {
	From     identity.UUID `cbor:"1,keyasint,omitzero"`
	Call     uint64        `cbor:"2,keyasint,omitempty"` // Is the same in a question and its answer.
	Raft     []byte        `cbor:"3,keyasint,omitempty"`
	Question *question     `cbor:"4,keyasint,omitempty"`
	Answer   *answer       `cbor:"5,keyasint,omitempty"`
}

// A piece is a part of an encoded message that the broker takes.
type piece struct {
	_            struct{} `cbor:",toarray"`
	Message      uint64
	Offset, Size int
	Data         []byte
}

// A link carries messages of any size, and may lose some. Each registrar has an address, and so has each member.
type link struct {
	bus       journal.Bus
	prefix    string
	self      identity.UUID
	questions chan message

	mu    sync.Mutex // Guards calls.
	calls map[uint64]chan *answer
}

func newLink(bus journal.Bus, prefix string, self identity.UUID) *link {
	return &link{bus: bus, prefix: prefix, self: self, questions: make(chan message, maxQuestions), calls: make(map[uint64]chan *answer)}
}

func addressOf(member uint64) string { return strconv.FormatUint(member, 16) }

func (l *link) send(address string, m message) {
	data := store.Marshal(m)
	p := piece{Message: rand.Uint64(), Size: len(data)}
	for p.Data = range slices.Chunk(data, max(l.bus.MaxPayload()-1<<10, 1<<10)) {
		_ = l.bus.Publish(l.prefix+address, "", store.Marshal(p)) // An error is a loss like any other.
		p.Offset += len(p.Data)
	}
}

// serve receives the messages for this registrar.
func (l *link) serve() (stop func(), err error) { return l.listen(l.self.String(), func([]byte) {}) }

// listen receives the messages for an address, and passes those of Raft to step.
func (l *link) listen(address string, step func([]byte)) (stop func(), err error) {
	partial := make(map[uint64][]byte)
	return l.bus.Subscribe(l.prefix+address, "", func(_, _ string, data []byte) {
		var p piece
		if store.Unmarshal(data, &p) != nil || p.Size > maxMessage || p.Offset != len(partial[p.Message]) {
			return
		}
		data = append(partial[p.Message], p.Data...)
		delete(partial, p.Message)
		var m message
		switch {
		case len(data) < p.Size:
			if len(partial) == maxPartial {
				clear(partial)
			}
			partial[p.Message] = data
		case store.Unmarshal(data, &m) != nil:
		case m.Question != nil:
			offer(l.questions, m)
		case m.Answer != nil:
			l.mu.Lock()
			defer l.mu.Unlock()
			offer(l.calls[m.Call], m.Answer)
		default:
			step(m.Raft)
		}
	})
}

// ask sends a question, and waits for its answer.
func (l *link) ask(ctx context.Context, address string, q question) (*answer, error) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	call, answers := rand.Uint64(), make(chan *answer, 1)
	l.mu.Lock()
	l.calls[call] = answers
	l.mu.Unlock()
	l.send(address, message{From: l.self, Call: call, Question: &q})
	a, err := receive(ctx, answers)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.calls, call)
	if err == nil && a.Error != "" {
		return nil, errors.New(a.Error)
	}
	return a, err
}

// answerAll answers one question after the other, until ctx is done.
func (l *link) answerAll(ctx context.Context, handle func(context.Context, *question) (answer, error)) {
	for {
		m, err := receive(ctx, l.questions)
		if err != nil {
			return
		}
		limited, stop := context.WithTimeout(ctx, askTimeout)
		a, err := handle(limited, m.Question)
		stop()
		if err != nil {
			a = answer{Error: err.Error()}
		}
		l.send(m.From.String(), message{Call: m.Call, Answer: &a})
	}
}
