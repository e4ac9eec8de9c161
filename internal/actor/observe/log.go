package observe

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxLog is how many records wait for a slow handler. Further ones are dropped and counted.
	maxLog = 1024

	// firstWriteWait is how long a caller waits for its record to be written, if the queue was empty.
	firstWriteWait = 50 * time.Millisecond
)

// A Log passes records to the program's handler on a separate goroutine, which exists only while records are
// queued. A handler that blocks, for example on a full pipe, therefore delays only the first caller, by
// firstWriteWait. With a fast handler, a record that finds the queue empty is written before the logging call
// returns. Other records are written soon after, so call Flush before the process exits.
type Log struct {
	mu      sync.Mutex     // Guards what follows.
	waiting []logged       // The queue, oldest first.
	dropped int            // Records that were dropped and not reported yet.
	written chan struct{}  // Closed when the queue is empty again; nil while it is.
	writer  sync.WaitGroup // Owns the goroutine; Flush waits for written, with a deadline.
}

// A logged is a record for a handler.
type logged struct {
	ctx     context.Context // Kept for its values, such as the trace.
	handler slog.Handler
	record  slog.Record
}

// Logger returns a logger that writes to log through l.
func (l *Log) Logger(log *slog.Logger) *slog.Logger {
	if log.Handler() == slog.DiscardHandler { // It never blocks, so it needs no queue.
		return log
	}
	return slog.New(&logHandler{l, log.Handler()})
}

// Flush waits until all records are written, or for timeout at most.
func (l *Log) Flush(timeout time.Duration) {
	l.mu.Lock()
	written := l.written
	l.mu.Unlock()
	if written == nil {
		return
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-written:
	case <-timer.C:
	}
}

// put queues a record, or drops it if the queue is full. If no goroutine is writing the queue, put starts one and
// reports true.
func (l *Log) put(next logged) (isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == maxLog {
		l.dropped++
		return false
	}
	l.waiting = append(l.waiting, next)
	if l.written != nil {
		return false
	}
	l.written = make(chan struct{})
	l.writer.Go(l.write)
	return true
}

// write passes the queued records to their handlers until the queue is empty. If records were dropped, it adds a
// warning with their number, through the handler of the last record.
func (l *Log) write() {
	for {
		l.mu.Lock()
		if len(l.waiting) == 0 {
			close(l.written)
			l.written = nil
			l.mu.Unlock()
			return
		}
		next, dropped := l.waiting[0], 0
		l.waiting[0] = logged{}                             // The array must not keep the record alive.
		if l.waiting = l.waiting[1:]; len(l.waiting) == 0 { // What was dropped came after all of these.
			dropped, l.dropped = l.dropped, 0
		}
		l.mu.Unlock()
		next.write()
		if dropped > 0 {
			// Log: The reader of standard error does not keep up. Check it, or raise `--log-level`.
			next.record = slog.NewRecord(time.Now(), slog.LevelWarn, "log records dropped: the log was too slow", 0)
			next.record.AddAttrs(slog.Int("records", dropped))
			next.write()
		}
	}
}

// write passes the record to its handler. It ignores errors, as package slog does.
func (n *logged) write() { _ = n.handler.Handle(n.ctx, n.record) }

// A logHandler is a [slog.Handler] that queues its records in log, from where they go to next.
type logHandler struct {
	log  *Log
	next slog.Handler
}

// Enabled implements [slog.Handler]. It calls the handler directly, because handlers only compare levels there.
func (h *logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements [slog.Handler]. The record may be written after Handle returns, so it is cloned, and the cancel of
// ctx must not affect it. Only a caller that finds the queue empty waits; see [Log].
func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.log.put(logged{context.WithoutCancel(ctx), h.next, r.Clone()}) {
		h.log.Flush(firstWriteWait)
	}
	return nil
}

// WithAttrs implements [slog.Handler].
func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{h.log, h.next.WithAttrs(attrs)}
}

// WithGroup implements [slog.Handler].
func (h *logHandler) WithGroup(name string) slog.Handler {
	return &logHandler{h.log, h.next.WithGroup(name)}
}
