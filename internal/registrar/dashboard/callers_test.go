package dashboard

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

func TestCallers_areAddedUpAndSayWhatIsMissing(t *testing.T) {
	t.Parallel()
	rows := []calls.Row{
		{Caller: "ann", Endpoint: "run", Calls: 9},
		{Caller: "bob", Endpoint: "run:exec", Calls: 2, Failed: 1},
		{Caller: "bob", Endpoint: "other", Calls: 1},
	}
	got := mergeCallers([]nodeCounts{
		{counts: &calls.Counts{Rows: rows}},
		{node: identity.NodeID{Name: "a"}, counts: &calls.Counts{Rows: rows, IsPartial: true}},
		{node: identity.NodeID{Name: "b"}},
		{node: identity.NodeID{Name: "c"}, err: context.DeadlineExceeded},
	}, "run")
	want := []calls.Row{{Caller: "bob", Endpoint: "run", Calls: 4, Failed: 2}, {Caller: "ann", Endpoint: "run", Calls: 18}}
	const doubt = "node a has more callers than it can count; node b does not answer; node c does not answer"
	if !slices.Equal(got.Callers, want) || got.Doubt != doubt {
		t.Errorf("got %+v, want %+v and %q", got, want, doubt)
	}
}

func TestCallers_beyondTheLimitAreOthers(t *testing.T) {
	t.Parallel()
	counts := &calls.Counts{Rows: []calls.Row{{Calls: 10, Failed: 3}}}
	for i := range maxCallers + 5 {
		counts.Rows = append(counts.Rows, calls.Row{Caller: strconv.Itoa(i), Calls: 1})
	}
	got := mergeCallers([]nodeCounts{{counts: counts}}, "").Callers[maxCallers:]
	if want := []calls.Row{{Calls: 15, Failed: 3}}; !slices.Equal(got, want) {
		t.Errorf("the list ends with %+v, want %+v", got, want)
	}
}
