package hedge

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// A slowBus gives each request an answer of 100 pieces. That of the first registrar may stop halfway.
type slowBus struct {
	Bus
	stops  bool
	pieces atomic.Int32
}

func (b *slowBus) Request(ctx context.Context, subject string, _ []byte) ([]byte, error) {
	const took = 400 * time.Millisecond
	for i := range 100 {
		if b.stops && subject == "s" && i == 50 {
			<-ctx.Done()
		}
		if err := sleep.For(ctx, took); err != nil {
			return nil, err
		}
		b.pieces.Add(1)
		lag.Moved(ctx, took)
	}
	return nil, nil
}

func TestAsk_fetchesOneLargeAnswerAtATime(t *testing.T) {
	t.Parallel()
	for stops, most := range map[bool]int32{false: 102, true: 155} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := lag.WithTimeout(t.Context(), 8*time.Second)
			defer stop()
			bus := &slowBus{stops: stops}
			if _, err := Ask(ctx, bus, "s", nil, 250*time.Millisecond); err != nil || bus.pieces.Load() > most {
				t.Errorf("the first stops: %v; got %v after %d pieces, want an answer after %d at most", stops, err, bus.pieces.Load(), most)
			}
		})
	}
}
