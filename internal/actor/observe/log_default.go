package observe

import (
	"context"
	"log/slog"
)

// DefaultLogger returns the logger of a Go program that has set none. It passes warnings and errors to [slog.Default], because
// nobody else may hear of them, and leaves the program's output free of routine records.
func DefaultLogger() *slog.Logger { return slog.New(warnings{slog.Default().Handler()}) }

// warnings is a handler that takes no records below [slog.LevelWarn].
type warnings struct{ slog.Handler }

// Enabled implements [slog.Handler].
func (h warnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

// WithAttrs implements [slog.Handler].
func (h warnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warnings{h.Handler.WithAttrs(attrs)}
}

// WithGroup implements [slog.Handler].
func (h warnings) WithGroup(name string) slog.Handler { return warnings{h.Handler.WithGroup(name)} }
