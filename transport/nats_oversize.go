package transport

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A request or an answer that exceeds max_payload travels in pieces, too, whether or not package lag watches it.
//
//  1. Other requests end their reply subject with [oversize.Mark]. Only an answer that exceeds max_payload is then kept.
//  2. If such an answer cannot be kept, the requester gets its size with the reply subject notKept.
const (
	notKept = InboxPrefix + "unkept"

	// warnPause is the least time between two warnings of messages that are too large.
	warnPause = time.Minute
)

// refusalOf returns the error if m says that the answer was too large to be sent, and otherwise nil.
func refusalOf(m *nats.Msg) error {
	if m.Reply != notKept {
		return nil
	}
	var size int
	_, _ = fmt.Sscan(string(m.Data), &size) // Zero is safe.
	return whyNotKept(size)
}

// whyNotKept returns the error for an answer of that size which could not be kept.
func whyNotKept(size int) error {
	if size > oversize.MaxAnswer {
		return fmt.Errorf("%w: it has %d bytes, and the limit is %d; ask for less at once", oversize.ErrAnswer, size, oversize.MaxAnswer)
	}
	return fmt.Errorf("%w: other large answers leave no room for one of %d bytes; try again", fault.ErrBusy, size)
}

// warnOfSize logs that a message was too large. Most publishers drop the error, because they repeat a lost message.
func (n *NATS) warnOfSize(subject string, size int) {
	n.mu.Lock()
	isDue := time.Since(n.warnedAt) > warnPause
	if isDue {
		n.warnedAt = time.Now()
	}
	n.mu.Unlock()
	if isDue {
		// Log: A message was not sent, because it exceeds the `max_payload` of the NATS server and cannot travel in
		// pieces. Raise that limit.
		n.log.Warn("message too large", slog.String("subject", subject), slog.Int("bytes", size), slog.Int("limit", n.MaxPayload()))
	}
}
