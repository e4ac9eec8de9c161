package httpapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// queueSeries returns the series that a scrape gets if the dispatcher answers as ask does.
func queueSeries(ask func(context.Context) (queue.Status, error)) (series []string) {
	m := &metrics{server: &Server{queue: newQueueAsker(ask)}}
	defer m.server.queue.close()
	m.collectQueue(context.Background(), func(d description, value float64, labels ...string) {
		series = append(series, fmt.Sprint(strings.Split(d.String(), `"`)[1], labels, " ", value))
	})
	return series
}

// noDispatcher fails as late as a client does without a dispatcher.
func noDispatcher(ctx context.Context) (queue.Status, error) {
	select {
	case <-time.After(8 * time.Second):
	case <-ctx.Done():
	}
	return queue.Status{}, queue.ErrNoDispatcher
}

func TestQueueMetrics_countRunsAlsoWithoutAPool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		got := queueSeries(func(context.Context) (queue.Status, error) {
			return queue.Status{Bytes: 5, MaxBytes: 50, IsDurable: true, Hold: queue.Hold{Cause: queue.HoldRollback}, Queues: []queue.Queue{
				{Actor: "empty"},
				{Actor: "skewed", Waiting: 1, Oldest: time.Now().Add(time.Hour)},
				{Actor: "m", Waiting: 9, Ready: 6, Held: 2, Later: 1, Running: 3, Oldest: time.Now().Add(-time.Minute), Failing: []string{"a"}},
			}}, nil
		})
		for _, want := range []string{
			"dispatcher[] 1", "lasts[] 1", "size_bytes[] 5", "max_bytes[] 50", "names_omitted[] 0", "hold[rollback] 1",
			"runs_waiting[m] 9", "runs_ready[m] 6", "runs_held[m] 2", "runs_running[m] 3", "oldest_age_seconds[m] 60", "actors[m] 0", "failing_nodes[m] 1",
			"runs_later[m] 1", "runs_waiting[empty] 0", "oldest_age_seconds[empty] 0", "oldest_age_seconds[skewed] 0",
		} {
			if !slices.Contains(got, "tandem_queue_"+want) {
				t.Errorf("%q lacks %s", got, want)
			}
		}
	})
}

func TestQueueMetrics_countFunctionsIfTheDispatcherDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mail := queue.FunctionQueue{Function: "mail", Waiting: 9, Ready: 6, Later: 1, Running: 3, Oldest: time.Now().Add(-time.Minute), OldestReady: time.Now().Add(-time.Second)}
		status := queue.Status{Queues: []queue.Queue{{Actor: "m", Waiting: 9, Functions: []queue.FunctionQueue{{Function: "idle"}, mail}}}}
		ask := func(context.Context) (queue.Status, error) { return status, nil }
		got := queueSeries(ask)
		for _, want := range []string{
			"runs_waiting[m mail] 9", "runs_ready[m mail] 6", "runs_later[m mail] 1", "runs_running[m mail] 3",
			"oldest_age_seconds[m mail] 60", "oldest_ready_age_seconds[m mail] 1", "runs_waiting[m idle] 0", "oldest_ready_age_seconds[m idle] 0",
		} {
			if !slices.Contains(got, "tandem_queue_function_"+want) {
				t.Errorf("%q lacks %s", got, want)
			}
		}
		status = queue.Status{Queues: []queue.Queue{{Actor: "m", Waiting: 9}}}
		if got := fmt.Sprint(queueSeries(ask)); strings.Contains(got, "tandem_queue_function_") {
			t.Errorf("a dispatcher of release 0.6.0 gives %s", got)
		}
	})
}

func TestPools_doNotCountRunsThatAreNotDue(t *testing.T) {
	t.Parallel()
	if got := sumPools(nil, &queue.Queue{Waiting: 9, Later: 7}, time.Now()).Waiting; got != 2 {
		t.Errorf("%d jobs wait, want 2", got)
	}
}

func TestQueueMetrics_nameSilentNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		silent := queue.SilentNode{Node: identity.NodeID{Name: "b\xff", UUID: identity.New()}, Runs: 3, SettlesAt: time.Unix(900, 0)}
		got := queueSeries(func(context.Context) (queue.Status, error) {
			return queue.Status{Unknown: 3, Silent: []queue.SilentNode{silent}, Queues: []queue.Queue{{Actor: "m", Unknown: 2, Behind: 7}}}, nil
		})
		labels := fmt.Sprintf("[b? %v] ", silent.Node.UUID)
		for _, want := range []string{
			"runs_unknown[] 3", "queue_runs_unknown[m] 2", "queue_runs_behind[m] 7",
			"silent_node_runs" + labels + "3", "silent_node_settle_time_seconds" + labels + "900",
		} {
			if !slices.Contains(got, "tandem_"+want) {
				t.Errorf("%q lacks %s", got, want)
			}
		}
	})
}

func TestQueueMetrics_haveNoNumbersThatAreUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		if got := queueSeries(noDispatcher); !slices.Equal(got, []string{"tandem_queue_dispatcher[] 0"}) || time.Since(begun) > scrapeWait {
			t.Errorf("without a dispatcher: %q after %v", got, time.Since(begun))
		}
		if got := queueSeries(func(context.Context) (queue.Status, error) { return queue.Status{}, queue.ErrNoQueue }); got != nil {
			t.Errorf("without a queue: %q", got)
		}
	})
}

func TestQueueMetrics_labelTheLongestQueues(t *testing.T) {
	t.Parallel()
	all := []queue.Queue{{Actor: "\xff", Waiting: 9}}
	for i := range maxQueueLabels {
		all = append(all, queue.Queue{Actor: fmt.Sprint(i)})
	}
	got := labeledQueues(append(all, queue.Queue{Actor: "z", Waiting: 1}))
	if len(got) != maxQueueLabels || got[0].Actor != "z" {
		t.Errorf("got %d names, first %q; want %d, first z", len(got), got[0].Actor, maxQueueLabels)
	}
}

func TestQueueAsker_waitsOnlyOnceForAMissingDispatcher(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var questions atomic.Int64
		var isBack atomic.Bool
		a := newQueueAsker(func(ctx context.Context) (queue.Status, error) {
			questions.Add(1)
			if isBack.Load() {
				return queue.Status{}, nil
			}
			return noDispatcher(ctx)
		})
		defer a.close()
		for i := range 12 {
			begun := time.Now()
			_, err := a.status(t.Context(), 3*time.Second)
			if !errors.Is(err, queue.ErrNoDispatcher) || i > 0 && time.Since(begun) > minQueueWait {
				t.Errorf("look %d: %v after %v", i, err, time.Since(begun))
			}
			time.Sleep(time.Second)
		}
		if n := questions.Load(); n > 3 {
			t.Errorf("%d questions, want one at a time", n)
		}
		isBack.Store(true)
		time.Sleep(8 * time.Second)
		if _, err := a.status(t.Context(), time.Second); err != nil {
			t.Errorf("with a dispatcher again: %v", err)
		}
	})
}

func TestQueues_reachTheClient(t *testing.T) {
	t.Parallel()
	status := queue.Status{Dispatcher: "r1", Queues: []queue.Queue{{Actor: "m", Waiting: 2, Oldest: time.Unix(9, 0).UTC()}}}
	for _, want := range []error{nil, queue.ErrNoQueue, queue.ErrNoDispatcher} {
		w := newWorld(t, Config{Queue: func(context.Context) (queue.Status, error) { return status, want }})
		got, err := w.client.Queues(t.Context())
		for errors.Is(err, queue.ErrNoDispatcher) && !errors.Is(want, err) { // A busy machine may miss the timeout.
			got, err = w.client.Queues(t.Context())
		}
		if !errors.Is(err, want) || want == nil && !cmp.Equal(got, status) {
			t.Errorf("got %+v, %v; want the error %v", got, err, want)
		}
	}
}
