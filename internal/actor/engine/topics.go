package engine

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Topics is what a node needs of package topic. It is an interface so that programs without topics do not link them.
type Topics interface {
	// Serve is the endpoint [observe.TopicEndpoint].
	Serve(ctx context.Context, s *driver.Child, arg []byte) error
	// EntryName returns the name of a topic's entry in the registry, or "" if id is none. It does not call the registry.
	EntryName(id identity.UUID) string
	// Work returns the work of the subscriptions of each topic, and brings their metrics up to date.
	Work() []work.Actor
	// Flush waits briefly until the readers' nodes have what was published.
	Flush()
	// Close sends the last values and ends all subscriptions. The node's actors have ended.
	Close()
}

// A TopicSlot holds the topics of a node from their first use on.
type TopicSlot struct{ topics atomic.Pointer[Topics] }

// Get returns the topics, or nil.
func (t *TopicSlot) Get() Topics {
	if topics := t.topics.Load(); topics != nil {
		return *topics
	}
	return nil
}

// Set stores topics if the slot is empty, and reports whether it was.
func (t *TopicSlot) Set(topics Topics) bool { return t.topics.CompareAndSwap(nil, &topics) }

func (t *TopicSlot) serve(ctx context.Context, s *driver.Child, arg []byte) ([]byte, error) {
	if topics := t.Get(); topics != nil {
		return nil, topics.Serve(ctx, s, arg)
	}
	return nil, fmt.Errorf("%w: the node uses no topic", fault.ErrNotFound)
}

func (t *TopicSlot) entryName(id identity.UUID) string {
	if topics := t.Get(); topics != nil {
		return topics.EntryName(id)
	}
	return ""
}

// A topicEntryError refuses the cancel of a topic's entry.
type topicEntryError struct{}

func (topicEntryError) Error() string {
	return "it only shows that its node uses a topic, and cannot be canceled; it goes when the topic is no longer used"
}

// Unwrap returns [fault.ErrMisuse].
func (topicEntryError) Unwrap() error { return fault.ErrMisuse }

func (t *TopicSlot) work() []work.Actor {
	if topics := t.Get(); topics != nil {
		return topics.Work()
	}
	return nil
}

func (t *TopicSlot) flush() {
	if topics := t.Get(); topics != nil {
		topics.Flush()
	}
}

func (t *TopicSlot) close() {
	if topics := t.Get(); topics != nil {
		topics.Close()
	}
}

// contextsOn counts the sides on l that carry topics. They outlast subscriptions, and must not look like leaks of the
// program. l.mu is held.
func (t *TopicSlot) contextsOn(l *Link) (sides int) {
	if t.Get() == nil {
		return 0
	}
	for s := range l.all.All() {
		if s.Endpoint() == observe.TopicEndpoint {
			sides++
		}
	}
	return sides
}

// MarkPublisher makes t flush the node's topics before it gives back its name, and returns that name.
func (t *Term) MarkPublisher() (name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasPublished = true
	return t.id.Name
}
