package node

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestQueue_listsFunctionsOnlyIfTheyAreCounted(t *testing.T) {
	t.Parallel()
	status := queue.Status{Queues: []queue.Queue{{Actor: "app", Waiting: 9}}}
	if _, err := listQueues(status, true); !errors.Is(err, errNoFunctions) {
		t.Errorf("with servers that count no functions: %v", err)
	}
	status.CountsFunctions = true
	status.Queues[0].Functions = []queue.FunctionQueue{{Function: "idle"}, {Function: "mail", Waiting: 9, Ready: 4, Later: 3, Held: 2, Running: 1}}
	list, err := listQueues(status, true)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, row := range list.Table().Rows {
		got = append(got, strings.Join(row[:7], " "))
	}
	if want := []string{"app idle 0 0 0 0 0", "app mail 9 4 3 2 1"}; !slices.Equal(got, want) {
		t.Errorf("the rows are %q, want %q", got, want)
	}
}
