package budget

import (
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A client is fast as long as it sends fastBytes within each fastTime.
const (
	fastBytes = 1 << 20
	fastTime  = time.Second
	minBuffer = 4 << 10
)

// An Upload reads a body of known length. Its whole cost is reserved in advance, so that a refusal comes before the
// upload. But only a fast client keeps that reservation. A slow one holds just its buffer, which grows with the body.
// One goroutine at a time may use an Upload.
type Upload struct {
	body         *Body
	client       *web.Body
	length, cost int64
	total        int64 // bytes read so far
	sinceFast    int   // bytes since slow was last reset
	slow         *time.Timer

	mu     sync.Mutex // guards buffer and the reservation against slow
	buffer int64      // negative when the reading has ended
}

// Open reserves cost bytes of memory for each byte of the body of r, whose length must be known. Unless it fails, the
// caller must close the upload before it frees b.
func (b *Body) Open(w http.ResponseWriter, r *http.Request, cost int64) (*Upload, error) {
	u := &Upload{body: b, length: r.ContentLength, cost: cost}
	u.client = web.NewBody(w, r, wholePace)
	if err := b.meter(u.length, cost); err != nil {
		u.client.Stop(web.Linger) // net/http reads on, and must not wait for ever.
		return nil, err
	}
	u.slow = time.AfterFunc(fastTime, func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.buffer >= 0 && b.held > u.buffer {
			b.Memory.Release(b.Owner, b.held-u.buffer)
			b.held = u.buffer
		}
	})
	return u, nil
}

// Read implements [io.Reader]. It returns io.EOF only at the end of a complete body. The last bytes come only if the
// whole cost is reserved, because that also covers the answer.
func (u *Upload) Read(buf []byte) (int, error) {
	n, err := u.client.Read(buf[:min(len(buf), fastBytes)])
	if u.sinceFast += n; u.sinceFast >= fastBytes {
		u.sinceFast = 0
		u.slow.Reset(fastTime)
	}
	if u.total += int64(n); n > 0 && u.total == u.length {
		u.stop()
		if err := u.body.meter(u.length, u.cost); err != nil {
			return 0, err
		}
	}
	return n, err
}

// Resize reserves memory for a buffer of that size, which replaces the previous one.
func (u *Upload) Resize(size int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.buffer = size
	return u.body.meter(size, 1)
}

// ReadStart returns the first MiB of a body that has more.
func (u *Upload) ReadStart() ([]byte, error) { return u.read(nil, fastBytes) }

// ReadRest makes all of the body the Data of the [Body]. start is what was read so far.
func (u *Upload) ReadRest(start []byte) (err error) {
	u.body.Data, err = u.read(start, u.length+1) // The extra byte lets it see io.EOF.
	return err
}

// read appends to data until that has goal bytes, or the body ends.
func (u *Upload) read(data []byte, goal int64) (_ []byte, err error) {
	for err == nil && int64(len(data)) < goal {
		size := goal
		for size/8 > max(int64(len(data)), minBuffer) { // Few and small copies lead to the goal.
			size /= 8
		}
		if err := u.Resize(min(size, u.length)); err != nil {
			return nil, err
		}
		data = append(make([]byte, 0, size), data...)
		var part []byte
		part, err = readChunk(u, data[len(data):size])
		data = data[:len(data)+len(part)]
	}
	return data, ignoreEOF(err)
}

// stop keeps the timer for slow clients from shrinking the reservation from now on.
func (u *Upload) stop() {
	u.slow.Stop()
	_ = u.Resize(-1) // It reserves nothing.
}

// Close ends the upload, and returns err, which is why it has failed, or nil.
func (u *Upload) Close(err error) error {
	u.stop()
	if err != nil {
		u.client.Stop(web.Linger) // net/http reads on, and must not wait for ever.
	}
	return err
}
