package node

import (
	"context"
	"log/slog"
	"strings"
)

// An editingLog is the log of a node with --reload. It prints the output of workers and the errors of new code as node
// local does, and passes all other records on.
type editingLog struct {
	slog.Handler
	out  *printer
	pool string
}

// WithAttrs implements [slog.Handler].
func (h editingLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if a.Key == "pool" {
			h.pool = a.Value.String()
		}
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

// Handle implements [slog.Handler].
func (h editingLog) Handle(ctx context.Context, r slog.Record) error {
	attrs := map[string]slog.Value{}
	for a := range r.Attrs {
		attrs[a.Key] = a.Value
	}
	switch r.Message {
	case "worker output":
		h.out.event("", h.pool+" | "+attrs["line"].String())
	case msgReloadFailed:
		h.out.reloadFailure("", attrs["reason"].String(), attrs["error"].String())
	default:
		return h.Handler.Handle(ctx, r)
	}
	return nil
}

// reloadFailure prints why a reload has failed. The lines of a traceback stay apart.
func (o *printer) reloadFailure(who, outcome, failure string) {
	lines := strings.Split(strings.TrimSpace(failure), "\n")
	o.event(who, msgReloadFailed+": "+outcome+": "+squeeze(lines[0]))
	for _, line := range lines[1:] {
		o.event(who, "| "+line)
	}
}
