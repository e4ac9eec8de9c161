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
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of messages. Senders repeat what is dropped.
const (
	maxMessage   = 64 << 20 // Bytes.
	maxPartial   = 16       // Messages of which pieces are missing.
	maxQuestions = 32       // Questions that wait for their turn.
	askTimeout   = 10 * time.Second
)

// A message has one of Raft, Question and Answer.
type message struct {
	From     identity.UUID `cbor:"1,keyasint,omitzero"`
	Call     uint64        `cbor:"2,keyasint,omitempty"` // Is the same in a question and its answer.
	Raft     []byte        `cbor:"3,keyasint,omitempty"`
	Question *question     `cbor:"4,keyasint,omitempty"`
	Answer   *answer       `cbor:"5,keyasint,omitempty"`
	Home     string        `cbor:"6,keyasint,omitempty"` // An address at which the sender confirms pieces.

	position logPosition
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
	life      context.Context // It ends the lanes.
	sending   sync.WaitGroup
	meter     lag.Meter

	mu    sync.Mutex // Guards what follows.
	calls map[uint64]chan *answer
	lanes map[string]*lane
}

// newLink returns a link for the registrar self, which exchanges messages on the subjects below prefix until life ends.
func newLink(life context.Context, bus journal.Bus, prefix string, self identity.UUID) *link {
	return &link{
		life: life, bus: bus, prefix: prefix, self: self,
		questions: make(chan message, maxQuestions), calls: make(map[uint64]chan *answer), lanes: make(map[string]*lane),
	}
}

func addressOf(member uint64) string { return strconv.FormatUint(member, 16) }

// pieceSize returns how many bytes of data a piece may have. It leaves 1 KiB for the rest of the piece.
func (l *link) pieceSize() int { return max(l.bus.MaxPayload()-1<<10, 1<<10) }

// send sends m in pieces, without waiting: at once, or through the lane that paces what goes to address.
func (l *link) send(address string, m message) {
	data := store.Marshal(m)
	p := piece{Message: rand.Uint64(), Size: len(data)}
	// If enqueue reports true, the lane (a queue for bulk data) took over the message. Only Raft appends have a log
	// position, by which the lane recognizes repeats.
	if l.enqueue(address, parcel{p.Message, data, m.position}) {
		return
	}
	for p.Data = range slices.Chunk(data, l.pieceSize()) {
		// An error is ignored: the link may lose messages, and their senders retry.
		_ = l.bus.Publish(l.prefix+address, "", store.Marshal(p))
		p.Offset += len(p.Data)
	}
}

// serve receives the messages for this registrar.
func (l *link) serve() (stop func(), err error) { return l.listen(l.self.String(), func([]byte) {}) }

// listen subscribes to an address, and reassembles messages from their pieces. A piece out of order means that one was
// lost, so it is ignored, and at most maxPartial incomplete messages are kept. Requests go to l.questions, answers to
// the waiting caller, and Raft messages to step.
func (l *link) listen(address string, step func([]byte)) (stop func(), err error) {
	partial := make(map[uint64][]byte)
	var partialAt time.Time // When partial has last grown.
	return l.bus.Subscribe(l.prefix+address, "", func(_, reply string, data []byte) {
		if reply != "" {
			// The sender paces itself by this acknowledgment. If that is lost, it times out and retries.
			_ = l.bus.Publish(reply, "", nil)
		}
		var p piece
		if store.Unmarshal(data, &p) != nil || p.Size > maxMessage || p.Offset != len(partial[p.Message]) {
			return
		}
		data = append(partial[p.Message], p.Data...)
		delete(partial, p.Message)
		// A large message is making progress, which extends the timeouts of requests that wait behind it.
		if p.Offset > 0 {
			l.meter.Moved(time.Since(partialAt))
		}
		if len(data) < p.Size {
			// A message that lost a piece would stay forever. Dropping the others with it is safe, as senders retry.
			if len(partial) == maxPartial {
				clear(partial)
			}
			partial[p.Message], partialAt = data, time.Now()
			return
		}
		var m message
		if store.Unmarshal(data, &m) != nil {
			return
		}
		// Home is where the sender acknowledges pieces, so messages to that address can be paced from now on.
		l.addLane(m.Home)
		// The subscription must not block. Requests that find the channel full, and answers that nobody awaits, are
		// dropped.
		switch {
		case m.Question != nil:
			chans.TrySend(l.questions, m)
		case m.Answer != nil:
			l.mu.Lock()
			defer l.mu.Unlock()
			chans.TrySend(l.calls[m.Call], m.Answer)
		default:
			step(m.Raft)
		}
	})
}

// ask sends a question, and waits for its answer.
func (l *link) ask(ctx context.Context, address string, q question) (*answer, error) {
	ctx, stop := l.withTimeout(ctx, askTimeout)
	defer stop()
	call, answers := rand.Uint64(), make(chan *answer, 1)
	l.mu.Lock()
	l.calls[call] = answers
	l.mu.Unlock()
	// The answer goes to From, and is matched by Call. Home tells the peer where this link acknowledges large messages.
	l.send(address, message{From: l.self, Call: call, Question: &q, Home: l.self.String()})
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
		limited, stop := l.withTimeout(ctx, askTimeout)
		a, err := handle(limited, m.Question)
		stop()
		if err != nil {
			a = answer{Error: err.Error()}
		}
		// Call matches the answer to its question. Home tells the peer where this link acknowledges large messages.
		l.send(m.From.String(), message{Call: m.Call, Answer: &a, Home: l.self.String()})
	}
}
