package transport

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// As in NATS, these limit the messages and bytes that wait for one subscription, and the size of a message.
const (
	maxMessages = 500_000
	maxBytes    = 64 << 20
	maxPayload  = 1 << 20
)

// Memory connects buses within one process: a message published on one attached bus reaches all
// others that subscribe to its subject. By itself it loses nothing and uses no clock.
// [Memory.SetFault] and the methods beside it make it fail as networks and processes do. It works
// in a synctest bubble.
type Memory struct {
	turn    atomic.Uint64 // picks the members of queue groups in turn
	inboxes atomic.Uint64 // numbers requests

	mu sync.RWMutex // guards all below; publishers hold it for reading

	// exact holds subscriptions by subject. A pattern whose only wildcard is a final * is stored under the
	// prefix before the *; see exactKey.
	exact map[string][]*subscription

	// wild holds all other patterns, which are matched one by one.
	wild []*subscription

	faults faults
}

// NewMemory returns a Memory with no bus attached.
func NewMemory() *Memory {
	return &Memory{exact: make(map[string][]*subscription)}
}

// Attach returns a new bus. When it is closed, the others see what they would see if its process had ended:
// its subscriptions are gone.
func (m *Memory) Attach() *MemoryBus {
	b := &MemoryBus{memory: m, closing: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addBus(b)
	return b
}

// A MemoryBus is a [Bus] on a [Memory].
type MemoryBus struct {
	memory  *Memory
	dropped atomic.Uint64
	closing chan struct{} // closed by Close and Kill, under memory.mu
	readers sync.WaitGroup
	stalled atomic.Pointer[stall] // nil unless the bus is stalled

	number  uint64 // the order in which the bus was attached, from 1
	isDown  bool   // set by Disconnect; guarded by memory.mu
	restore callbacks
}

// A message is on its way to one subscription.
type message struct {
	subject, reply string
	data           []byte
	noResponders   bool  // a notice to a publisher that its subject has no subscriber
	refusal        error // stands for an answer that is too large
}

// size is how much of the bound on bytes the message uses.
func (m message) size() int { return len(m.subject) + len(m.reply) + len(m.data) }

// A subscription queues messages for one handler, or passes one answer on to one request.
type subscription struct {
	bus            *MemoryBus
	subject, queue string
	handle         func(subject, reply string, data []byte)
	answer         chan message // only for a request; has a buffer of one

	mu      sync.Mutex // guards all below
	more    *sync.Cond // signaled when waiting or ended changes
	waiting []message  // at most maxMessages; more are dropped
	bytes   int        // the total size of waiting; at most maxBytes
	ended   bool
}

// Publish implements [Bus]. It never blocks.
func (b *MemoryBus) Publish(subject, reply string, data []byte) error {
	m := message{subject: subject, reply: reply, data: data}
	if len(data) > maxPayload && !oversize.IsTaken(subject) {
		return fmt.Errorf("publish %s: %w", subject, &fault.TooLarge{Size: len(data), Limit: maxPayload})
	}
	if len(data) > oversize.MaxAnswer {
		m.data, m.refusal = nil, whyNotKept(len(data))
	}
	return cmp.Or(b.publish(m), m.refusal)
}

// publish sends a message of any size.
func (b *MemoryBus) publish(m message) error {
	b.memory.mu.RLock()
	defer b.memory.mu.RUnlock()
	if err := b.err(); err != nil {
		return fmt.Errorf("publish %s: %w", m.subject, err)
	}
	if b.memory.deliver(b, m) == 0 && m.reply != "" { // As NATS does, report that there is no subscriber.
		b.memory.deliver(b, message{subject: m.reply, noResponders: true})
	}
	return nil
}

// deliver passes msg from a bus to all subscribers of its subject, and returns how many there are. A
// no-responders notice goes only to the publishing bus. m.mu is held.
func (m *Memory) deliver(from *MemoryBus, msg message) int {
	var delivered int
	// queues lists the members of each queue group. Slices keep the order fixed, so that faults can be
	// replayed.
	var queues [][]*subscription
	tryDeliver := func(s *subscription) {
		if msg.noResponders && s.bus != from || s.bus.isDown { // s gets nothing, and does not count as a subscriber.
			return
		}
		if s.queue == "" {
			m.deliverTo(from, s, msg)
			delivered++
			return
		}
		i := slices.IndexFunc(queues, func(q []*subscription) bool { return q[0].queue == s.queue })
		if i < 0 {
			i, queues = len(queues), append(queues, nil)
		}
		queues[i] = append(queues[i], s)
	}
	for _, s := range m.exact[msg.subject] {
		tryDeliver(s)
	}
	// Patterns whose only wildcard is a final * are stored under the prefix before it.
	for _, s := range m.exact[msg.subject[:strings.LastIndexByte(msg.subject, '.')+1]] {
		tryDeliver(s)
	}
	for _, s := range m.wild {
		if matches(s.subject, msg.subject) {
			tryDeliver(s)
		}
	}
	for _, members := range queues {
		m.deliverTo(from, members[m.turn.Add(1)%uint64(len(members))], msg)
		delivered++
	}
	return delivered
}

// deliverTo passes msg to one subscription, through the faults between the two buses if there are any. m.mu
// must be held.
func (m *Memory) deliverTo(from *MemoryBus, s *subscription, msg message) {
	// A no-responders notice comes from the broker, so the faults between buses do not apply to it.
	if m.faults.faulty > 0 && !msg.noResponders {
		if w := m.faults.paths[direction{from, s.bus}]; w != nil {
			w.send(s, msg)
			return
		}
	}
	s.push(msg)
}

// push queues a copy of m, unless the queue is full or has ended. The subscription of a request has no queue, and takes
// only one message. push never blocks.
func (s *subscription) push(m message) {
	if s.answer != nil {
		m.data = slices.Clone(m.data)
		select {
		case s.answer <- m:
		default: // The first answer counts.
		}
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	if len(s.waiting) >= maxMessages || s.bytes+m.size() > maxBytes {
		s.bus.dropped.Add(1)
		return
	}
	m.data = slices.Clone(m.data)
	s.waiting = append(s.waiting, m)
	s.bytes += m.size()
	s.more.Signal()
}

// pop waits for the next message; it reports false if there will be none.
func (s *subscription) pop() (message, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.waiting) == 0 && !s.ended {
		s.more.Wait()
	}
	if s.ended {
		return message{}, false
	}
	m := s.waiting[0]
	s.waiting[0] = message{} // Let the garbage collector free the data.
	s.waiting = s.waiting[1:]
	s.bytes -= m.size()
	return m, true
}

// end makes pop return false. It may be called twice.
func (s *subscription) end() {
	if s.answer != nil {
		return // The subscription of a request has no reader goroutine.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.waiting = nil
	s.more.Signal()
}

// Subscribe implements [Bus].
func (b *MemoryBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (func(), error) {
	if err := checkPattern(subject); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	s := &subscription{bus: b, subject: subject, queue: queue, handle: handle}
	s.more = sync.NewCond(&s.mu)
	if err := b.add(s); err != nil {
		return nil, fmt.Errorf("subscribe %s: %w", subject, err)
	}
	return func() { b.memory.remove(s) }, nil
}

// add makes s receive messages. It starts the reader of s, which ends when s is
// removed or b closed.
func (b *MemoryBus) add(s *subscription) error {
	mem := b.memory
	mem.mu.Lock()
	defer mem.mu.Unlock()
	if b.isClosed() {
		return fault.ErrClosed
	}
	if key := exactKey(s.subject); key == "" {
		mem.wild = append(mem.wild, s)
	} else {
		mem.exact[key] = append(mem.exact[key], s)
	}
	if s.answer == nil { // A request reads its answer itself.
		b.readers.Go(func() {
			for m, ok := s.pop(); ok && b.waitUnstalled(nil); m, ok = s.pop() {
				s.handle(m.subject, m.reply, m.data)
			}
		})
	}
	return nil
}

// remove undoes add. It may be called twice.
func (m *Memory) remove(s *subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	same := func(other *subscription) bool { return other == s }
	if key := exactKey(s.subject); key == "" {
		m.wild = without(m.wild, same)
	} else {
		m.removeExact(key, same)
	}
}

// exactKey returns the key of pattern in Memory.exact, or "" if the pattern belongs in Memory.wild. A subject without
// wildcards is its own key, and a.b.* has the key "a.b.". No subject ends with a dot, so the two kinds cannot collide.
func exactKey(pattern string) string {
	if key := strings.TrimSuffix(pattern, "*"); !mayHaveWildcard(key) && (key == pattern || strings.HasSuffix(key, ".")) {
		return key
	}
	return ""
}

// removeExact ends and removes the subscriptions under a key of m.exact for which gone is true. m.mu must be
// held.
func (m *Memory) removeExact(subject string, gone func(*subscription) bool) {
	if left := without(m.exact[subject], gone); len(left) > 0 {
		m.exact[subject] = left
	} else {
		delete(m.exact, subject)
	}
}

// without ends the subscriptions for which gone is true, and returns the others.
func without(all []*subscription, gone func(*subscription) bool) []*subscription {
	return slices.DeleteFunc(all, func(s *subscription) bool {
		if !gone(s) {
			return false
		}
		s.end()
		return true
	})
}

// Request implements [Bus].
func (b *MemoryBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if len(data) > oversize.MaxRequest {
		return nil, fmt.Errorf("request %s: %w", subject, &fault.TooLarge{Size: len(data), Limit: oversize.MaxRequest})
	}
	inbox := InboxPrefix + strconv.FormatUint(b.memory.inboxes.Add(1), 10) + oversize.Mark
	s := &subscription{bus: b, subject: inbox, answer: make(chan message, 1)}
	if err := b.add(s); err != nil {
		return nil, fmt.Errorf("request %s: %w", subject, err)
	}
	defer b.memory.remove(s)
	if err := b.publish(message{subject: subject, reply: inbox, data: data}); err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	select {
	case m := <-s.answer:
		switch {
		case !b.waitUnstalled(ctx.Done()): // A stalled bus has the answer, but may not see it yet.
			return nil, fmt.Errorf("request %s: %w", subject, cmp.Or(context.Cause(ctx), fault.ErrClosed))
		case m.noResponders:
			return nil, fmt.Errorf("request %s: %w", subject, fault.ErrUnreachable)
		case m.refusal != nil:
			return nil, fmt.Errorf("request %s: %w", subject, m.refusal)
		}
		return m.data, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("request %s: %w", subject, context.Cause(ctx))
	case <-b.closing:
		return nil, fmt.Errorf("request %s: %w", subject, fault.ErrClosed)
	}
}

// MaxPayload implements [Bus].
func (*MemoryBus) MaxPayload() int { return maxPayload }

// Dropped counts the messages that subscribers of this bus were too slow for.
func (b *MemoryBus) Dropped() uint64 { return b.dropped.Load() }

// Flush implements [Bus]. There is nothing to wait for.
func (b *MemoryBus) Flush(context.Context) error { return b.Err() }

// Err implements [Bus].
func (b *MemoryBus) Err() error {
	b.memory.mu.RLock()
	defer b.memory.mu.RUnlock()
	return b.err()
}

// err returns an error if the bus is closed or disconnected. memory.mu must be held.
func (b *MemoryBus) err() error {
	switch {
	case b.isClosed():
		return fault.ErrClosed
	case b.isDown:
		return ErrDisconnected
	}
	return nil
}

func (b *MemoryBus) isClosed() bool {
	select {
	case <-b.closing:
		return true
	default:
		return false
	}
}

// Close implements [Bus].
func (b *MemoryBus) Close() error {
	b.detach()
	b.readers.Wait()
	return nil
}

// detach closes b and ends its subscriptions, without waiting for handlers. It may be called twice.
func (b *MemoryBus) detach() {
	mem := b.memory
	mem.mu.Lock()
	defer mem.mu.Unlock()
	if b.isClosed() {
		return
	}
	close(b.closing)
	mine := func(s *subscription) bool { return s.bus == b }
	mem.wild = without(mem.wild, mine)
	for subject := range mem.exact {
		mem.removeExact(subject, mine)
	}
	mem.dropBus(b)
}
