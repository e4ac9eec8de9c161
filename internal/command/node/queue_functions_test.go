package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestQueue_listsFunctions(t *testing.T) {
	t.Parallel()
	status := queue.Status{Queues: []queue.Queue{{Actor: "app", Waiting: 9}}}
	status.Queues[0].Functions = []queue.FunctionQueue{{Function: "idle"}, {Function: "mail", Waiting: 9, Ready: 4, Later: 3, Held: 2, Running: 1}}
	list := listQueues(status, true)
	var got []string
	for _, row := range list.Table().Rows {
		got = append(got, strings.Join(row[:7], " "))
	}
	if want := []string{"app idle 0 0 0 0 0", "app mail 9 4 3 2 1"}; !slices.Equal(got, want) {
		t.Errorf("the rows are %q, want %q", got, want)
	}
}
