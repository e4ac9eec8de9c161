package manager

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

var largeFill = job.Spec{Endpoint: "fill", Arg: []byte(strconv.Itoa(journal.MaxRecordResult)), Unattended: runs.Forever}

func TestResults_R20_areOfferedOnlyIfLargeAndNotPrivate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		job.Spec
		isPrivate, want bool
	}{
		"large":   {largeFill, false, true},
		"private": {largeFill, true, false},
		"small":   {job.Spec{Endpoint: "fill", Arg: []byte("1")}, false, false},
	} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offerSpec(c.Spec, func(d *dispatcher) { d.waiting.Private, d.need = c.isPrivate, queue.ResultUnneeded })
			d.heard()
			if len(requestsOf[*queue.OfferResults](d)) > 0 != c.want {
				w.Errorf("a %s result is offered: %t", name, !c.want)
			}
		})
	}
}

// The programs of release 0.6.0 cannot read the copy that the queue has.
func TestResults_holdUpADrainEvenIfTheQueueHasThem(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.keepHistory()
		w.emptyQueue().need = queue.ResultKept
		_, err := w.try(largeFill)
		w.must(err)
		begun := time.Now()
		if err := w.manager.Drain(w.Context()); err != nil || time.Since(begun) < keepUnread/2 {
			w.Errorf("the drain returns %v after %v, although nobody has read the result", err, time.Since(begun))
		}
	})
}
