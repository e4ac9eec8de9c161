package daemon

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestStop_namesWhatDoesNotEnd(t *testing.T) {
	t.Parallel()
	aborted := make(chan struct{})
	close(aborted)
	for name, tt := range map[string]struct {
		grace time.Duration
		abort chan struct{}
		want  string
	}{
		"grace":   {time.Second, nil, "the grace of 1s is over"},
		"aborted": {time.Hour, aborted, "context canceled"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hang, broken := make(chan struct{}), errors.New("broken")
				defer close(hang)
				begun := time.Now()
				err := stopParts([]part{
					{"first", func(context.Context) error { return broken }},
					{"second", func(context.Context) error { <-hang; return nil }},
					{"third", func(context.Context) error { return nil }},
				}, tt.grace, tt.abort)
				if !errors.Is(err, broken) || !strings.Contains(err.Error(), "\nsecond, third did not end: "+tt.want) {
					t.Errorf("stop: %v", err)
				}
				if took := time.Since(begun); took > time.Second+forceTimeout {
					t.Errorf("it takes %v", took)
				}
			})
		})
	}
}

func TestStop_slowPartLeavesTimeForTheRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }
		polite := func(ctx context.Context) error {
			select {
			case <-time.After(time.Second):
				return nil
			case <-ctx.Done():
				return errors.New("it had no time")
			}
		}
		err := stopParts([]part{{"slow", slow}, {"polite", polite}}, 5*time.Second, nil)
		if err == nil || err.Error() != "it did not end within 2.5s" {
			t.Errorf("stop: %v", err)
		}
	})
}

// A client that took a stopping registrar for one without a queue would report the cancel of queued runs as done.
func TestStop_neverLooksLikeALackOfTheQueue(t *testing.T) {
	t.Parallel()
	for range 8 {
		r, stop := start(t, Config{StateDir: t.TempDir()})
		bus := dial(t, r.NATSURL)
		find := func(timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return (&queue.Client{Bus: bus}).Find(ctx)
		}
		if err := find(time.Minute); err != nil {
			t.Fatal(err)
		}
		stopping, stopped := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = stop(); stopped() })
		for stopping.Err() == nil {
			if err := find(5 * time.Millisecond); errors.Is(err, queue.ErrNoQueue) {
				t.Error(err)
			}
		}
		wg.Wait()
	}
}

func TestStop_doesNotWarnOfALostQueue(t *testing.T) {
	t.Parallel()
	for range 8 {
		var log testkit.Log
		r, stop := start(t, Config{StateDir: t.TempDir(), Logger: log.Logger()})
		if err := (&queue.Client{Bus: dial(t, r.NATSURL)}).Find(testkit.Soon(t)); err != nil {
			t.Fatal(err)
		}
		if err := stop(); err != nil || strings.Contains(log.String(), "no longer serves") {
			t.Fatalf("stop = %v, after the log:\n%s", err, log.String())
		}
	}
}
