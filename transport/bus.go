package transport

import (
	"context"
	"errors"
	"time"
)

// ErrDisconnected means that the broker cannot be reached at the moment. The bus keeps trying to
// connect. Messages published meanwhile are refused, not stored.
var ErrDisconnected = errors.New("no connection to the broker")

// A Bus carries messages on subjects, at most once, in order from one
// publisher to one subscription. All methods may be called at the same time.
// After Close they return [fault.ErrClosed].
type Bus interface {
	// Publish sends data and does not keep it. If reply is not empty and subject has no subscriber, an empty
	// message arrives on reply, provided that this bus subscribes to that. If the connection stalls, Publish
	// may block for a few seconds, until the bus notices. If data is larger than MaxPayload, the error is a
	// [*fault.TooLarge], unless data answers a Request.
	Publish(subject, reply string, data []byte) error

	// Request publishes data and returns the first answer. It returns [fault.ErrUnreachable] at once if
	// subject has no subscriber. On the buses of this package, data and the answer may exceed MaxPayload. Beyond
	// 8 MiB and 64 MiB, the request fails at once.
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)

	// Subscribe calls handle for each message, one at a time, on a goroutine of its own. The data belongs to
	// handle. In subject, a token `*` matches any one token and a last token `>` matches one or more. If
	// several subscribers have the same non-empty queue, each message goes to one of them. Up to 500,000
	// messages and 64 MiB wait for a slow handle, as is usual with NATS. Beyond that, new messages are
	// dropped.
	//
	// Unsubscribe may be called twice, and by handle. After it returns, one call of handle may still be
	// running.
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error)

	// MaxPayload returns the size in bytes of the largest message. It never blocks.
	MaxPayload() int

	// Flush returns when everything published and subscribed before has reached the broker. If ctx
	// has no deadline, it waits for 5 seconds at most.
	Flush(ctx context.Context) error

	// Err returns nil while the bus works, and otherwise why it does not. It never blocks.
	Err() error

	// Close gives published messages up to a second to reach the broker. Then it ends all
	// subscriptions and requests. No handler runs after it returns, so a handler must not call it.
	// It may be called twice.
	Close() error
}

// flushTimeout is how long a Flush waits if its ctx has no deadline.
const flushTimeout = 5 * time.Second

// withDefaultTimeout gives ctx a deadline if it has none.
func withDefaultTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}
