package calls

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func named(name string) *identity.ActorID { return &identity.ActorID{Name: name} }

func TestTable_joinsKeysAndClaimsAndSkipsInternalCalls(t *testing.T) {
	t.Parallel()
	var table Table
	table.Add(named("entity:room:a"), named("ann/x"), "say", 1, 0)
	table.Add(named("entity:room:b"), named("ann/y"), "say", 2, 1)
	table.Add(named("entity:room:b"), named("ann/y"), "pool:backlog", 1, 1)
	table.Add(named("hall"), named("ann/y"), "say", 1, 1)
	if got, want := table.Of("entity:room").Rows, []Row{{"ann", "say", 3, 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTable_isBoundedAndForgets(t *testing.T) {
	t.Parallel()
	var table Table
	start := time.Unix(1, 0)
	table.Tick(start)
	for i := range maxRowsOfActor + 7 {
		table.Add(named("a"), named(strconv.Itoa(i)), "f", 1, 1)
	}
	if got := table.Of("a"); got.IsPartial || !slices.Contains(got.Rows, Row{Calls: 7, Failed: 7}) {
		t.Errorf("got %v, want 7 calls of others", got)
	}
	for i := range maxRows {
		table.Add(named(strconv.Itoa(i)), named("ann"), "f", 1, 0)
	}
	for i, want := range []struct {
		rows      int
		isPartial bool
	}{{0, true}, {1, true}, {2, false}, {2, false}} {
		table.Tick(start.Add(time.Duration(i) * period))
		table.Add(named("late"), named("ann"), "f", 1, 0)
		if got := table.Of("late"); len(got.Rows) != want.rows || got.IsPartial != want.isPartial {
			t.Errorf("period %d: got %v, want %v", i, got, want)
		}
	}
}

func TestBy_givesAKindOneOwner(t *testing.T) {
	t.Parallel()
	for caller, want := range map[string]string{"alice": "go:alice", "entity:room:a": "go:entity:room/a", "entity:room": "go:entity:room"} {
		if got := By(caller); got != want {
			t.Errorf("By(%q) = %q, want %q", caller, got, want)
		}
	}
}
