package otelsetup

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/contrib/bridges/otelslog"
	"go.opentelemetry.io/otel"

	"github.com/tandem-actors/tandem/telemetry"
)

// Logger returns a logger that writes to log and also exports its records. If the environment asks for no export of
// logs, it returns log itself. Call it after [Start]. The logger given to Start must not export, because it reports
// records that were lost.
func Logger(log *slog.Logger) *slog.Logger {
	if !asked("LOGS") {
		return log
	}
	sent := otelslog.NewHandler(telemetry.Instrumentation, otelslog.WithLoggerProvider(otel.GetLoggerProvider()))
	return slog.New(slog.NewMultiHandler(log.Handler(), &sameLevel{sent, log.Handler()}))
}

// sameLevel is a handler that is enabled for the same levels as the handler as.
type sameLevel struct {
	slog.Handler
	as slog.Handler
}

// Enabled implements [slog.Handler].
func (l *sameLevel) Enabled(ctx context.Context, level slog.Level) bool {
	return l.as.Enabled(ctx, level)
}

// WithAttrs implements [slog.Handler].
func (l *sameLevel) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &sameLevel{l.Handler.WithAttrs(attrs), l.as}
}

// WithGroup implements [slog.Handler].
func (l *sameLevel) WithGroup(name string) slog.Handler {
	return &sameLevel{l.Handler.WithGroup(name), l.as}
}
