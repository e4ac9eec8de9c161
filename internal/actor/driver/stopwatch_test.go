package driver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestStopwatch_weighsSamplesAndLeavesOutTheMailbox(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, box := &Host{Born: time.Now()}, new(mailbox.Box)
		for _, weight := range []int64{0, 1, sampleWeight} {
			first, second := mailbox.New(box, nil, nil, &h.ID, "first"), mailbox.New(box, nil, nil, &h.ID, "second")
			var w stopwatch
			w.start(h, weight)
			time.Sleep(time.Second)
			first.Join()
			second.Join()
			ran := w.pause(h, second)
			time.Sleep(5 * time.Second)
			if got := w.stop(h); !w.get().isWaiting || got != (work.Counts{}) {
				t.Errorf("while it waits: %+v, %+v", w.get(), got)
			}
			first.Release()
			w.resume(h, ran)
			time.Sleep(time.Second)
			if got, want := w.stop(h), (work.Counts{Timed: weight, TookUS: weight * 2e6}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			second.Release()
		}
	})
}
