package dispatch

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A narrowBus takes only small messages, and a millisecond for each answer.
type narrowBus struct{ journal.Bus }

func (narrowBus) MaxPayload() int { return 64 << 10 }

func (b narrowBus) Publish(subject, reply string, data []byte) error {
	if len(data) > b.MaxPayload() {
		return &fault.TooLarge{Size: len(data), Limit: b.MaxPayload()}
	}
	time.Sleep(time.Millisecond)
	return b.Bus.Publish(subject, reply, data)
}

func TestAdds_areAnsweredAlthoughTheirRunsExceedAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		unique := func(a *queue.Add) { a.Record.Run.Unique = "u" }
		holder := w.add(unique, func(a *queue.Add) { a.Record.Run.Label = strings.Repeat("x", 8<<10) })
		var log strings.Builder
		bus := transport.NewMemory().Attach()
		defer bus.Close()
		w.cfg.Bus, w.cfg.Logger = narrowBus{bus}, slog.New(slog.NewTextHandler(&log, nil))
		d, err := Start(w.cfg)
		w.check(err)
		synctest.Wait()
		c, adds := &queue.Client{Bus: w.cfg.Bus}, make([]*queue.Add, 30)
		for i := range adds {
			adds[i] = start(unique)
		}
		if runs, _, err := c.TryInOrder(w.Context(), adds); err != nil || len(runs) != len(adds) {
			w.Errorf("in order, %d of %d starts get a run: %v", len(runs), len(adds), err)
		}
		var wg sync.WaitGroup
		for _, add := range adds {
			wg.Go(func() {
				if a, err := c.Ask(w.Context(), add); err != nil || a.Run == nil || a.Run.ID != holder {
					w.Errorf("a start that shares its message gets another run, or %v", err)
				}
			})
		}
		wg.Wait()
		d.Close()
		if strings.Contains(log.String(), "too large") {
			w.Errorf("an answer is lost: %s", &log)
		}
	})
}

func TestAnswer_thatIsTooLargeIsLogged(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	cfg := Config{Bus: narrowBus{}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	cfg.answer("reply", queue.Answer{Data: make([]byte, cfg.Bus.MaxPayload())})
	if !strings.Contains(log.String(), "too large") {
		t.Errorf("the log has %q", &log)
	}
}
