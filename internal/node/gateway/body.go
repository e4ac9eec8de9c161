package gateway

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/web"
)

// These constants say how many bytes of memory one byte of a body costs: it is held in the request, in the message to
// the actor, and in an answer of the same size. An actor on the same node briefly makes further copies, so bodies get
// only a quarter of a node's memory. TestMemory in e2e checks the numbers against a real limit.
const (
	costBytes = 2
	costJSON  = 4 // also for CBOR, unless it is much longer as JSON
	costRun   = 6 // The manager of a run holds the argument, too.
	costMCP   = 8

	// costValue is how many bytes each JSON value in an MCP message costs besides its text. The schema check builds a
	// tree of all values.
	costValue = 200
)

// A body is the body of a request. It holds a share of the gateway's memory quota until free is called.
type body struct {
	g     *Gateway
	owner string
	// unmetered is the size up to which read reserves no memory. For such a body, the caller decides whether to call
	// reserve.
	unmetered int64

	data []byte
	held int64 // bytes reserved in the memory quota
}

// newBody returns an empty body, whose memory will count against the owner of r.
func (g *Gateway) newBody(r *http.Request) *body {
	return &body{g: g, owner: ownerOf(web.Caller(r.Context()))}
}

// wholePace is the slowest that a client may send a body that is kept in memory. The more it has sent, the more it must
// send, so that it cannot hold much memory with a trickle.
var wholePace = web.Pace{Pause: web.ClientTimeout, Step: func(total int64) int64 { return max(4<<10, total/512) }}

// reserve raises the reservation of b to cost bytes. It returns a problem with status 429 if that much memory is not
// free now, and with status 413 if it never can be.
//
// No body holds more than seven eighths of the memory, even if it needs more. Otherwise a large body
// could not run while any other does.
func (b *body) reserve(cost int64) error {
	memory := &b.g.memory
	if cost > b.g.cfg.maxCost() {
		return tooCostlyError(cost, b.g.cfg.maxCost(), "request", "limits.http_memory")
	}
	if memory.perOwner > 0 && cost > memory.perOwner {
		return tooCostlyError(cost, memory.perOwner, "owner", "limits.owner_memory")
	}
	most := memory.max / 8 * 7
	more := min(cost, most) - b.held
	if more <= 0 {
		return nil
	}
	switch memory.take(b.owner, more) {
	case overOwner:
		return web.Problemf(http.StatusTooManyRequests, codeBusy, "no memory is left for this body: the bodies of %s together may take %s", b.owner, size(memory.perOwner)).
			WithHint("try again when one of these requests has ended; the operator sets the limit with limits.owner_memory").WithRetry(1)
	case overTotal:
		return web.Problemf(http.StatusTooManyRequests, codeBusy, "no memory is left for this body: all bodies together may take %s", size(memory.max)).
			WithHint("try again in a moment, or use another node; node run --http-memory sets the limit").WithRetry(1)
	case noExcess:
	}
	if b.held += more; b.held == most {
		debug.FreeOSMemory() // The copies of the last such body may not have been collected yet, and both do not fit.
	}
	return nil
}

// reserveAnswer reserves memory for a JSON answer of that size, until the request of ctx has ended. It may fail with
// status 429, so it is only for answers that a client can request again. It never fails with 413.
func (g *Gateway) reserveAnswer(ctx context.Context, size int) error {
	if size <= smallBytes {
		return nil
	}
	b := &body{g: g, owner: ownerOf(web.Caller(ctx))}
	err := b.reserve(min(costJSON*int64(size), g.cfg.maxCost(), cmp.Or(g.memory.perOwner, math.MaxInt64)))
	context.AfterFunc(ctx, b.free)
	return err
}

// tooCostlyError returns the problem for a body that can never fit. of says what limit applies to, "request" or
// "owner", and setting names the setting that raises it.
func tooCostlyError(cost, limit int64, of, setting string) error {
	return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "this body would take %s of memory with its copies, and one %s may take %s", size(cost), of, size(limit)).
		WithHint("send less at once, or ask the operator to raise " + setting)
}

// size formats a number of bytes for a message, rounded up.
func size(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d MiB", (n-1)>>20+1)
}

// free drops the data and releases its memory.
func (b *body) free() {
	b.g.memory.release(b.owner, b.held)
	b.held, b.data = 0, nil
}

// read reads the body of r, up to limit bytes, and reserves cost bytes of memory for each. If Content-Length exceeds
// the limit, it reads nothing. The caller frees b, also after an error.
func (b *body) read(w http.ResponseWriter, r *http.Request, limit, cost int64) (err error) {
	client := web.NewBody(w, r, wholePace)
	switch {
	case r.ContentLength > limit:
		return tooLargeError(limit)
	case r.ContentLength >= 0:
		b.data, err = b.readKnown(client, r.ContentLength, cost)
	default:
		b.data, err = b.readUnknown(client, limit, cost)
	}
	if err != nil {
		client.Stop(web.Linger) // net/http reads on, and must not wait for ever.
		return err
	}
	return b.meter(int64(len(b.data)), cost)
}

// tooLargeError returns the problem for a body of more than limit bytes.
func tooLargeError(limit int64) error {
	return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than %d bytes", limit).
		WithHint("send less at once, or send it as the input of a program or a stream, which may have any size")
}

// meter reserves cost bytes of memory for each of size bytes, unless such a body is unmetered.
func (b *body) meter(size, cost int64) error {
	if size <= b.unmetered {
		return nil
	}
	return b.reserve(size * cost)
}

// A client is fast as long as it sends fastBytes within each fastTime.
const (
	fastBytes = 1 << 20
	fastTime  = time.Second
	minBuffer = 4 << 10
)

// readKnown reads a body of that length. It reserves the whole cost in advance, so that a refusal comes before the
// upload. But only a fast client keeps that reservation. A slow one holds just its buffer, which grows with the body.
func (b *body) readKnown(client io.Reader, length, cost int64) (data []byte, err error) {
	if err := b.meter(length, cost); err != nil {
		return nil, err
	}
	if length < minBuffer {
		data, err = readChunk(client, make([]byte, length+1)) // The extra byte lets it see io.EOF.
		return data, ignoreEOF(err)
	}
	var mu sync.Mutex // guards buffer and the reservation against slow
	var buffer int64  // negative when the reading has ended
	slow := time.AfterFunc(fastTime, func() {
		mu.Lock()
		defer mu.Unlock()
		if buffer >= 0 && b.held > buffer {
			b.g.memory.release(b.owner, b.held-buffer)
			b.held = buffer
		}
	})
	resize := func(size int64) error {
		mu.Lock()
		defer mu.Unlock()
		buffer = size
		return b.meter(size, 1)
	}
	defer resize(-1) //nolint:errcheck // It reserves nothing.
	defer slow.Stop()
	for err == nil {
		if len(data) == cap(data) {
			size := length + 1
			for size/8 > max(int64(len(data)), minBuffer) { // Few and small copies lead to the whole length.
				size /= 8
			}
			if err := resize(min(size, length)); err != nil {
				return nil, err
			}
			data = append(make([]byte, 0, size), data...)
		}
		var part []byte
		part, err = readChunk(client, data[len(data):min(cap(data), len(data)+fastBytes)])
		if data = data[:len(data)+len(part)]; len(part) == fastBytes {
			slow.Reset(fastTime)
		}
	}
	return data, ignoreEOF(err)
}

// readUnknown reads a body of up to limit bytes. It reads in chunks, since a buffer that doubles would take memory that
// is not counted, and reserves their cost as they arrive.
func (b *body) readUnknown(client io.Reader, limit, cost int64) ([]byte, error) {
	var chunks [][]byte
	for total := int64(0); ; {
		if err := b.meter(total, cost); err != nil {
			return nil, err
		}
		chunk, err := readChunk(client, make([]byte, min(max(512, total), 1<<20))) // Chunks grow with the body.
		if chunks, total = append(chunks, chunk), total+int64(len(chunk)); total > limit {
			return nil, tooLargeError(limit)
		}
		if err != nil {
			return bytes.Join(chunks, nil), ignoreEOF(err)
		}
	}
}

// ignoreEOF returns err unless it is the end of a complete body.
func ignoreEOF(err error) error {
	if err == io.EOF { //nolint:errorlint // Readers do not wrap it.
		return nil
	}
	return err
}

// readChunk reads until buf is full or an error occurs. Unlike [io.ReadFull], it keeps io.EOF, the end of the body,
// apart from io.ErrUnexpectedEOF, a broken connection.
func readChunk(r io.Reader, buf []byte) (_ []byte, err error) {
	filled := 0
	for n := 0; filled < len(buf) && err == nil; filled += n {
		n, err = r.Read(buf[filled:])
	}
	return buf[:filled], err
}
