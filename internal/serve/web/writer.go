package web

import (
	"net/http"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/escape"
)

// A safeWriter gives each part of a response a deadline of its own, so that a slow client can read a response of any
// size. In JSON and events it also escapes terminal control characters, because names and reasons come from other users
// and people read responses with curl.
type safeWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	monitor *monitor // may be nil
	partial []byte   // the first bytes of a character that the last write split
	status  int      // the first final status that was set, or 0

	mu      sync.Mutex    // guards the fields below, and the write deadline
	timeout time.Duration // how long the client may read nothing
	asked   time.Duration // what timeout is without [LimitWriteTimeout]
}

// SetWriteTimeout replaces [WriteTimeout] for the response to r, which has passed a [Guard].
func SetWriteTimeout(r *http.Request, d time.Duration) {
	admissionOf(r.Context()).writer.setTimeout(r, d)
}

// LimitWriteTimeout lowers the timeout of [SetWriteTimeout] to [WriteTimeout], or restores it. That also applies to a
// write that is blocked. Any goroutine may call it until the handler of r returns.
func LimitWriteTimeout(r *http.Request, isLimited bool) {
	w := admissionOf(r.Context()).writer
	w.mu.Lock()
	d := w.asked
	if isLimited {
		d = min(d, WriteTimeout)
	}
	w.apply(r, d)
	w.mu.Unlock()
	_ = w.renew() // If it fails, so does the write.
}

// setTimeout sets how long the client of r may read nothing.
func (w *safeWriter) setTimeout(r *http.Request, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked = d
	w.apply(r, d)
}

// apply makes d the timeout of the next writes. w.mu is held.
func (w *safeWriter) apply(r *http.Request, d time.Duration) {
	w.timeout = d
	if w.monitor != nil && r.ProtoMajor == 1 { // In HTTP/2, requests share the connection.
		w.monitor.writeTimeout.Store(int64(d))
	}
}

// renew gives the next write its full time.
func (w *safeWriter) renew() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.control.SetWriteDeadline(time.Now().Add(w.timeout))
}

// writePart is how many bytes are written under one deadline. Their escaped copy may be six times as long.
const writePart = 64 << 10

// Write implements [io.Writer].
func (w *safeWriter) Write(text []byte) (int, error) {
	isJSON := escape.IsJSON(w.Header().Get("Content-Type"))
	for part := range slices.Chunk(text, writePart) {
		err := w.renew()
		if err == nil && isJSON {
			err = w.writeEscaped(part)
		} else if err == nil {
			_, err = w.ResponseWriter.Write(part)
		}
		if err != nil {
			return 0, err
		}
	}
	return len(text), nil
}

// WriteHeader implements [http.ResponseWriter]. An informational status is written at once, so it needs a deadline.
func (w *safeWriter) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
	_ = w.renew() // If it fails, so does the write.
	w.ResponseWriter.WriteHeader(status)
}

// FlushError is called by [http.ResponseController.Flush].
func (w *safeWriter) FlushError() error {
	if err := w.renew(); err != nil {
		return err
	}
	return w.control.Flush()
}

// writeEscaped writes text, but keeps a character that is cut at its end for the next call.
func (w *safeWriter) writeEscaped(text []byte) error {
	all := text
	if len(w.partial) > 0 {
		all = append(w.partial, text...)
	}
	end := len(all)
	for i := 1; i < utf8.UTFMax && i <= len(all); i++ {
		if last := all[len(all)-i:]; utf8.RuneStart(last[0]) {
			if !utf8.FullRune(last) {
				end -= i
			}
			break
		}
	}
	w.partial = slices.Clone(all[end:])
	_, err := w.ResponseWriter.Write(escape.JSON(all[:end]))
	return err
}

// finish writes the remaining bytes if the response ends in the middle of a character.
func (w *safeWriter) finish() {
	if len(w.partial) > 0 {
		_, _ = w.ResponseWriter.Write(escape.JSON(w.partial)) // The client is gone if it fails.
	}
}

// Unwrap lets [http.ResponseController] find the connection.
func (w *safeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Abort breaks off the response to r, so that its client cannot take it for complete. It does not return.
func Abort(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).Flush() // The client is gone if it fails.
	// In HTTP/1.0, which nginx speaks by default, a response ends with its connection. Only a reset shows a failure.
	if m, ok := r.Context().Value(monitorKey{}).(*monitor); ok && !r.ProtoAtLeast(1, 1) {
		m.reset()
	}
	panic(http.ErrAbortHandler)
}
