package transport

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A request or an answer that exceeds max_payload travels in pieces, too, whether or not package lag watches it.
//
//  1. Other requests end their reply subject with [oversize.Mark]. Only an answer that exceeds max_payload is then kept.
//  2. If such an answer cannot be kept, the requester gets its size with the reply subject notKept. Release 0.6 takes
//     that for an answer that has broken off.
//  3. Release 0.6 drops the pieces of such a request. So the requester first sends a piece of a tiny one, whose reply
//     subject has objectionMark. Only that release confirms it, and the request then fails before its last piece.
//     A newer subscriber may confirm all pieces sooner. So a late objection makes the next requests fail.
const (
	notKept       = InboxPrefix + "unkept"
	objectionMark = "~old"

	// warnPause is the least time between two warnings of messages that are too large.
	warnPause = time.Minute
)

// sendOversized sends all of a request that exceeds max_payload but the last piece; see [NATS.sendPieces]. Without an
// error, it listens for objections until stop is called.
func (n *NATS) sendOversized(ctx context.Context, p *requestPath, subject, mark string, data []byte) (last []byte, stop func(), err error) {
	if len(data) > oversize.MaxRequest {
		return nil, nil, fmt.Errorf("%w: send less at once", &fault.TooLarge{Size: len(data), Limit: max(oversize.MaxRequest, n.MaxPayload())})
	}
	objection := fmt.Errorf("%w: a process of release 0.6 takes no more; update it, or raise max_payload of the NATS server",
		&fault.TooLarge{Size: len(data), Limit: n.MaxPayload()})
	if at := p.objectedAt.Load(); at != nil && time.Since(*at) < oldLasts {
		return nil, nil, objection
	}
	r, err := n.requestTable()
	if err != nil {
		return nil, nil, err
	}
	ctx, object := context.WithCancelCause(ctx)
	defer object(nil)
	reply := r.addListener(objectionMark+mark, func() {
		p.objectedAt.Store(new(time.Now()))
		object(objection)
	})
	if err = n.putRequest(ctx, subject, reply, span{rand.Uint64(), 0, 1, 2}.encode([]byte{0})); err == nil {
		last, err = n.sendPieces(ctx, p, subject, mark, data)
	}
	if err = cmp.Or(err, context.Cause(ctx)); err != nil {
		r.drop(reply)
		return nil, nil, err
	}
	return last, func() { r.drop(reply) }, nil
}

// refusalOf returns the error if m says that the answer was too large to be sent, and otherwise nil.
func refusalOf(m *nats.Msg) error {
	if len(m.Data) == 0 && m.Header.Get(micro.ErrorCodeHeader) == "413" { // From a service of release 0.6.
		return fmt.Errorf("%w: %s; raise max_payload of the NATS server", oversize.ErrAnswer, m.Header.Get(micro.ErrorHeader))
	}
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
		// pieces. Raise that limit, and update the processes of release 0.6.
		n.log.Warn("message too large", slog.String("subject", subject), slog.Int("bytes", size), slog.Int("limit", n.MaxPayload()))
	}
}
