package discovery

import "context"

// A Bus is the part of a message bus that discovery needs. The buses of package transport implement
// it. All methods may be called at the same time.
type Bus interface {
	// Publish sends data. If reply is not empty and subject has no subscriber, an empty message arrives on reply.
	Publish(subject, reply string, data []byte) error
	// Request publishes data and returns the first answer. It returns [fault.ErrUnreachable] at once if subject
	// has no subscriber.
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	// Subscribe calls handle for each message, one at a time, in the order of each publisher. If
	// several subscribers have the same non-empty queue, each message goes to one of them.
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error)
	// Flush returns when everything published and subscribed before has reached the broker.
	Flush(ctx context.Context) error
	// Err returns nil while the bus works, and otherwise why it does not.
	Err() error
}

// payloadLimit returns size, or half of the bus's maximum payload if that is less. The other half is room for the
// rest of the message. A bus without a MaxPayload method has no maximum.
func payloadLimit(size int, bus Bus) int {
	if b, ok := bus.(interface{ MaxPayload() int }); ok {
		size = min(size, b.MaxPayload()/2)
	}
	return size
}

// largestOp returns the size of the largest operation that the bus carries in a message of its own.
func largestOp(bus Bus) int {
	const headSize = 1 << 10 // For the rest of the message.
	return max(2*payloadLimit(maxMessage/2, bus)-headSize, headSize)
}

// A Store persists the few bytes that a process needs after a restart. Actors are not stored, because nodes
// report them again.
type Store interface {
	// Load returns what was saved last, or nil if nothing was. If the data is damaged, it returns
	// an error.
	Load() ([]byte, error)
	// Save returns when data would survive a crash.
	Save(data []byte) error
}
