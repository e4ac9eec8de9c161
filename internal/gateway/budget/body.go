package budget

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Memory is the quota of bytes for bodies and their copies.
type Memory struct {
	Quota
	MaxCost int64 // for one body; it may be more than Max, see [Body.Reserve]
}

// A Body is the body of a request. It holds a share of a [Memory] until Free is called.
type Body struct {
	Memory *Memory
	Owner  string
	// Unmetered is the size up to which Load reserves no memory. For such a body, the caller decides whether to call
	// Reserve.
	Unmetered int64
	Data      []byte

	held int64 // bytes reserved in Memory
}

// wholePace is the slowest that a client may send a body that is kept in memory. The more it has sent, the more it must
// send, so that it cannot hold much memory with a trickle.
var wholePace = web.Pace{Pause: web.ClientTimeout, Step: func(total int64) int64 { return max(4<<10, total/512) }}

// Reserve raises the reservation of b to cost bytes. It returns a problem with status 429 if that much memory is not
// free now, and with status 413 if it never can be.
//
// No body holds more than seven eighths of the memory, even if it needs more. Otherwise a large body
// could not run while any other does.
func (b *Body) Reserve(cost int64) error {
	memory := b.Memory
	if cost > memory.MaxCost {
		return tooCostlyError(cost, memory.MaxCost, "request", "limits.http_memory")
	}
	if memory.PerOwner > 0 && cost > memory.PerOwner {
		return tooCostlyError(cost, memory.PerOwner, "owner", "limits.owner_memory")
	}
	most := memory.Max / 8 * 7
	more := min(cost, most) - b.held
	if more <= 0 {
		return nil
	}
	switch memory.take(b.Owner, more) {
	case overOwner:
		return web.Problemf(http.StatusTooManyRequests, CodeBusy, "no memory is left for this body: the bodies of %s together may take %s", b.Owner, Size(memory.PerOwner)).
			WithHint("try again when one of these requests has ended; the operator sets the limit with limits.owner_memory").WithRetry(1)
	case overTotal:
		return web.Problemf(http.StatusTooManyRequests, CodeBusy, "no memory is left for this body: all bodies together may take %s", Size(memory.Max)).
			WithHint("try again in a moment, or use another node; limits.http_memory sets the limit").WithRetry(1)
	case noExcess:
	}
	if b.held += more; b.held == most {
		debug.FreeOSMemory() // The copies of the last such body may not have been collected yet, and both do not fit.
	}
	return nil
}

// tooCostlyError returns the problem for a body that can never fit. of says what limit applies to, "request" or
// "owner", and setting names the setting that raises it.
func tooCostlyError(cost, limit int64, of, setting string) error {
	return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "this body would take %s of memory with its copies, and one %s may take %s", Size(cost), of, Size(limit)).
		WithHint("send less at once, or ask the operator to raise " + setting)
}

// Size formats a number of bytes for a message, rounded up.
func Size(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d MiB", (n-1)>>20+1)
}

// Free drops the data and releases its memory.
func (b *Body) Free() {
	b.Memory.Release(b.Owner, b.held)
	b.held, b.Data = 0, nil
}

// Load reads the body of r, up to limit bytes, and reserves cost bytes of memory for each. If Content-Length exceeds
// the limit, it reads nothing. The caller frees b, also after an error.
func (b *Body) Load(w http.ResponseWriter, r *http.Request, limit, cost int64) (err error) {
	if r.ContentLength >= minBuffer && r.ContentLength <= limit {
		from, err := b.Open(w, r, cost)
		if err != nil {
			return err
		}
		return from.Close(from.ReadRest(nil))
	}
	client := web.NewBody(w, r, wholePace)
	switch {
	case r.ContentLength > limit:
		return tooLargeError(limit)
	case r.ContentLength >= 0:
		b.Data, err = b.readShort(client, r.ContentLength, cost)
	default:
		b.Data, err = b.readUnknown(client, limit, cost)
	}
	if err != nil {
		client.Stop(web.Linger) // net/http reads on, and must not wait for ever.
		return err
	}
	return b.meter(int64(len(b.Data)), cost)
}

// Take is like [Body.Load] for a body that is in memory.
func (b *Body) Take(data []byte, limit, cost int64) error {
	if int64(len(data)) > limit {
		return tooLargeError(limit)
	}
	b.Data = data
	return b.meter(int64(len(data)), cost)
}

// tooLargeError returns the problem for a body of more than limit bytes.
func tooLargeError(limit int64) error {
	return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the body has more than %d bytes", limit).WithLimit(limit).
		WithHint("send less at once, or send it as the input of a program or a stream, which may have any size")
}

// meter reserves cost bytes of memory for each of size bytes, unless such a body is unmetered.
func (b *Body) meter(size, cost int64) error {
	if size <= b.Unmetered {
		return nil
	}
	return b.Reserve(size * cost)
}

// readShort reads a body of that length, which is below minBuffer.
func (b *Body) readShort(client io.Reader, length, cost int64) ([]byte, error) {
	if err := b.meter(length, cost); err != nil {
		return nil, err
	}
	data, err := readChunk(client, make([]byte, length+1)) // The extra byte lets it see io.EOF.
	return data, ignoreEOF(err)
}

// readUnknown reads a body of up to limit bytes. It reads in chunks, since a buffer that doubles would take memory that
// is not counted, and reserves their cost as they arrive.
func (b *Body) readUnknown(client io.Reader, limit, cost int64) ([]byte, error) {
	var chunks [][]byte
	for total := int64(0); ; {
		if err := b.meter(total, cost); err != nil {
			return nil, err
		}
		chunk, err := readChunk(client, make([]byte, min(max(512, total), 1<<20))) // Chunks grow with the body.
		chunks, total = append(chunks, chunk), total+int64(len(chunk))
		if total > limit {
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
