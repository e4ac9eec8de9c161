package gateway

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"sync"
	"time"
)

// pipeTo lets h answer r in ctx, through a pipe. Closing the body of the answer cancels the handler, and waits for it. If
// r is canceled before there is an answer, the handler is left to end by its own deadline, as on a server: the start and
// the cancel of a run go on without their client.
func pipeTo(ctx context.Context, h http.Handler, r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	body := &pipeBody{PipeReader: reader, cancel: cancel}
	w := &pipeResponse{header: make(http.Header), body: writer, head: make(chan *http.Response, 1)}
	unwatch := context.AfterFunc(r.Context(), body.disconnect)
	body.handler.Go(func() {
		defer unwatch()
		defer func() { w.finish(recover()) }()
		h.ServeHTTP(w, r.Clone(ctx))
	})
	select {
	case resp := <-w.head:
		resp.Body, resp.Request = body, r
		return resp, nil
	case <-r.Context().Done():
		return nil, context.Cause(r.Context())
	}
}

// A pipeBody is the body of an answer of pipeTo.
type pipeBody struct {
	*io.PipeReader
	cancel  context.CancelFunc
	handler sync.WaitGroup
}

func (b *pipeBody) disconnect() {
	b.cancel()
	_ = b.PipeReader.Close() // It never fails.
}

// Close implements [io.Closer].
func (b *pipeBody) Close() error {
	b.disconnect()
	b.handler.Wait()
	return nil
}

// A pipeResponse is the [http.ResponseWriter] of pipeTo.
type pipeResponse struct {
	header  http.Header
	body    *io.PipeWriter
	head    chan *http.Response // Gets the status and the header, once.
	hasHead bool
}

func (w *pipeResponse) Header() http.Header { return w.header }

func (w *pipeResponse) WriteHeader(status int) {
	if !w.hasHead && status >= http.StatusOK {
		w.hasHead = true
		w.head <- &http.Response{Status: http.StatusText(status), StatusCode: status, Header: w.header.Clone()}
	}
}

func (w *pipeResponse) Write(data []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(data)
}

// finish ends the answer. As on a server, a panic of the handler breaks off only that answer.
func (w *pipeResponse) finish(panicked any) {
	var err error
	if panicked != nil {
		err = fmt.Errorf("panic: %v\n%s", panicked, debug.Stack())
	}
	w.WriteHeader(http.StatusOK)
	_ = w.body.CloseWithError(err) // It never fails.
}

// Flush implements [http.Flusher]. A pipe has no buffer, so only the header can be unsent.
func (w *pipeResponse) Flush() { w.WriteHeader(http.StatusOK) }

// SetReadDeadline has no effect, because the request is in memory.
func (*pipeResponse) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline has no effect, because the client reads until it closes the body.
func (*pipeResponse) SetWriteDeadline(time.Time) error { return nil }
