package client

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/link/lag"
)

// maxStep limits one read of a body, because net/http may wait until a buffer is full.
const maxStep = 256 << 10

// A progressReader tells the timeouts of package lag that a body makes progress.
type progressReader struct {
	ctx    context.Context // Read cannot take one.
	from   io.Reader
	readAt time.Time
}

func newProgressReader(ctx context.Context, from io.Reader) io.Reader {
	return &progressReader{ctx, from, time.Now()}
}

// Read implements [io.Reader].
func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(len(p), maxStep)])
	if n > 0 {
		lag.Moved(r.ctx, time.Since(r.readAt))
		r.readAt = time.Now()
	}
	return n, err
}

// watchUpload makes req report the progress of its body, if that is large.
func watchUpload(req *http.Request, body []byte) {
	if len(body) <= lag.Small {
		return
	}
	open := func() io.ReadCloser { return io.NopCloser(newProgressReader(req.Context(), bytes.NewReader(body))) }
	req.Body = open()
	req.GetBody = func() (io.ReadCloser, error) { return open(), nil }
}
