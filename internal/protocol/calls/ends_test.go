package calls

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// pass lets the time d go by for table, which is at now.
func pass(table *Table, now *time.Time, d time.Duration) {
	for end := now.Add(d); now.Before(end); {
		*now = now.Add(time.Second)
		table.Tick(*now)
	}
}

func TestTable_countsAllEntitiesOfAKindTogether(t *testing.T) {
	t.Parallel()
	var table Table
	for i := range 10_000 {
		table.Add(named("entity:room:"+strconv.Itoa(i)), named("ann"), "say", 2, 1)
	}
	table.Add(named("entity:room:1"), named("ann"), "actor:wait", 1, 0)
	table.Add(named("kind:room"), named("ann"), "entity", 1, 0)
	ends, isPartial := table.Ends()
	want := work.Ends{Endpoint: "say", Counts: work.Counts{Ended: 20_000, Failed: 10_000}}
	if got := ends["entity:room"].Ends; len(ends) != 1 || isPartial || len(got) != 1 || got[0] != want {
		t.Errorf("got %v, %t, want only %v", ends, isPartial, want)
	}
}

func TestTable_makesRoomAfterManyNamesAndKeepsPools(t *testing.T) {
	t.Parallel()
	var table Table
	now := time.Unix(1e9, 0)
	table.Tick(now)
	for i := range 10_000 {
		table.Add(named(strconv.Itoa(i)), named("ann"), "f", 1, 0)
	}
	table.Add(named("late"), named("ann"), "f", 1, 0)
	table.AddPool("pool")
	table.Add(named("pool"), named("ann"), "run:exec", 1, 0)
	if ends, isPartial := table.Ends(); len(ends) != maxNames+1 || !isPartial {
		t.Errorf("%d names, partial %t, want %d and a pool, and partial", len(ends), isPartial, maxNames)
	}
	pass(&table, &now, 2*crowdedIdle)
	table.Add(named("late"), named("ann"), "f", 1, 0)
	if ends, isPartial := table.Ends(); len(ends) != 2 || isPartial {
		t.Errorf("got %v, %t, want the pool and the late name", ends, isPartial)
	}
	pass(&table, &now, period+time.Minute)
	want := work.Ends{Endpoint: "run", Counts: work.Counts{Ended: 1}}
	if ends, _ := table.Ends(); len(ends) != 1 || ends["pool"].Ends[0] != want {
		t.Errorf("got %v, want only the pool", ends)
	}
	table.RemovePool("pool")
	table.Add(named("pool"), named("ann"), "run", 1, 0)
	if ends, _ := table.Ends(); len(ends) != 0 {
		t.Errorf("the last job of a closed pool shows as %v", ends)
	}
}

func TestTable_countsAGoActorThatHasTheNameOfAClosedPool(t *testing.T) {
	t.Parallel()
	var table Table
	now := time.Unix(1e9, 0)
	table.Tick(now)
	table.AddPool("mail")
	table.Add(named("mail"), named("ann"), "send", 5, 0)
	table.RemovePool("mail")
	pass(&table, &now, 2*crowdedIdle)
	table.Add(named("mail"), named("ann"), "send", 1, 0)
	ends, _ := table.Ends()
	if got := ends["mail"].Ends; len(got) != 1 || got[0].Ended != 1 {
		t.Errorf("got %v, want only the job of the Go actor", got)
	}
}

func TestTable_keepsTheRowOfACallerWhenOthersFindNoRoom(t *testing.T) {
	t.Parallel()
	var g generation
	first := key{"mail", "ann", "send"}
	row := g.row(first)
	for i := range maxRowsOfActor {
		g.row(key{"mail", strconv.Itoa(i), "send"})
	}
	if got := g.row(first); got != row {
		t.Errorf("the calls of ann count in %+v, want her own row", got)
	}
}
