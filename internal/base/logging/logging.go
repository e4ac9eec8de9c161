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
	if isTerminal(w) {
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

// MayShowSecrets reports whether a server may print tokens to w: only to a terminal, because all else ends up in a log.
// So does the terminal of a container's first process, which may be a small init that has started the server.
func MayShowSecrets(w io.Writer) bool { return isTerminal(w) && os.Getpid() != 1 && os.Getppid() != 1 }

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
