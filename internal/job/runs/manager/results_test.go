package manager

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

var largeFill = job.Spec{Endpoint: "fill", Arg: []byte(strconv.Itoa(journal.MaxRecordResult)), Unattended: runs.Forever}

func TestResults_R20_areStoredBeforeTheEndIfLargeAndNotPrivate(t *testing.T) {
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
			d := w.offerSpec(c.Spec, func(d *dispatcher) { d.waiting.Private = c.isPrivate })
			d.heard()
			if len(requestsOf[*queue.Piece](d)) > 0 != c.want {
				w.Errorf("a %s result is stored: %t", name, !c.want)
			}
			all := requestsOf[queue.Request](d)
			end := slices.IndexFunc(all, func(r queue.Request) bool { x, ok := r.(*queue.Exchange); return ok && len(x.Ended) > 0 })
			if slices.ContainsFunc(all[end:], func(r queue.Request) bool { _, ok := r.(*queue.Piece); return ok }) {
				w.Errorf("a %s result follows the end", name)
			}
		})
	}
}

func TestResults_R20_areStoredIfADrainHasCrossedThem(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		drain := &cluster.Canceled{Canceller: w.far.ID(), Cause: cluster.ErrMoved}
		a := answer{err: drain, sent: drain, lateResult: []byte(strconv.Quote(strings.Repeat("x", journal.MaxRecordResult)))}
		a.IsDone = true
		r := &run{ctx: w.Context(), state: running, output: new(output)}
		w.manager.takeLateResult(r, &a)
		w.manager.storeLarge(r, &a)
		if len(requestsOf[*queue.Piece](d)) == 0 {
			w.Error("the result is not stored")
		}
	})
}

func TestResults_R20_areStoredBeforeTheEndWhileTheNodeStops(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		w.manager.stop()
		var a answer
		a.end.Result = []byte(strconv.Quote(strings.Repeat("x", journal.MaxRecordResult)))
		w.manager.storeLarge(&run{ctx: w.Context(), state: running, output: new(output)}, &a)
		if len(requestsOf[*queue.Piece](d)) == 0 {
			w.Error("the result is not stored")
		}
	})
}

func TestResults_R20_holdUpNoDrain(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		_, err := w.try(largeFill)
		w.must(err)
		begun := time.Now()
		if err := w.manager.Drain(w.Context()); err != nil || time.Since(begun) > keepUnread/2 {
			w.Errorf("the drain returns %v after %v, although the history has the result", err, time.Since(begun))
		}
	})
}

// endWhileAway lets a run end with a large result while the dispatcher is away.
func (w *world) endWhileAway() *dispatcher {
	d := w.emptyQueue()
	d.leavesAfterAdd = true
	_, err := w.try(largeFill)
	w.must(err)
	time.Sleep(time.Minute)
	return d
}

func TestResults_R20_waitForTheServersAndKeepOutFurtherRuns(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Memory: journal.MaxRecordResult / 2}, func(w *world) {
		d := w.endWhileAway()
		if _, err := w.try(largeFill); !errors.Is(err, cluster.ErrBusy) {
			w.Errorf("a further run gets %v, want a refusal", err)
		}
		time.Sleep(2 * keepEnded)
		d.comeBack()
		time.Sleep(time.Minute)
		if len(requestsOf[*queue.Piece](d)) == 0 {
			w.Error("the result is not stored")
		}
		_, err := w.try(largeFill)
		w.must(err)
	})
}

func TestArguments_R20_ofAnUnqueuedRunAreStoredIfItFails(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{nil, errors.New("no")} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.emptyQueue()
			p, err := w.far.Spawn(w.Context(), "read", cluster.Func[string, int]("read").Serve(func(context.Context, string) (int, error) {
				time.Sleep(time.Second)
				return 0, failure
			}))
			w.must(err)
			w.actor = w.Node.Portal(p.ID())
			_, err = w.try(job.Spec{Endpoint: "read", Arg: []byte(strconv.Quote(strings.Repeat("x", journal.MaxRecordArgs))), Unattended: runs.Forever})
			w.must(err)
			time.Sleep(time.Minute)
			if pieces := requestsOf[*queue.Piece](d); len(pieces) == 1 != (failure != nil) {
				w.Errorf("after the failure %v, %d pieces are stored", failure, len(pieces))
			}
		})
	}
}
