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

// How many bytes of memory one byte of a body becomes: in the request, in the message that is made of it, and
// in an answer of the same size. An actor on the same node makes further copies for a moment, so bodies get only a
// quarter of a node's memory. TestMemory in e2e checks these numbers against a real limit.
const (
	costBytes = 2
	costJSON  = 4 // Also of CBOR, unless its JSON is much longer.
	costRun   = 6 // The keeper of a run holds the argument, too.
	costMCP   = 8

	// costValue is how many bytes a value in a message of MCP takes besides its text. Schemas are checked on a tree of values.
	costValue = 200
)

// A body is what a client sends with its request. It counts in the gateway's memory until free.
type body struct {
	g     *Gateway
	owner string
	// unmetered is up to how many bytes read takes no memory. The caller calls count if it wants that.
	unmetered int64

	data []byte
	held int64 // What it has taken of the memory.
}

func (g *Gateway) newBody(r *http.Request) *body {
	return &body{g: g, owner: ownerOf(web.Caller(r.Context()))}
}

// pace is how many bytes a client must send within [web.BodyTimeout].
const pace = 4 << 20

// count notes that b takes that much memory in all. It returns a problem if that is too much now, or ever.
//
// No body holds more than seven eighths of the memory, even if it needs more. Otherwise a large body
// could not run while any other does.
func (b *body) count(cost int64) error {
	memory := &b.g.memory
	if cost > b.g.cfg.maxCost() {
		return tooCostly(cost, b.g.cfg.maxCost(), "request", "limits.http_memory")
	}
	if memory.perOwner > 0 && cost > memory.perOwner {
		return tooCostly(cost, memory.perOwner, "owner", "limits.owner_memory")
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

// countAnswer counts JSON of that size like a body, until the request of ctx has ended. It is for answers that a client can ask
// for again. None is too large for good.
func (g *Gateway) countAnswer(ctx context.Context, size int) error {
	if size <= smallBytes {
		return nil
	}
	b := &body{g: g, owner: ownerOf(web.Caller(ctx))}
	err := b.count(min(costJSON*int64(size), g.cfg.maxCost(), cmp.Or(g.memory.perOwner, math.MaxInt64)))
	context.AfterFunc(ctx, b.free)
	return err
}

func tooCostly(cost, limit int64, of, setting string) error {
	return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "this body would take %s of memory with its copies, and one %s may take %s", size(cost), of, size(limit)).
		WithHint("send less at once, or ask the operator to raise " + setting)
}

// size returns a number of bytes for people, rounded up.
func size(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d MiB", (n-1)>>20+1)
}

// free gives the memory back.
func (b *body) free() {
	b.g.memory.give(b.owner, b.held)
	b.held, b.data = 0, nil
}

// read reads the body of r, which may have limit bytes, and counts cost for each byte. A body that announces too
// many is refused before it is read. The caller frees b, also after an error.
//
// Only a body that has been read to its end, without a deadline for further reads,
// lets net/http notice that the client is gone.
func (b *body) read(w http.ResponseWriter, r *http.Request, limit, cost int64) error {
	tooLarge := web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than %d bytes", limit).WithHint("send less at once")
	if r.ContentLength > limit {
		return tooLarge
	}
	client := &pacedReader{from: http.MaxBytesReader(w, r.Body, limit), control: http.NewResponseController(w)}
	// Checks before this may have used up the time. The client is gone if it fails.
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

// fill reads client to its end. length is negative if it is not known. Then the body is read in
// chunks, since a buffer that doubles would take memory that is not counted.
func (b *body) fill(client io.Reader, length, cost int64) error {
	var chunks [][]byte
	for total := int64(0); ; {
		next := min(max(512, total), 1<<20)
		if total == 0 && length >= 0 {
			next = length + 1 // With room to read the end.
		}
		if known := max(total, length); known > b.unmetered {
			if err := b.count(known * cost); err != nil {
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
			return b.count(total * cost)
		}
		return nil
	}
}

// readChunk reads until buf is full, or there is an error. Unlike [io.ReadFull], it tells the end of a body
// from a connection that was cut.
func readChunk(r io.Reader, buf []byte) (_ []byte, err error) {
	filled := 0
	for n := 0; filled < len(buf) && err == nil; filled += n {
		n, err = r.Read(buf[filled:])
	}
	return buf[:filled], err
}

// A pacedReader gives a client more time for each [pace] bytes that it has sent.
type pacedReader struct {
	from    io.Reader
	control *http.ResponseController
	total   int
}

// Read implements [io.Reader].
func (p *pacedReader) Read(buf []byte) (n int, err error) {
	n, err = p.from.Read(buf)
	if p.total += n; err == nil && (p.total-n)/pace < p.total/pace {
		err = p.control.SetReadDeadline(time.Now().Add(web.BodyTimeout))
	}
	return n, err
}

// values returns the JSON values in data: one, or with lines one in each line. There may be none. It ends with the
// first error. Each value is made when it is needed: a list of short lines would take many times their size.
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

func notJSON(err error) error {
	return web.Problemf(http.StatusBadRequest, "json", "%v", err).WithHint(`send one JSON value: a string needs its quotes, like "hello"`)
}
