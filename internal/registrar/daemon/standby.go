package daemon

import (
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/transport"
)

// A standbyBus can leave to other registrars the questions that any one may answer. Brokers spread those over all
// registrars, so one that cannot serve would give bad answers even to the nodes of others.
type standbyBus struct {
	*transport.NATS

	mu     sync.Mutex // Guards shared and its elements.
	shared map[*sharedSubscription]bool
}

type sharedSubscription struct {
	subscribe   func() (unsubscribe func(), err error)
	unsubscribe func() // It is nil on standby.
}

func (s *sharedSubscription) pause() {
	if s.unsubscribe != nil {
		s.unsubscribe()
		s.unsubscribe = nil
	}
}

func newStandbyBus(bus *transport.NATS) *standbyBus {
	return &standbyBus{NATS: bus, shared: make(map[*sharedSubscription]bool)}
}

// Subscribe implements [transport.Bus].
func (b *standbyBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error) {
	s := &sharedSubscription{subscribe: func() (func(), error) { return b.NATS.Subscribe(subject, queue, handle) }}
	if queue == "" && !strings.HasSuffix(subject, hedge.ToAll) {
		return s.subscribe()
	}
	if s.unsubscribe, err = s.subscribe(); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shared[s] = true
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		s.pause()
		delete(b.shared, s)
	}, nil
}

// setStandby ends or renews the subscriptions to such questions.
func (b *standbyBus) setStandby(isOn bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.shared {
		if isOn {
			s.pause()
		} else if s.unsubscribe == nil {
			s.unsubscribe, _ = s.subscribe() // After an error it is nil, and the next call tries again.
		}
	}
}
