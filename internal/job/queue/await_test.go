package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A client takes such an end for all that there is, and asks the node for nothing more.
func TestWholeEnd_neverLacksWhatTheNodeHas(t *testing.T) {
	t.Parallel()
	if got := queue.WholeEnd(&journal.RunRecord{Result: []byte("1")}); got == nil || string(got.Result) != "1" {
		t.Errorf("a small result gives %+v", got)
	}
	for name, end := range map[string]*journal.RunRecord{
		"only a state":   {Partial: true},
		"a private run":  {NoArgs: true, NoResult: true},
		"a large result": {Result: make([]byte, 100<<10)},
		"dropped output": {Frames: 2, Output: make([]journal.RunFrame, 1)},
	} {
		if queue.WholeEnd(end) != nil {
			t.Errorf("the end of %s counts as whole", name)
		}
	}
}
