package upload

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
)

// A Spool holds answers back until their requests have arrived. nginx needs that: it stops sending a body as soon as it
// sees the headers of the answer, so work that writes before it has read everything would never get the rest.
type Spool struct {
	Max int64        // how many bytes the temporary files of all answers may have
	Log *slog.Logger // gets a warning if an answer has to be released early

	used atomic.Int64
}

// inMemory is how many bytes of an answer are held without a file.
const inMemory = 64 << 10

// Hold returns a writer that passes nothing to w before Release.
func (s *Spool) Hold(w http.ResponseWriter) *Held {
	return &Held{spool: s, w: w, header: w.Header().Clone()}
}

// A Held is an answer that is held back. One goroutine may write it while another one releases it.
type Held struct {
	spool  *Spool
	w      http.ResponseWriter
	header http.Header // of the writing goroutine; it is copied to w with the status

	mu       sync.Mutex // guards w and the fields below
	status   int        // zero until the answer has begun
	start    []byte     // the first bytes
	file     *os.File   // the further bytes, or nil
	size     int64      // of file, as counted in the spool
	released bool
	failure  error // of the release
}

// Header implements [http.ResponseWriter].
func (h *Held) Header() http.Header { return h.header }

// WriteHeader implements [http.ResponseWriter].
func (h *Held) WriteHeader(status int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.begin(status)
}

// begin fixes the status and the headers, unless that has happened. h.mu is held.
func (h *Held) begin(status int) {
	if h.status != 0 {
		return
	}
	maps.Copy(h.w.Header(), h.header)
	h.status = status
	if h.released {
		h.w.WriteHeader(status)
	}
}

// Write implements [io.Writer]. If the spool has no room, it releases the answer early, which some proxies can handle.
func (h *Held) Write(data []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.begin(http.StatusOK)
	if !h.released {
		err := h.store(data)
		if err == nil {
			return len(data), nil
		}
		// Log: An answer could not wait in a temporary file for the end of its upload, so nginx may stall that upload.
		// Check `$TMPDIR`.
		h.spool.Log.Warn("answer not held back", slog.Any("error", err))
		h.release()
	}
	if h.failure != nil {
		return 0, h.failure
	}
	return h.w.Write(data)
}

// store adds data to what is held. h.mu is held.
func (h *Held) store(data []byte) (err error) {
	if h.file == nil && len(h.start)+len(data) <= inMemory {
		h.start = append(h.start, data...)
		return nil
	}
	if h.file == nil {
		if h.file, err = os.CreateTemp("", "tandem-answer-"); err != nil {
			return err
		}
		_ = os.Remove(h.file.Name()) // No file is left if the process dies. Where this fails, release removes it.
	}
	size := int64(len(data))
	if h.spool.used.Add(size) > h.spool.Max {
		err = errors.New("the temporary files of all answers have reached their limit")
	} else if _, err = h.file.Write(data); err == nil {
		h.size += size
		return nil
	}
	h.spool.used.Add(-size)
	return err
}

// FlushError is called by [http.ResponseController.Flush]. It does nothing before the release.
func (h *Held) FlushError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.begin(http.StatusOK)
	if !h.released || h.failure != nil {
		return h.failure
	}
	return http.NewResponseController(h.w).Flush()
}

// Release sends what was written so far, and lets later writes through. It must be called before the handler returns.
// The error, which later writes get too, means that a part of the answer is lost.
func (h *Held) Release() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.release()
	return h.failure
}

// release sends what was written so far, and lets later writes through. h.mu must be held.
func (h *Held) release() {
	if h.released {
		return
	}
	h.released = true
	if h.status == 0 {
		return
	}
	held := io.Reader(bytes.NewReader(h.start))
	h.start = nil
	if h.file != nil {
		defer h.spool.used.Add(-h.size)
		defer func() { _, _ = h.file.Close(), os.Remove(h.file.Name()) }() // Its content is no longer needed.
		held = io.MultiReader(held, io.NewSectionReader(h.file, 0, h.size))
	}
	h.w.WriteHeader(h.status)
	if _, h.failure = io.Copy(h.w, held); h.failure == nil {
		h.failure = http.NewResponseController(h.w).Flush()
	}
}
