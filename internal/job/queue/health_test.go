package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestProblems_areThoseThatNeedAnOperator(t *testing.T) {
	t.Parallel()
	of := func(q queue.Queue) []queue.Queue {
		q.Actor = "model"
		return []queue.Queue{{Actor: "idle"}, q}
	}
	for name, c := range map[string]struct {
		status queue.Status
		want   string
	}{
		"empty, in memory": {queue.Status{Queues: of(queue.Queue{Running: 1})}, ""},
		"without a pool":   {queue.Status{IsDurable: true, Bytes: 89, MaxBytes: 100, Queues: of(queue.Queue{Waiting: 9})}, ""},
		"nearly full":      {queue.Status{IsDurable: true, Bytes: 90, MaxBytes: 100}, "90 % full"},
		"on hold":          {queue.Status{IsDurable: true, Queues: of(queue.Queue{Waiting: 9, Held: 4})}, "on hold (4)"},
		"failing":          {queue.Status{Queues: of(queue.Queue{Failing: []string{"a"}})}, "at model@a, but"},
		"unserved":         {queue.Status{Queues: of(queue.Queue{Unserved: []string{"no render"}})}, "model wait for a pool that takes them (no render)"},
		"many failing":     {queue.Status{Queues: of(queue.Queue{Failing: strings.Fields("a b c d e f g")})}, "model@e, and 2 more"},
		"suspects":         {queue.Status{Suspect: queue.SuspectSchedules{Count: 3}}, "(3) need review"},
		"in memory":        {queue.Status{Queues: of(queue.Queue{Waiting: 9})}, "--state-dir"},
	} {
		got := c.status.Problems()
		if len(got) != min(1, len(c.want)) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAge_isZeroUnlessADueRunWaits(t *testing.T) {
	t.Parallel()
	now := time.Unix(100, 0)
	for _, c := range []struct {
		queue.Queue
		want time.Duration
	}{
		{queue.Queue{Waiting: 1, Oldest: now.Add(-time.Minute)}, time.Minute},
		{queue.Queue{Waiting: 1, Oldest: now.Add(time.Minute)}, 0}, // The dispatcher's clock is ahead.
		{queue.Queue{Waiting: 1, Later: 1}, 0},
		{queue.Queue{Running: 1, Oldest: now.Add(-time.Minute)}, 0},
	} {
		if got := c.Age(now); got != c.want {
			t.Errorf("the age of %+v is %v, want %v", c.Queue, got, c.want)
		}
	}
}
