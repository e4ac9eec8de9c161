//go:build linux || darwin

package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/journal"
)

// withNotes is inWorld for a node with a state directory. onDisk returns what a crash would leave now.
func withNotes(t *testing.T, limits Limits, f func(w *world, onDisk func() *notes.Left)) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	inWorld(t, limits, func(w *world) {
		f(w, func() *notes.Left {
			copied := w.TempDir()
			if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
				w.Error(err)
			}
			return notes.In(notes.Config{Path: copied}, log).Scan()[0]
		})
	}, WithNotes(succession.Begin(t.Context(), notes.Config{Path: dir}, log)))
}

func TestNotes_R10_comeBeforeTheWork(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		noted := make(chan int, 1)
		p, _ := w.far.Spawn(w.Context(), "look", cluster.Func[int, int]("look").Serve(func(context.Context, int) (int, error) {
			noted <- len(onDisk().Begun)
			return 0, nil
		}))
		w.actor = w.Node.Portal(p.ID())
		w.start("look", 0, runs.Forever)
		if n := <-noted; n != 1 {
			w.Errorf("the work finds %d notes, want its own", n)
		}
	})
}

func TestNotes_R10_noWorkBeginsWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, _ func() *notes.Left) {
		w.manager.outbox.notes.Close(notes.Unfinished) // Nothing is written from now on.
		d := w.offer("count", 0)
		if returned, _ := d.heard(); len(returned) != 1 || w.manager.outbox.notes.Size() > 0 {
			w.Errorf("the node returns %v, and has %+v", returned, w.manager.Runs())
		}
	})
}

func TestCancel_keepsItsCancellerWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, _ func() *notes.Left) {
		w.manager.outbox.notes.Close(notes.Unfinished) // Nothing is written from now on.
		d := w.offer("count", 0)
		time.Sleep(2 * time.Second)
		asked := time.Now()
		_, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID, Reason: "wrong input"})
		w.must(err)
		_, ended := d.heard()
		if len(ended) != 1 || ended[0].Run.Verdict() != "canceled by bob@near: wrong input" || ended[0].Run.Ended.Sub(asked) > time.Second {
			w.Errorf("after the cancel at %v, the queue gets %+v", asked, ended)
		}
	})
}

func TestNotes_R11_keepAnEndUntilItIsStored(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.offerSpec(job.Spec{Endpoint: "sleep", Arg: []byte("20")}, func(d *dispatcher) { d.waiting.Private = false })
		d.heard()
		d.change(func() { d.isAway = true })
		time.Sleep(time.Minute)
		if ends := onDisk().Ends; len(ends) != 1 || string(ends[0].Result) != "20" {
			w.Errorf("during the outage, the notes have %+v", ends)
		}
		d.change(func() { d.isAway = false })
		d.heard()
		if left := onDisk(); len(left.Ends)+len(left.Begun) > 0 {
			w.Errorf("after the outage, the notes have %+v", left)
		}
	})
}

func TestNotes_R11_keepLargeEndsAndKeepOutFurtherRuns(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{Memory: 1 << 20}, func(w *world, _ func() *notes.Left) {
		d := w.offerSpec(job.Spec{Endpoint: "count"}, func(d *dispatcher) { d.isAway, d.isAssigned = true, true })
		const ends = minNotes/journal.MaxRecordResult + 1
		result := make([]byte, journal.MaxRecordResult)
		w.manager.mu.Lock()
		for range ends {
			w.manager.consumer.addEnd(nil, journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunOK}, Result: result})
		}
		w.manager.mu.Unlock()
		d.heard()
		_, err := w.try(job.Spec{Endpoint: "sleep", Arg: []byte("1")})
		if !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "too many ends") {
			w.Errorf("with full notes, a start gets %v", err)
		}
		d.change(func() { d.isAway = false })
		_, ended := d.heard()
		ended = slices.DeleteFunc(ended, func(end journal.RunRecord) bool { return end.Partial })
		if len(ended) != ends || w.manager.outbox.notes.Size() > 0 {
			w.Errorf("the store has %d of %d ends, and the notes have %d bytes", len(ended), ends, w.manager.outbox.notes.Size())
		}
	})
}

func TestNotes_W1_haveNothingOfAStartWithoutADispatcher(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		w.emptyQueue().leave()
		_, err := w.try(job.Spec{Endpoint: "sleep", Arg: []byte("1")})
		time.Sleep(time.Second)
		if left := onDisk(); err == nil || len(left.Ends)+len(left.Begun) > 0 {
			w.Errorf("the start gets %v, and the notes have %+v", err, left)
		}
	})
}

func TestNotes_R11_keepALargeEndUntilItIsStoredWhole(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.emptyQueue()
		takeWhole := d.dropWholeEnds()
		w.start("fill", maxEndSize, runs.Forever)
		d.heard()
		if ends := onDisk().Ends; len(ends) != 1 || len(ends[0].Result) < maxEndSize {
			w.Errorf("the notes have %d ends, and lack the result", len(ends))
		}
		takeWhole()
		d.heard()
		if left := onDisk(); len(left.Ends)+len(left.Begun) > 0 {
			w.Errorf("in the end, the notes have %d ends and %d begins", len(left.Ends), len(left.Begun))
		}
	})
}

func TestNotes_lackPrivateData(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("20")})
		d.heard()
		d.change(func() { d.isAway = true })
		time.Sleep(time.Minute)
		ends := onDisk().Ends
		if len(ends) != 1 || ends[0].Run.State != journal.RunOK {
			w.Fatalf("the notes have %+v, want one success", ends)
		}
		if e := ends[0]; len(e.Args)+len(e.Run.Summary)+len(e.Result)+len(e.Output) > 0 {
			w.Errorf("the notes have %+v of a private run", e)
		}
	})
}

func TestNotes_R11_keepAResultAfterALateCancel(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.offerSpec(job.Spec{Endpoint: "fill", Arg: []byte(strconv.Itoa(maxEndSize))}, func(d *dispatcher) {
			d.waiting.Private, d.stall = false, time.Second
		})
		time.Sleep(time.Second / 2) // The assignment is on its way.
		d.change(func() { d.isAway = true })
		time.Sleep(2 * time.Second)
		_, err := runs.CancelRun.Call(w.as("bob"), w.service(), runs.Cancellation{ID: d.run.ID})
		w.must(err)
		if ends := onDisk().Ends; len(ends) != 1 || len(ends[0].Result) < maxEndSize {
			w.Errorf("the notes have %d ends, and lack the result", len(ends))
		}
	})
}

func TestNotes_R11_keepEndsThroughALongOutage(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		w.emptyQueue().leavesAfterAdd = true
		w.start("sleep", 0, runs.Forever)
		time.Sleep(keepEnded + time.Minute)
		if len(onDisk().Ends) != 1 {
			w.Error("the end is gone, although the store lacks it")
		}
	})
}

func TestNotes_haveOnlyTheIDsOfOpenRuns(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.offer("count", 0)
		direct := w.start("count", 100, runs.Forever)
		time.Sleep(2 * time.Second)
		begun := onDisk().Begun
		if record, ok := begun[d.run.ID]; !ok || record != nil {
			w.Errorf("the queued run is noted: %t, with %+v; want only its id", ok, record)
		}
		if record, ok := begun[direct.ID]; !ok || record != nil {
			w.Errorf("the other run is noted: %t, with %+v; want only its id", ok, record)
		}
	})
}

func TestNotes_stopTheTakingOfRunsWhenFull(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{Memory: 1 << 20}, func(w *world, _ func() *notes.Left) {
		d := w.emptyQueue()
		result := make([]byte, journal.MaxRecordResult)
		for w.manager.outbox.notes.Size() < minNotes {
			w.manager.outbox.notes.End(&journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunOK}, Result: result}, nil)
		}
		w.expectFull(d)
	})
}

func TestManager_sendsNothingWhileItHasNoNews(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		w.start("sleep", 0, runs.Forever)
		w.start("sleep", 1000, runs.Forever)
		d.heard()
		before := len(d.asked())
		d.heard()
		if got := d.asked()[before:]; len(got) > 0 {
			w.Errorf("the dispatcher gets %+v", got)
		}
	})
}

func TestNotes_R11_letASuccessorQueueASnoozedRunAgain(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		d := w.offerSpec(job.Spec{Endpoint: "snooze", Arg: []byte("20")}, func(*dispatcher) {})
		d.heard()
		d.change(func() { d.isAway = true })
		time.Sleep(time.Minute)
		left := onDisk()
		d.change(func() { d.isAway = false })
		successor := &dispatcher{Bus: d.Bus}
		_, err := (&queue.Client{Bus: successor}).StoreEnds(w.Context(), left.Node, left.Ends, left.Requeues)
		w.must(err)
		asked := successor.asked()
		x, _ := asked[len(asked)-1].(*queue.Exchange)
		if x == nil || len(x.Requeues) != 1 || !queue.IsSnooze(&x.Ended[0]) {
			w.Fatalf("the successor sends %+v, want the snooze and its request", x)
		}
		if got := x.Requeues[0].Waiting.Request; !bytes.Equal(got, d.waiting.Request) {
			w.Errorf("the request is %q, want %q", got, d.waiting.Request)
		}
	})
}

// A slowStore adds a run with a large request to each assignment, and takes long to deliver that request.
type slowStore struct{ *dispatcher }

func (s slowStore) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	r, _, err := queue.DecodeRequest(data)
	if _, ok := r.(queue.Fetch); ok {
		time.Sleep(2 * noteTimeout)
	}
	answer, refused := s.dispatcher.Request(ctx, subject, data)
	var a queue.Answer
	err = errors.Join(err, refused, queue.Unmarshal(answer, &a))
	if len(a.Assigned) > 0 {
		large := a.Assigned[0]
		large.Run.ID, large.Waiting.Parts = identity.New(), []identity.UUID{identity.New()}
		a.Assigned = append(a.Assigned, large)
	}
	return queue.Marshal(a), err
}

func TestNotes_andFactsDoNotWaitForTheDownloadOfAnotherRun(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, _ func() *notes.Left) {
		var begun atomic.Int64
		w.spawn(w.far, napper(&begun).WithLimit(2))
		time.Sleep(time.Second) // Nothing else is being written then.
		d := w.queueSpec(job.Spec{Endpoint: "nap", Arg: []byte("1")})
		d.latency = 10 * time.Millisecond
		queue.ClientOf(w.far.Internal(door.Key{}).Journal()).Bus = slowStore{d}
		w.offerRuns("alice", 2, "nap")
		time.Sleep(noteTimeout)
		d.change(func() {
			if begun.Load() != 1 || len(d.ended) != 1 {
				w.Errorf("during the download, %d runs have begun and %d ends have arrived, want 1 and 1", begun.Load(), len(d.ended))
			}
		})
	})
}

func TestResults_R20_outlastACrashWithoutServers(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		w.endWhileAway()
		if left := onDisk(); len(left.Results) != 1 || len(left.Results[0].Data) <= journal.MaxRecordResult {
			w.Errorf("the notes have %d ends and %d results, want the large result", len(left.Ends), len(left.Results))
		}
	})
}

func TestResults_R20_areNotedOrNamedAtAStopWithoutServers(t *testing.T) {
	t.Parallel()
	withNotes(t, Limits{}, func(w *world, onDisk func() *notes.Left) {
		w.endWhileAway()
		w.manager.leaveResults()
		l := w.manager.Losses()
		if n := len(onDisk().Results); n != 1 || len(l.Noted) != 1 || l.Err(true) != nil {
			w.Errorf("the notes have %d results, and the losses are %+v", n, l)
		}
		if err := (Losses{Noted: l.Noted}).Err(false); err == nil {
			w.Error("notes on a disk that does not last count as a result")
		}
	})
	inWorld(t, Limits{}, func(w *world) {
		w.endWhileAway()
		w.manager.leaveResults()
		if l := w.manager.Losses(); len(l.Dropped) != 1 || !strings.Contains(fmt.Sprint(l.Err(true)), l.Dropped[0].String()) {
			w.Errorf("without notes, the losses are %+v, want the result", l)
		}
	})
}
