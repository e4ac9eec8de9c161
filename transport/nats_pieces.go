package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A large message holds up its connection, and a broker drops a client that takes 6 seconds for one. So a request whose
// ctx is watched by package lag travels in pieces, and so does its answer. Handlers get and send whole messages.
// nats_oversize.go adds the rules for messages that exceed max_payload.
//
//  1. The reply subject of such a request ends with wholeMark and the size of the largest answer that may come whole.
//  2. A larger answer is replaced by an announcement, whose reply subject is an inbox from which to fetch the pieces.
//  3. A large request is sent in pieces, whose reply subjects also have pieceMark. Every subscriber joins them, and
//     confirms all but the last. So the subject must have no queue group.
const (
	wholeMark = oversize.WholeMark
	pieceMark = "~piece"

	// maxPaths is how many subjects a bus remembers. Beyond that, it starts anew.
	maxPaths = 4096
	// maxKept limits the bytes of the answers that wait to be fetched. Further ones are sent whole, or refused.
	// It also limits the incomplete requests of a subscription. Further ones are dropped, and their senders repeat them.
	maxKept = oversize.MaxAnswer
	// keepPieces is how long either of them waits for its next piece.
	keepPieces = 2 * lag.MaxSlack
)

// errBrokenOff does not match fault.ErrUnreachable, because the request has had a subscriber.
var errBrokenOff = errors.New("a large message has broken off")

// A span names the bytes from and up to an offset in a message.
type span struct {
	message        uint64
	from, to, size int
}

const (
	spanSize = 21
	spanTag  = 0xff // No CBOR or JSON begins with it.
)

func (s span) encode(data []byte) []byte {
	b := append(make([]byte, 0, spanSize+len(data)), spanTag)
	b = binary.BigEndian.AppendUint64(b, s.message)
	for _, v := range [...]int{s.from, s.to, s.size} {
		b = binary.BigEndian.AppendUint32(b, uint32(v))
	}
	return append(b, data...)
}

// parseSpan is the reverse of encode, for a message of limit bytes at most.
func parseSpan(b []byte, limit int) (s span, data []byte, ok bool) {
	if len(b) < spanSize || b[0] != spanTag {
		return s, nil, false
	}
	at := func(i int) int { return int(binary.BigEndian.Uint32(b[i:])) }
	s = span{binary.BigEndian.Uint64(b[1:]), at(9), at(13), at(17)}
	isWithinMessage := 0 <= s.from && s.from <= s.to && s.to <= s.size
	return s, b[spanSize:], isWithinMessage && s.size <= limit
}

// A requestPath is what a bus knows about the link to those who answer on one subject.
type requestPath struct{ out, in lag.Window }

func (n *NATS) pathTo(subject string) *requestPath {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.paths[subject] == nil {
		if n.paths == nil || len(n.paths) == maxPaths {
			n.paths = make(map[string]*requestPath)
		}
		n.paths[subject] = new(requestPath)
	}
	return n.paths[subject]
}

// requestInPieces sends a request that exceeds max_payload or whose ctx package lag watches, and returns the answer. It
// follows the rules above, and prolongs the timeouts of ctx while the link is slow.
func (n *NATS) requestInPieces(ctx context.Context, subject string, data []byte) (_ []byte, err error) {
	p := n.pathTo(subject)
	lag.Allow(ctx, func() time.Duration { return max(n.socket.Load().slack(), p.out.Slack(), p.in.Slack()) })
	mark := wholeMark + strconv.Itoa(p.in.Whole())
	if limit := max(oversize.MaxRequest, n.MaxPayload()); len(data) > limit {
		return nil, fmt.Errorf("%w: send less at once", &fault.TooLarge{Size: len(data), Limit: limit})
	}
	if len(data) > min(p.out.Whole(), n.MaxPayload()) {
		mark = pieceMark + mark
		if data, err = n.sendPieces(ctx, p, subject, mark, data); err != nil {
			return nil, err
		}
	}
	a, err := n.roundTrip(ctx, subject, mark, data)
	if err != nil {
		return nil, err
	}
	return n.answerIn(ctx, subject, a)
}

// answerIn returns the answer on subject that m has, or that m announces.
func (n *NATS) answerIn(ctx context.Context, subject string, m *nats.Msg) ([]byte, error) {
	// The responder chooses that subject, and must not make this bus publish outside of inboxes.
	if strings.HasSuffix(m.Reply, keptMark) && strings.HasPrefix(m.Reply, InboxPrefix) {
		return n.fetchPieces(ctx, n.pathTo(subject), m)
	}
	return m.Data, nil
}

// sendPieces sends all of data but the last piece, which it returns for the caller to send. That has only one byte, so
// that the time of the handler does not count as that of the link.
func (n *NATS) sendPieces(ctx context.Context, p *requestPath, subject, mark string, data []byte) (last []byte, err error) {
	id, size := rand.Uint64(), len(data)
	err = p.out.Carry(ctx, size-1, max(n.MaxPayload()-spanSize, 1), func(from, to int) error {
		_, err := n.roundTrip(ctx, subject, mark, span{id, from, to, size}.encode(data[from:to]))
		return err
	})
	return span{id, size - 1, size, size}.encode(data[size-1:]), err
}

// fetchPieces returns the answer that announcement stands for. Its span ends at the size of the largest piece, because the
// sender may be at a server with a lower max_payload.
func (n *NATS) fetchPieces(ctx context.Context, p *requestPath, announcement *nats.Msg) (data []byte, err error) {
	whole, _, ok := parseSpan(announcement.Data, maxKept)
	if !ok || whole.to == 0 {
		return nil, errBrokenOff
	}
	lag.Moved(ctx, 0)
	err = p.in.Carry(ctx, whole.size, min(n.MaxPayload(), whole.to), func(from, to int) error {
		piece, err := n.roundTrip(ctx, announcement.Reply, "", span{0, from, to, whole.size}.encode(nil))
		switch {
		case errors.Is(err, nats.ErrNoResponders), err == nil && len(piece.Data) != to-from:
			return fmt.Errorf("%w after %d of %d bytes", errBrokenOff, from, whole.size)
		case err != nil:
			return err
		}
		data = append(data, piece.Data...)
		return nil
	})
	return data, err
}

// markAnswer applies rule 2 to a message without a reply subject. It returns what to publish in its place, and an error if
// that is a refusal.
func (n *NATS) markAnswer(subject string, data []byte) (reply string, _ []byte, _ error) {
	if !strings.HasPrefix(subject, InboxPrefix) {
		return "", data, nil
	}
	limit := n.MaxPayload()
	whole := limit
	if _, size, isMarked := strings.Cut(subject, wholeMark); isMarked {
		asked, _ := strconv.Atoi(size) // Zero is safe.
		if n.queue == nil {            // Pieces would wait in the queue.
			whole = min(max(asked, lag.Small), limit)
		}
	}
	if len(data) <= whole || !oversize.IsTaken(subject) {
		return "", data, nil
	}
	if inbox, ok := n.keepAnswer(data); ok {
		return inbox, span{to: min(limit, len(data)), size: len(data)}.encode(nil), nil
	}
	if len(data) > limit {
		return notKept, []byte(strconv.Itoa(len(data))), whyNotKept(len(data))
	}
	return "", data, nil
}

// joinPieces returns a handler that applies rule 3, and passes whole messages to handle.
func (n *NATS) joinPieces(handle func(subject, reply string, data []byte)) func(subject, reply string, data []byte) {
	var j joiner
	return func(subject, reply string, data []byte) {
		if !strings.Contains(reply, pieceMark+wholeMark) {
			handle(subject, reply, data)
			return
		}
		switch whole, ok := j.add(time.Now(), subject, data, max(oversize.MaxRequest, n.MaxPayload())); {
		case whole != nil:
			handle(subject, reply, whole)
		case ok:
			_ = n.Publish(reply, "", nil) // The requester has a timeout.
		}
	}
}

// A joiner has the incomplete requests of one subscription.
type joiner struct {
	mu    sync.Mutex // Guards what follows. Two handlers may overlap when a connection is replaced.
	all   map[partialKey]partial
	bytes int
}

// A partialKey has the subject, because that may name the sender.
type partialKey struct {
	subject string
	message uint64
}

type partial struct {
	data    []byte
	addedAt time.Time
}

// add takes a piece, and returns the message if that is complete. ok is false if the piece is dropped.
func (j *joiner) add(now time.Time, subject string, piece []byte, limit int) (whole []byte, ok bool) {
	s, data, ok := parseSpan(piece, limit)
	if !ok || len(data) != s.to-s.from {
		return nil, false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if s.from == 0 {
		j.expire(now)
	}
	key := partialKey{subject, s.message}
	before := j.remove(key)
	switch {
	case len(before) != s.from:
		return nil, false
	case s.to == s.size:
		return append(before, data...), true
	case j.bytes+s.to > maxKept, len(j.all) >= maxKept/lag.Small:
		return nil, false
	case j.all == nil:
		j.all = make(map[partialKey]partial)
	}
	j.all[key] = partial{append(before, data...), now}
	j.bytes += s.to
	return nil, true
}

func (j *joiner) remove(key partialKey) []byte {
	data := j.all[key].data
	delete(j.all, key)
	j.bytes -= len(data)
	return data
}

func (j *joiner) expire(now time.Time) {
	for key, p := range j.all {
		if now.Sub(p.addedAt) > keepPieces {
			j.remove(key)
		}
	}
}
