package journal

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
)

// A cannedBus gives the same answer to every request. It keeps the last message that was published.
type cannedBus struct {
	Bus
	answer, published []byte
}

func (b *cannedBus) Request(context.Context, string, []byte) ([]byte, error) { return b.answer, nil }
func (*cannedBus) MaxPayload() int                                           { return 2048 }

func (b *cannedBus) Publish(_, _ string, data []byte) error {
	b.published = data
	return nil
}

var (
	fuzzNode   = identity.NodeID{Name: "n", UUID: identity.UUID{15: 1}}
	fuzzParent = identity.ActorID{Name: "parent", UUID: identity.UUID{15: 2}, Node: fuzzNode}
	fuzzChild  = identity.ActorID{Name: "child", UUID: identity.UUID{15: 3}, Node: fuzzNode}
	fuzzID     = identity.UUID{15: 4}
	fuzzRun    = Run{ID: fuzzID, Actor: fuzzChild, Endpoint: "work", By: "alice", Node: fuzzNode, Since: time.Unix(1e9, 0), State: RunRunning}
)

// fuzzEvents returns an event of each kind, all about one context.
func fuzzEvents() (events []Event) {
	for i, kind := range Kinds {
		events = append(events, Event{
			Seq: uint64(i + 1), Time: time.Unix(1e9, int64(i)*1e6), Kind: kind, Actor: fuzzChild, Peer: fuzzParent, Context: fuzzID,
			Endpoint: "work", Canceller: fuzzParent, Wave: fuzzID, Outcome: RunCanceled, Reason: "why", TookMS: 1.5, Trace: TraceID{1},
		})
	}
	return events
}

// fuzzKeeper keeps one run.
type fuzzKeeper struct{}

func (fuzzKeeper) Runs() []Run                      { return []Run{fuzzRun} }
func (fuzzKeeper) Output(identity.UUID, int) []byte { return []byte("output") }
func (fuzzKeeper) RunsWith([]identity.UUID) []Run   { return []Run{fuzzRun} }
func (fuzzKeeper) TakesQueued() bool                { return false }

// mustShow fails if the HTTP API could not write v.
func mustShow(t *testing.T, v any) {
	t.Helper()
	if _, err := json.Marshal(v); err != nil {
		t.Fatalf("a %T was accepted, but has no JSON: %v", v, err)
	}
}

// A registrar can store, explain and show whatever it accepts from a node.
func FuzzBatch(f *testing.F) {
	events := fuzzEvents()
	for i := range events {
		f.Add(must.Get(encoder.Marshal(batch{Version: wireVersion, Node: fuzzNode, To: 99, Events: events[i:min(i+3, len(events))]})))
	}
	f.Add(must.Get(encoder.Marshal(batch{
		Version: wireVersion, Node: fuzzNode, Running: 1, Pools: []Pool{{Actor: fuzzChild, Workers: 2, Waiting: 1}},
		Runs: &RunList{Runs: []Run{fuzzRun}, More: true}, Direct: []identity.UUID{fuzzID}, Output: []byte("output"),
	})))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &Collector{
			cfg: CollectorConfig{Bus: &cannedBus{answer: data}}, subjects: newSubjects(""), ring: NewRing[Event](16, 16),
			gaps: make(chan gap, 1), sources: make(map[identity.UUID]source),
		}
		c.receive(c.subjects.batches(fuzzNode.UUID.String()), "", data)
		b, err := c.ask(t.Context(), fuzzNode.UUID, nil)
		if err != nil {
			if c.ring.Last() > 0 {
				t.Fatalf("events of a refused batch were stored: %v", err)
			}
			return
		}
		if diff := cmp.Diff(b.Events, packEvents(b.Events)()); len(b.Events) > 0 && diff != "" {
			t.Fatalf("compression changed events:\n%s", diff)
		}
		for _, e := range b.Events {
			e.Log()
			for _, id := range []identity.UUID{e.Context, e.Actor.UUID, e.Wave} {
				if x, err := Explain(b.Events, id.String()); err == nil {
					mustShow(t, []any{x, x.Lines()})
				}
			}
		}
		mustShow(t, []any{b.Events, b.Pools, b.targets(), c.Cancels(), b.Runs})
	})
}

// The other decoders: questions to a node or a registrar, the answers of a registrar, and a trace id.
func FuzzQuestionsAndAnswers(f *testing.F) {
	query := RunQuery{ID: Short(fuzzID), By: "alice", Active: true, Before: identity.UUID{1}, Limit: 3}
	for _, v := range []any{
		question{After: 2, To: 9},
		question{Running: true},
		question{Running: true, ID: Short(fuzzID)},
		question{Runs: &query},
		question{Output: fuzzID},
		query,
		RunList{Runs: []Run{fuzzRun}, More: true, Keepers: []identity.NodeID{fuzzNode}},
		Located{Targets: []Target{{fuzzChild, fuzzID, "work", fuzzParent}, {Actor: fuzzChild}}, Silent: []identity.NodeID{fuzzNode}, Doubt: "new"},
	} {
		f.Add(must.Get(encoder.Marshal(v)))
	}
	f.Add([]byte(TraceID{1}.String()))
	n := NewNode(fuzzNode)
	n.subjects = newSubjects("")
	n.runs = fuzzKeeper{}
	n.search = SearchAmong(fuzzEvents()...)
	for _, e := range fuzzEvents() {
		n.Add(&e)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		bus := &cannedBus{answer: data}
		n.bus = bus
		n.answer("", "reply", data)
		if len(bus.published) > bus.MaxPayload() {
			t.Fatalf("the node's answer has %d bytes", len(bus.published))
		}
		if runs, err := n.FindRuns(t.Context(), RunQuery{Limit: 3}); err == nil {
			mustShow(t, runs)
		}
		if found, err := Locate(t.Context(), bus, "", Short(fuzzID)); err == nil {
			mustShow(t, found)
		}
		if q := (RunQuery{}); decoder.Unmarshal(data, &q) == nil {
			if page := q.Page([]Run{fuzzRun}); len(page.Runs) > max(q.Limit, 0) {
				t.Fatalf("%d runs for a limit of %d", len(page.Runs), q.Limit)
			}
		}
		if IsID(string(data)) {
			l := Locator{Bus: bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
				return nil, []identity.ActorID{fuzzChild}
			}}
			must.Get(encoder.Marshal(l.find(string(data))))
		}
		var id, again TraceID
		if id.UnmarshalText(data) == nil && (again.UnmarshalText([]byte(id.String())) != nil || again != id) {
			t.Fatalf("trace id %q does not survive as %v", data, id)
		}
	})
}

// Kinds lists all kinds.
var Kinds = []Kind{
	ActorRegistered, ActorCanceled, ActorGone, ContextOpened, ContextEnded, ContextAbandoned,
	CancelRequested, CancelReached, CancelAnswered, CancelAbsorbed, NodeDraining, Overrun, LinkLost, ProcessStep,
	RunStarted, RunEnded,
}
