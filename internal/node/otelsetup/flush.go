package otelsetup

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
)

// Limit (go): Time in which `Main` flushes the program's own providers of OpenTelemetry: {}. The rest is lost, with a warning.
const ownFlushTime = 5 * time.Second

// Flush exports what a program's own providers still hold. It skips one that is nil, or has no method ForceFlush. It
// shuts none down, because they are the program's.
func Flush(log *slog.Logger, providers ...any) {
	ctx, stop := context.WithTimeout(context.Background(), ownFlushTime)
	defer stop()
	lost := &losses{log: log}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, provider := range providers {
		p, canFlush := provider.(interface{ ForceFlush(context.Context) error })
		if !canFlush {
			continue
		}
		wg.Go(func() {
			if err := p.ForceFlush(ctx); err != nil && !errors.Is(err, sdkmetric.ErrReaderShutdown) { // That has exported all.
				lost.Handle(err)
			}
		})
	}
}
