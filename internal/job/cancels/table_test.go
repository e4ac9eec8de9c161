package cancels

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

var (
	node  = identity.NodeID{Name: "n", UUID: identity.New()}
	pool  = actor("pool")
	bob   = actor("bob")
	begin = time.Unix(1e9, 0)
)

func actor(name string) identity.ActorID {
	return identity.ActorID{Name: name, UUID: identity.New(), Node: node}
}

// reached returns an event in which bob cancels a job of alice, after change has modified it.
func reached(wave byte, change func(e *journal.Event)) journal.Event {
	e := journal.Event{
		Kind: journal.CancelReached, Time: begin, Actor: pool, Peer: actor("alice/x"), Context: identity.New(),
		Canceller: bob, Reason: "late", Wave: identity.UUID{wave}, Hop: 1,
	}
	if change != nil {
		change(&e)
	}
	return e
}

func listFor(owner string, versions []Summary) string {
	var rows []string
	for _, s := range Join(slices.DeleteFunc(slices.Clone(versions), func(s Summary) bool { return s.Owner != owner })) {
		rows = append(rows, fmt.Sprintf("%s %s %s %d", s.Canceller.Name, s.Effect, s.Target.Name, s.OnNodes+s.Waiting))
	}
	return strings.Join(rows, "; ")
}

func TestTable_hasOneSummaryForEachCancel(t *testing.T) {
	t.Parallel()
	type event = journal.Event
	later := func(e *event) { e.Time = begin.Add(2 * maxPause) }
	relayed := func(e *event) {
		e.Origin, e.OriginReason = bob, "late"
		e.Canceller, e.Reason = pool, "canceled by bob: late"
		e.Actor, e.Hop = actor("leaf"), 2
	}
	foreign := func(e *event) {
		e.Actor, e.Context = e.Peer, identity.UUID{}
		e.Foreign = true
	}
	whole := func(e *event) {
		e.Kind, e.Context = journal.ActorCanceled, identity.UUID{}
		e.Count = 1
	}
	asked := func(e *event) { e.Kind, e.Peer = journal.CancelRequested, pool }
	service := sha256.Sum256(append(node.UUID[:], "pool"...))
	const one, two = "bob work pool 0", "bob work pool 0; bob work pool 0"
	for name, tt := range map[string]struct {
		events    []event
		all, hers string
	}{
		"a chain":               {[]event{reached(1, asked), reached(1, nil), reached(1, relayed)}, one, one},
		"a slow cancel":         {[]event{reached(1, nil), reached(1, later)}, one, one},
		"two ids at once":       {[]event{reached(1, nil), reached(2, nil)}, one, one},
		"two ids apart":         {[]event{reached(1, nil), reached(2, later)}, two, two},
		"two requests":          {[]event{reached(1, nil), reached(2, func(e *event) { e.Canceller = actor("bob") })}, two, two},
		"one id, two reasons":   {[]event{reached(1, nil), reached(1, func(e *event) { e.Reason = "wrong" })}, two, two},
		"a whole actor":         {[]event{reached(1, whole), reached(1, nil)}, "bob actor pool 0", one},
		"a frozen node":         {[]event{reached(1, asked)}, "bob asked pool 0", ""},
		"the parent of another": {[]event{reached(1, foreign), reached(1, relayed)}, "bob work leaf 0", ""},
		"the list of tools":     {[]event{reached(1, func(e *event) { e.Actor = actor(tools) })}, "", ""},
		"a service":             {[]event{reached(1, func(e *event) { e.Actor.UUID = identity.UUID(service[:]) })}, "", ""},
	} {
		var versions []Summary
		for range 2 { // Two registrars get the events in opposite orders.
			var table Table
			for _, e := range tt.events {
				table.AddEvent(&e)
				versions = append(versions, table.Take()...)
			}
			slices.Reverse(tt.events)
		}
		for owner, want := range map[string]string{"": tt.all, "alice": tt.hers, "bob": ""} {
			if got := listFor(owner, versions); got != want {
				t.Errorf("%s, for the owner %q: got %q, want %q", name, owner, got, want)
			}
		}
	}
}

func TestTable_staysSmallForALargeCancel(t *testing.T) {
	t.Parallel()
	var table Table
	for i := range 10_000 {
		r := journal.Run{By: "alice", Actor: pool, State: journal.RunCanceled, Canceller: bob, Ended: begin.Add(time.Duration(i) * time.Millisecond)}
		table.AddWaiting(&r)
		e := r.Event()
		e.Wave, e.Reason = identity.New(), "requested"
		table.AddEvent(&e)
	}
	versions := table.Take()
	if got := listFor("alice", versions); got != "bob work pool 20000" || len(versions) != 2 || len(table.recent) > maxKeys+1 {
		t.Errorf("got %q in %d summaries, with %d keys", got, len(versions), len(table.recent))
	}
}

func TestTable_keepsTheNewestOfAFlood(t *testing.T) {
	t.Parallel()
	for owners, want := range map[int]int{1: 2*(MaxListed+1) + 1, 20: maxTaken} {
		var table Table
		table.AddWaiting(&journal.Run{By: "alice", Actor: pool, Canceller: bob, Ended: begin})
		last := begin
		for i := range maxKeys {
			last = last.Add(time.Millisecond)
			table.AddWaiting(&journal.Run{By: fmt.Sprint("eve", i%owners), Canceller: actor("eve"), Ended: last})
		}
		held := len(table.changed)
		versions := table.Take()
		if held > maxKeys || len(versions) != want {
			t.Fatalf("%d owners: the table holds %d changes and returns %d, want %d", owners, held, len(versions), want)
		}
		hasLast := slices.ContainsFunc(versions, func(s Summary) bool { return s.Time.Equal(last) })
		if hers := listFor("alice", versions); hers != "bob work pool 1" || !hasLast {
			t.Errorf("%d owners: the list of another owner is %q; has the last cancel: %t", owners, hers, hasLast)
		}
	}
}
