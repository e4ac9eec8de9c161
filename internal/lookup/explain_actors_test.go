package lookup

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// storedEvents is a history that has only events.
type storedEvents struct {
	EventHistory
	events []journal.Event
}

func (h storedEvents) Events(string) ([]journal.Event, error) {
	events := slices.Clone(h.events)
	for i := range events {
		events[i].Seq, events[i].Time = uint64(i), time.Unix(int64(i+1), 0)
	}
	return events, nil
}

// explainerOf returns an explainer for a cluster in which only the actor up lives.
func explainerOf(events []journal.Event, up identity.ActorID, runs ...journal.Run) *Explainer {
	var record discovery.Record
	record.Actor = up
	find := (&shelf{runs: runs}).Find
	return &Explainer{
		Journal: emptyJournal{}, History: storedEvents{events: events}, Runs: find, Stored: find,
		Actors: func(discovery.Query) []discovery.Record { return []discovery.Record{record} },
	}
}

func TestExplain_saysOnlyWhatIsTrue(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	as := func(name string) identity.ActorID {
		return identity.ActorID{Name: name, UUID: identity.New(), Node: node}
	}
	pool, dead := as("sleep"), as("dead")
	alice, omar := as("alice"), as("omar")
	wave, job := identity.New(), identity.New()
	sum := sha256.Sum256(append(node.UUID[:], "runs"...))
	service := identity.ActorID{Name: "runs", UUID: identity.UUID(sum[:]), Node: node}
	event := func(kind journal.Kind, actor, peer identity.ActorID) journal.Event {
		return journal.Event{Kind: kind, Actor: actor, Peer: peer, Context: job, Endpoint: "run:exec", Canceller: omar, Reason: "typo", Wave: wave, Hop: 1}
	}
	asked, reached := event(journal.CancelRequested, omar, pool), event(journal.CancelReached, pool, alice)
	ended, late := event(journal.ContextEnded, pool, alice), event(journal.CancelAnswered, omar, pool)
	ended.Outcome, late.Outcome = "canceled", "already_done"
	told, standIn := event(journal.CancelReached, alice, pool), event(journal.CancelReached, alice, omar)
	told.Opener, told.Hop = true, 2
	standIn.Context = identity.UUID{}
	tools := journal.Event{Kind: journal.ActorCanceled, Actor: as("mcp:tools"), Canceller: omar, Reason: "typo", Wave: wave, Hop: 1}
	quoted := ended
	quoted.Peer, quoted.Reason = omar, "nobody listens there"
	idle := tools
	idle.Actor = dead
	run := journal.Run{ID: alice.UUID, By: "alice", Node: node, Actor: pool, State: journal.RunCanceled, Canceller: omar, Reason: "typo"}
	type events = []journal.Event
	const lives = "\nnothing is known to have ended it"
	for name, tt := range map[string]struct {
		events      events
		id          identity.UUID
		state, want string // state is that of the stored run, if there is one.
	}{
		"an actor with a canceled job":   {events{asked, reached, ended}, pool.UUID, "", lives + "\nsee also cancel " + wave.String()},
		"an actor with an abandoned job": {events{event(journal.ContextAbandoned, pool, alice), event(journal.Overrun, pool, alice)}, pool.UUID, "", lives},
		"an actor that canceled a call":  {events{event(journal.CancelRequested, pool, dead)}, pool.UUID, "", lives},
		"a canceled actor":               {events{reached, event(journal.ActorCanceled, pool, omar)}, pool.UUID, "", "\ncanceled by omar@n: typo"},
		"an actor on a dead node":        {events{{Kind: journal.ActorRegistered, Actor: dead}}, dead.UUID, "", "\nunknown: "},
		"the caller of a job":            {events{asked, reached, ended, told}, job, "", "└─ caller alice "},
		"the count of actors":            {events{reached, told, tools, event(journal.CancelReached, service, alice)}, wave, "", "reached 1 actor and 1 job"},
		"the request of a canceller":     {events{asked, reached}, omar.UUID, "", "request " + omar.UUID.String()},
		"a cancel after the end":         {events{asked, late}, job, "", "\nunknown: "},
		"the words of a user":            {events{quoted}, job, "", "omar@n: nobody listens there"},
		"an idle actor and a caller":     {events{reached, told, idle}, wave, "", "─ dead@n "},
		"a waiting run":                  {events{standIn}, run.ID, journal.RunCanceled, "run " + run.ID.String()},
		"a run with a canceled attempt":  {events{reached, ended}, run.ID, journal.RunOK, "\nok"},
		"a run canceled after a verdict": {events{run.Event()}, run.ID, journal.RunLost, "\nlost"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stored []journal.Run
			if run.State = tt.state; run.State != "" {
				stored = append(stored, run)
			}
			x, err := explainerOf(tt.events, pool, stored...).Explain(t.Context(), tt.id.String(), Rights{})
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if slices.ContainsFunc(x.Path, func(s journal.Step) bool { return s.Actor.Node != node || s.By.Node != node }) {
				t.Errorf("%s: programs get a step without its node: %+v", name, x.Path)
			}
			text := strings.Join(x.Lines(), "\n")
			has := func(part string) bool { return strings.Contains(text, part) }
			if never := []string{"alice@", "runs@", "mcp:tools", ":exec"}; !has(tt.want) || slices.ContainsFunc(never, has) {
				t.Errorf("%s: got\n%s\nwant %q, and none of %q", name, text, tt.want, never)
			}
		})
	}
}

func TestExplain_doesNotTakeAnEndedEntityForRunning(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	room := identity.ActorID{Name: "entity:room:a", UUID: identity.New(), Node: node}
	for _, hasHistory := range []bool{true, false} {
		for up, want := range map[identity.ActorID]string{room: "nothing is known to have ended it", {}: "give tandem explain its name, entity:room:a"} {
			synctest.Test(t, func(t *testing.T) {
				e := explainerOf(nil, up)
				e.Journal = startedJournal{room}
				if !hasHistory {
					e.History = nil
				}
				x, err := e.Explain(t.Context(), room.UUID.String(), Rights{})
				if err != nil || !strings.Contains(strings.Join(x.Lines(), "\n"), want) {
					t.Errorf("with a history %v: got %+v and %v, want %q", hasHistory, x, err, want)
				}
			})
		}
	}
}

// A startedJournal has only the registration of an actor.
type startedJournal struct{ actor identity.ActorID }

func (j startedJournal) Ring() *journal.Ring[journal.Event] {
	ring := journal.NewRing[journal.Event](1, 1)
	ring.Add(&journal.Event{Kind: journal.ActorRegistered, Time: time.Now(), Actor: j.actor}, true)
	return ring
}

func (startedJournal) Cancels() []journal.Event { return nil }
