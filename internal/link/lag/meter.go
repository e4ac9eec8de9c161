package lag

import (
	"context"
	"sync"
	"time"
)

// A Meter adds up the time in which transfers make progress, for those who wait behind them. The zero value is ready,
// and is safe for concurrent use.
type Meter struct {
	mu      sync.Mutex // Guards what follows.
	busy    time.Duration
	movedAt time.Time
	gauge   Gauge
}

// Moved records that a piece has arrived after that time.
func (m *Meter) Moved(took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy += min(took, time.Since(m.movedAt)) // Pieces may have overlapped.
	m.movedAt = time.Now()
	m.gauge.Add(m.movedAt, took, true)
}

// WithTimeout returns a context whose timeout stands still while the transfers of m make progress, for limit at most.
func (m *Meter) WithTimeout(ctx context.Context, d, limit time.Duration) (context.Context, context.CancelFunc) {
	before, _ := m.read()
	return WithSlack(ctx, d, func() time.Duration {
		busy, slack := m.read()
		return min(busy-before+slack, limit)
	})
}

func (m *Meter) read() (busy, slack time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.busy, m.gauge.Slack(time.Now())
}
