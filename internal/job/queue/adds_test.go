package queue_test

import (
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestTryInOrder_returnsTheRunsOfTheFirstStarts(t *testing.T) {
	t.Parallel()
	const size = 10 << 10
	for name, c := range map[string]struct {
		labels []string
		want   int
	}{
		"all fit":   {[]string{"", ""}, 2},
		"too large": {make([]string, 10), 3},
		"a refusal": {[]string{"", "bad", ""}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var adds []*queue.Add
			for _, label := range c.labels {
				record := journal.RunRecord{Run: journal.Run{ID: identity.New(), Label: label}}
				adds = append(adds, &queue.Add{Record: record, Waiting: queue.Waiting{Request: make([]byte, size)}})
			}
			got, isUnsure, err := clientOf(t, &slowQueue{maxPayload: 7 * size}).TryInOrder(t.Context(), adds)
			if len(got) != c.want || isUnsure || err != nil {
				t.Fatalf("%s: got %d runs, %t, %v; want %d", name, len(got), isUnsure, err, c.want)
			}
			for i, run := range got {
				if run.ID != adds[i].Record.Run.ID {
					t.Errorf("%s: start %d gets the run of another", name, i)
				}
			}
		})
	}
}
