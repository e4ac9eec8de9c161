package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/http"
	"runtime/debug"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/value"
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

// progressBytes is how many bytes a client must send within [web.BodyTimeout].
const progressBytes = 4 << 20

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
//
// net/http reports a disconnect only after the body has been read to its end, and only if no read deadline is set. So
// read clears the deadline at the end.
func (b *body) read(w http.ResponseWriter, r *http.Request, limit, cost int64) error {
	tooLarge := web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than %d bytes", limit).WithHint("send less at once")
	if r.ContentLength > limit {
		return tooLarge
	}
	client := &pacedReader{from: http.MaxBytesReader(w, r.Body, limit), control: http.NewResponseController(w)}
	// Renew the deadline, since earlier checks may have used it up. If that fails, so does the first read.
	_ = client.control.SetReadDeadline(time.Now().Add(web.BodyTimeout))
	err := b.fill(client, r.ContentLength, cost)
	if err == nil {
		err = client.control.SetReadDeadline(time.Time{})
	}
	if _, isProblem := errors.AsType[*web.Problem](err); err == nil || isProblem {
		return err
	}
	if _, isLarger := errors.AsType[*http.MaxBytesError](err); isLarger {
		return tooLarge
	}
	return web.Problemf(http.StatusBadRequest, "body", "the body did not arrive: %v", err).WithHint(fmt.Sprintf("send all of it, or at least 4 MiB, within %v", web.BodyTimeout))
}

// fill reads client to its end. length is negative if it is not known. Then the body is read in chunks, since a buffer
// that doubles would take memory that is not counted. For each byte, fill reserves cost bytes of memory: in advance if
// length is known, and otherwise as the chunks arrive.
func (b *body) fill(client io.Reader, length, cost int64) error {
	var chunks [][]byte
	for total := int64(0); ; {
		next := min(max(512, total), 1<<20) // Chunks grow with the body, up to 1 MiB.
		if total == 0 && length >= 0 {
			next = length + 1 // The extra byte lets the same chunk see io.EOF.
		}
		if known := max(total, length); known > b.unmetered {
			if err := b.reserve(known * cost); err != nil {
				return err
			}
		}
		chunk, err := readChunk(client, make([]byte, next))
		chunks, total = append(chunks, chunk), total+int64(len(chunk))
		if err != nil && err != io.EOF { //nolint:errorlint // Readers do not wrap it.
			return err
		}
		if err == nil {
			continue
		}
		if b.data = chunks[0]; len(chunks) > 1 {
			b.data = bytes.Join(chunks, nil)
		}
		if total > b.unmetered {
			return b.reserve(total * cost)
		}
		return nil
	}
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

// A pacedReader extends the read deadline each time the client has sent another [progressBytes].
type pacedReader struct {
	from    io.Reader
	control *http.ResponseController
	total   int
}

// Read implements [io.Reader].
func (p *pacedReader) Read(buf []byte) (n int, err error) {
	n, err = p.from.Read(buf)
	if p.total += n; err == nil && (p.total-n)/progressBytes < p.total/progressBytes {
		err = p.control.SetReadDeadline(time.Now().Add(web.BodyTimeout))
	}
	return n, err
}

// values returns the JSON values in data: at most one, or one in each line if lines is set. The sequence ends at the
// first error. Values are parsed on demand, because a slice of short lines would take many times their size.
func values(data []byte, lines bool) iter.Seq2[value.JSON, error] {
	return func(yield func(value.JSON, error) bool) {
		parts := slices.Values([][]byte{data})
		if lines {
			parts = bytes.Lines(data)
		}
		number := 0
		for part := range parts {
			if number++; len(bytes.TrimSpace(part)) == 0 {
				continue
			}
			v, err := value.ParseJSON(part)
			if err != nil && lines {
				err = fmt.Errorf("line %d: %w", number, err)
			}
			if err != nil {
				yield(nil, notJSON(err))
				return
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

// notJSON returns the problem for a body that could not be parsed.
func notJSON(err error) error {
	return web.Problemf(http.StatusBadRequest, "json", "%v", err).WithHint(`send one JSON value: a string needs its quotes, like "hello"`)
}
