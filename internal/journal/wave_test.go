package journal

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Clients may choose the id of a cancel.
func TestExplain_tellsApartCancelsWithOneID(t *testing.T) {
	t.Parallel()
	as := func(name string) identity.ActorID { return identity.ActorID{Name: name, UUID: identity.New()} }
	wave, pool := identity.New(), as("pool")
	var events []Event
	subjects := make(map[string][]identity.UUID)
	for i, name := range []string{"ann", "ops"} {
		who := as(name)
		run := as("owner")
		context := identity.New()
		why := "reason of " + name
		for _, e := range []Event{
			{Kind: CancelRequested, Actor: run, Peer: pool, Opener: true, Context: context, Canceller: who, Reason: why, Hop: 1},
			{Kind: CancelReached, Actor: pool, Peer: run, Context: context, Canceller: who, Reason: why, Hop: 1},
			{Kind: CancelRequested, Actor: pool, Peer: as("helper of " + name), Opener: true, Context: identity.New(), Canceller: pool, Cause: why, Hop: 2},
			{Kind: RunEnded, Actor: run, Peer: pool, Outcome: RunCanceled, Canceller: who, Reason: why},
		} {
			e.Wave, e.Time = wave, time.Unix(int64(i+1), 0)
			events = append(events, e)
		}
		subjects[name] = []identity.UUID{run.UUID, context}
	}
	text := func(id identity.UUID) string {
		x, err := Explain(events, id.String())
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(x.Lines(), "\n")
	}
	for name, other := range map[string]string{"ann": "ops", "ops": "ann"} {
		for _, id := range subjects[name] {
			if got := text(id); !strings.Contains(got, "reason of "+name) || !strings.Contains(got, "helper of "+name) || strings.Contains(got, other) {
				t.Errorf("work that %s has stopped is explained as\n%s", name, got)
			}
		}
		if got := text(wave); !strings.Contains(got, "reason of "+name) {
			t.Errorf("the id of both cancels is explained without %s:\n%s", name, got)
		}
	}
}

func TestExplain_aTraceHidesNothingWithItsDigits(t *testing.T) {
	t.Parallel()
	run := Run{ID: identity.New(), By: "ann", State: RunRunning}
	events := []Event{{Kind: ContextOpened, Context: identity.New(), Trace: TraceID(run.ID)}, run.Event()}
	if x, err := Explain(events, run.ID.String()); err != nil || x.Of != "run" {
		t.Errorf("got %+v, %v; want the run", x, err)
	}
}
