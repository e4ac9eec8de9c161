// Package logging formats the log of a process, for commands and for services alike.
package logging

import (
	"context"
	"io"
	"log/slog"
	"os"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/term"

	"github.com/tandem-actors/tandem/internal/base/escape"
)

// New returns a logger that writes to w: text on a terminal, and JSON lines elsewhere. Records logged within a
// trace have the attributes trace_id and span_id.
func New(w io.Writer, level slog.Level) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return slog.New(inTrace{slog.NewTextHandler(w, options)})
	}
	return slog.New(inTrace{slog.NewJSONHandler(escapingWriter{w}, options)})
}

// escapingWriter escapes control characters in JSON. journalctl does not display a line that contains any.
type escapingWriter struct{ io.Writer }

// Write writes one log record.
func (w escapingWriter) Write(line []byte) (int, error) {
	if _, err := w.Writer.Write(escape.JSON(line)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// inTrace is a handler that adds the ids of the context's trace and span to each record.
type inTrace struct{ slog.Handler }

// Handle implements [slog.Handler].
func (h inTrace) Handle(ctx context.Context, r slog.Record) error {
	if sc := trace.SpanContextFromContext(ctx); sc.HasTraceID() {
		r = r.Clone()
		r.AddAttrs(slog.String("trace_id", sc.TraceID().String()))
		if sc.HasSpanID() { // An event of the journal may have only its trace.
			r.AddAttrs(slog.String("span_id", sc.SpanID().String()))
		}
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements [slog.Handler].
func (h inTrace) WithAttrs(attrs []slog.Attr) slog.Handler {
	return inTrace{h.Handler.WithAttrs(attrs)}
}

// WithGroup implements [slog.Handler].
func (h inTrace) WithGroup(name string) slog.Handler { return inTrace{h.Handler.WithGroup(name)} }

// IsJournal reports whether w is connected to the journal of systemd. Programs inherit $JOURNAL_STREAM, so it does not
// say that by itself. The journal is a socket, and a terminal, a pipe or a file is none.
func IsJournal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok || os.Getenv("JOURNAL_STREAM") == "" {
		return false
	}
	info, err := f.Stat()
	return err != nil || info.Mode()&os.ModeSocket != 0
}
