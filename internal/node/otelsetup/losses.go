package otelsetup

import (
	"log/slog"
	"sync"
	"time"
)

// lossLogInterval is the minimum time between warnings about lost telemetry. Without it, a dead collector would cause
// a warning for every batch.
const lossLogInterval = time.Minute

// losses is the error handler of the SDK, whose errors all mean that telemetry was lost. It logs the first error, and
// then at most one per lossLogInterval, with a count. It is safe for concurrent use.
type losses struct {
	log *slog.Logger

	mu    sync.Mutex // Guards what follows.
	count int        // errors since the last warning
	quiet time.Time  // no warning is logged before this time
}

// Handle implements [go.opentelemetry.io/otel.ErrorHandler].
func (l *losses) Handle(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	now := time.Now()
	if now.Before(l.quiet) {
		return
	}
	// Log: The collector is unreachable or too slow. Work is not affected.
	l.log.Warn("telemetry was lost", slog.Any("error", err), slog.Int("times", l.count))
	l.count, l.quiet = 0, now.Add(lossLogInterval)
}
