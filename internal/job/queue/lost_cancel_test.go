package queue_test

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestNameCancel_givesALostRunItsFirstCanceller(t *testing.T) {
	t.Parallel()
	by := func(name string, at byte) *queue.Cancel {
		return &queue.Cancel{ID: identity.UUID{5: at, 6: 0x70}, By: identity.ActorID{Name: name}}
	}
	lost := journal.Run{State: journal.RunLost}
	for name, c := range map[string]struct {
		run     journal.Run
		cancels []*queue.Cancel
		want    string
	}{
		"two cancels":     {lost, []*queue.Cancel{by("bob", 2), by("alice", 1)}, "alice"},
		"a nameless one":  {lost, []*queue.Cancel{nil, by("", 1), by("bob", 2)}, "bob"},
		"none":            {lost, nil, ""},
		"a named run":     {journal.Run{State: journal.RunLost, Canceller: identity.ActorID{Name: "carol"}}, []*queue.Cancel{by("bob", 2)}, "carol"},
		"a run that ends": {journal.Run{State: journal.RunOK}, []*queue.Cancel{by("bob", 2)}, ""},
	} {
		queue.NameCancel(&c.run, c.cancels...)
		if c.run.Canceller.Name != c.want {
			t.Errorf("%s: the canceller is %q, want %q", name, c.run.Canceller.Name, c.want)
		}
	}
}
