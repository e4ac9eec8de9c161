package manager

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// watchTails returns a function that lets time pass, and returns the tails that the node has sent since its last call.
func (w *world) watchTails() func(time.Duration) []runs.Tail {
	sent := make(chan runs.Tail, 1000)
	_, err := queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus.Subscribe("tandem.*.events."+w.far.ID().Node.UUID.String(), "", func(_, _ string, data []byte) {
		var batch struct {
			Tails []byte `cbor:"30,keyasint"`
		}
		var report runs.TailReport
		if queue.Unmarshal(data, &batch) == nil && queue.Unmarshal(batch.Tails, &report) == nil {
			for _, t := range report.Tails {
				sent <- t
			}
		}
	})
	w.must(err)
	return func(d time.Duration) (tails []runs.Tail) {
		time.Sleep(d + tailRound/10)
		for len(sent) > 0 {
			tails = append(tails, <-sent)
		}
		return tails
	}
}

// confirmTails confirms the tails of the node from now on, like a registrar that has a store.
func (w *world) confirmTails() {
	bus := queue.ClientOf(w.Node.Internal(door.Key{}).Journal()).Bus
	_, err := bus.Subscribe("tandem.*.events."+w.far.ID().Node.UUID.String(), "", func(_, reply string, _ []byte) {
		if reply != "" {
			_ = bus.Publish(reply, "", nil)
		}
	})
	w.must(err)
}

func TestTails_R17_areSentUntilStoredAndRemovedAtTheEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		within := w.watchTails()
		w.start("count", 1, runs.Forever) // It is too short for a tail.
		run := w.start("sleep", 60, runs.Forever)
		w.print(run, "epoch 1\n")
		if got := within(minTailPause); len(got) != 1 || got[0].Output.Frames != 0 || !bytes.Contains(got[0].Log.Data, []byte("epoch 1")) {
			w.Errorf("at first, the node sends %+v", got)
		}
		w.confirmTails()
		if got := within(30 * time.Second); len(got) != 1 {
			w.Errorf("once a registrar answers, the node sends %+v, want the tail once more", got)
		}
		w.print(run, "epoch 2\n")
		if got := within(minTailPause); len(got) != 1 || got[0].Log.Frames != 2 {
			w.Errorf("after more output, the node sends %+v", got)
		}
		if got := within(time.Minute); len(got) != 1 || !got[0].IsOver {
			w.Errorf("after the end, the node sends %+v", got)
		}
	})
}

func TestTails_R17_areNotSentOfPrivateRuns(t *testing.T) {
	t.Parallel()
	for _, isPrivate := range []bool{false, true} {
		inWorld(t, Limits{}, func(w *world) {
			within := w.watchTails()
			w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("9"), Unattended: runs.Forever}, func(d *dispatcher) { d.waiting.Private = isPrivate })
			if got := within(8 * time.Second); (len(got) == 0) != isPrivate {
				w.Errorf("with Private %t, the node sends %+v", isPrivate, got)
			}
		})
	}
}

func TestTails_takeTurnsWithinTheLimitOfTheNode(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.confirmTails()
		within := w.watchTails()
		var all []journal.Run
		for range 12 {
			all = append(all, w.start("sleep", 60, runs.Forever))
		}
		saves := make(map[identity.UUID]int)
		for range 6 {
			for _, run := range all {
				w.print(run, strings.Repeat("x", 40<<10))
			}
			size := 0
			for _, tail := range within(tailRound) {
				size += tail.Size()
				saves[tail.Run]++
			}
			if size > tailRoundBytes+journal.MaxRecordOutput {
				w.Errorf("one round has %d bytes", size)
			}
		}
		for i, run := range all {
			if saves[run.ID] != 1 {
				w.Errorf("run %d was saved %d times, want once", i, saves[run.ID])
			}
		}
	})
}

func TestTails_R17_areNotReplacedByOutputThatMemoryHasLost(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Memory: 64 << 10}, func(w *world) {
		w.confirmTails()
		within := w.watchTails()
		run := w.start("sleep", 60, runs.Forever)
		w.print(run, "epoch 1\n")
		first := within(minTailPause)
		w.print(run, strings.Repeat("x", 128<<10))
		if later := within(maxTailPause); len(first) != 1 || len(later) > 0 {
			w.Errorf("the node sends %+v, and then %+v", first, later)
		}
	})
}
