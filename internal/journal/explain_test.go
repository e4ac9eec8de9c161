package journal

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files in testdata")

// load returns the events of a scenario. They were recorded by the tests of package
// cluster: see its flag -record.
func load(t *testing.T, file string) (events []Event) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		var e Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Fatal(err)
		}
		events = append(events, e)
	}
	if len(events) == 0 {
		t.Fatal("no events")
	}
	return events
}

// transcript explains every context and cancel of events.
func transcript(t *testing.T, events []Event) string {
	t.Helper()
	var b strings.Builder
	seen := make(map[identity.UUID]bool)
	for _, e := range events {
		for _, id := range []identity.UUID{e.Context, e.Wave} {
			if id == (identity.UUID{}) || seen[id] {
				continue
			}
			seen[id] = true
			x, err := Explain(events, Short(id))
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&b, "$ node explain %s\n%s\n\n", Short(id), strings.Join(x.Lines(), "\n"))
		}
	}
	return b.String()
}

// D-01, D-06, D-07, and what else ends work: what people read, as it was recorded.
func TestExplain_D01_D06_D07_asRecorded(t *testing.T) {
	files, err := filepath.Glob("testdata/*.jsonl")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".jsonl")
		t.Run(name, func(t *testing.T) {
			events := load(t, file)
			got := transcript(t, events)
			golden := "testdata/" + name + ".txt"
			if *rewrite {
				if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("differs from %s; run with -rewrite and read the diff (-want +got):\n%s", golden, diff)
			}
			shuffled := slices.Clone(events)
			rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			if again := transcript(t, shuffled); len(again) != len(got) {
				t.Errorf("in another order of arrival it says otherwise:\n%s", again)
			}
		})
	}
}

func TestExplain_saysHowFarBackItKnows(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	a, b := identity.New(), identity.New()
	events := []Event{{Time: at, Kind: ContextOpened, Context: a}, {Time: at.Add(1), Kind: ContextOpened, Context: b}}
	for id, want := range map[string]string{
		identity.New().String(): "events reach back to 2026-12-01T12:00:00Z",
		"12345":                 "nothing is known",
		"nothex":                "nothing is known",
		a.String()[:8]:          "may be job " + a.String() + ", job " + b.String(),
	} {
		if _, err := Explain(events, id); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", id, err, want)
		}
	}
	if _, err := Explain(nil, a.String()); err == nil || !strings.Contains(err.Error(), "no event is") {
		t.Errorf("without events: %v", err)
	}
	var unknown *UnknownError
	if _, err := Explain(events, "ffffffffffff"); !errors.As(err, &unknown) || !unknown.Oldest.Equal(at) {
		t.Errorf("got %v", err)
	}
	if x, err := Explain(events, Short(a)); err != nil || x.Outcome != OutcomeRunning {
		t.Errorf("what runs: %+v, %v", x, err)
	}
}

// D-06: an actor that had a part in a cancel was not canceled for that.
func TestExplain_D06_tellsPartsApart(t *testing.T) {
	events := load(t, "testdata/D-06.jsonl")
	for _, e := range events {
		want := map[Kind]string{
			CancelRequested: "asked others to end: too busy",
			ActorCanceled:   "canceled by killer: too busy",
			CancelReached:   "told of a cancel by killer: too busy",
		}[e.Kind]
		if want == "" {
			continue
		}
		x, err := Explain(events, e.Actor.UUID.String())
		if err != nil || x.Lines()[1] != want {
			t.Errorf("%v: %v, %v; want %s", e.Actor, x, err, want)
		}
	}
}

// The end of a worker is not that of its pool.
func TestExplain_aPoolOutlivesItsWorkers(t *testing.T) {
	pool := identity.ActorID{Name: "pool", UUID: identity.New(), Node: identity.NodeID{Name: "n", UUID: identity.New()}}
	n := NewNode(pool.Node)
	n.AddExit(Event{Actor: pool, Peer: pool, Context: identity.New()}, process.Exit{Rung: process.Killed, Signal: 9})
	if x, err := Explain(n.Events(), pool.UUID.String()); err != nil || x.Outcome != OutcomeRunning {
		t.Errorf("got %+v, %v", x, err)
	}
}

// Clients of a gateway know the id of their request, not that of the context it ran.
func TestExplain_aRequestEndsAsItsContext(t *testing.T) {
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	pool, id := identity.ActorID{Name: "pool", UUID: identity.New(), Node: node}, identity.New()
	request := identity.ActorID{Name: "alice", UUID: id, Node: node}
	user := identity.ActorID{Name: "user", UUID: identity.New(), Node: node}
	failed := Event{Kind: ContextEnded, Actor: pool, Peer: request, Context: identity.New(), Endpoint: "run", Outcome: "error", Reason: "exit status 3"}
	events := []Event{{Kind: ActorRegistered, Actor: user}, failed, {Kind: ContextEnded, Actor: pool, Peer: user, Context: identity.New(), Outcome: "error", Reason: "exit status 4"}}
	x, err := Explain(events, id.String())
	if err != nil || x.Of != "context" || x.ID != failed.Context.String() || x.Outcome != "error" || x.Reason != failed.Reason {
		t.Errorf("got %+v, %v", x, err)
	}
	if x, err := Explain(events, user.UUID.String()); err != nil || x.Outcome != OutcomeRunning {
		t.Errorf("an actor ended with a context that it had opened: %+v, %v", x, err)
	}
}

// Events come from other nodes. One may say that a context was opened by a request of the same id.
func TestExplain_aRequestThatNamesItself(t *testing.T) {
	id := identity.New()
	request := identity.ActorID{Name: "gateway/" + id.String(), UUID: id}
	events := []Event{{Kind: ContextOpened, Actor: request, Context: id, Opener: true}}
	if x, err := Explain(events, id.String()); err != nil || x.Outcome != OutcomeRunning {
		t.Errorf("got %+v, %v", x, err)
	}
}

// often returns the events of a pool whose jobs are canceled n times, each by a separate cancel or all by
// one.
func often(pool identity.ActorID, n int, one bool) (events []Event) {
	user := identity.ActorID{Name: "user", UUID: identity.New()}
	wave := identity.New()
	for range n {
		if !one {
			wave = identity.New()
		}
		e := Event{Kind: CancelReached, Actor: pool, Peer: user, Canceller: user, Context: identity.New(), Wave: wave, Hop: 1}
		ended := Event{Kind: ProcessStep, Actor: pool, Peer: pool, Context: e.Context, Outcome: "asked"}
		events = append(events, e, ended)
	}
	return events
}

// People see some of many cancels, and how many more there are.
func TestExplain_isShortForAnActorCanceledOften(t *testing.T) {
	pool := identity.ActorID{Name: "pool", UUID: identity.New()}
	x, err := Explain(often(pool, 5000, false), pool.UUID.String())
	if err != nil {
		t.Fatal(err)
	}
	if lines := x.Lines(); len(lines) > 30 || lines[len(lines)-1] != "… and 4990 more" || len(x.Others) != 5000 {
		t.Errorf("%d lines, the last %q, of %d other cancels", len(lines), lines[len(lines)-1], len(x.Others))
	}
}

// Any client can ask a registrar for an explanation, so Explain must be fast even if one cancel ended all
// known work.
func TestLongExplain_takesTimeInProportion(t *testing.T) {
	testkit.Long(t)
	pool, helper := identity.ActorID{Name: "pool", UUID: identity.New()}, identity.ActorID{Name: "helper", UUID: identity.New()}
	const jobs = 60_000 // A search for each would take four minutes.
	events := often(pool, jobs, true)
	for _, e := range events {
		if e.Kind == CancelReached { // The pool passed it on.
			e.Actor = helper
			e.Peer = pool
			e.Canceller = pool
			e.Context = identity.New()
			e.Hop = 2
			events = append(events, e)
		}
	}
	begun := time.Now()
	x, err := Explain(events, events[0].Wave.String())
	if err != nil || len(x.Path) != 2*jobs || len(x.Path[0].Process) != 1 || x.Path[1].Depth != 1 {
		t.Errorf("%d steps, %v", len(x.Path), err)
	}
	if took := time.Since(begun); took > 3*time.Minute { // It takes two seconds, on an idle machine.
		t.Errorf("it took %v", took)
	}
}

// The steps that ended a process appear below its actor, without breaking the edges of the tree.
func TestExplain_drawsAllLines(t *testing.T) {
	actor := func(name string) identity.ActorID {
		id := identity.ActorID{Name: name, UUID: identity.New()}
		id.Node = identity.NodeID{Name: name, UUID: id.UUID}
		return id
	}
	rungs := []Rung{{What: "asked", MS: 1}}
	x := &Explanation{Of: "cancel", Outcome: "canceled", Path: []Step{
		{Actor: actor("a"), By: actor("x"), Process: rungs},
		{Depth: 1, Actor: actor("b"), Process: rungs},
		{Depth: 2, Actor: actor("c"), Process: rungs},
		{Depth: 1, Actor: actor("d"), Process: rungs},
	}}
	var got []string
	for _, line := range x.tree() {
		got = append(got, strings.TrimRight(strings.ReplaceAll(strings.TrimSuffix(line, "asked to end"), "process asked 1.00 ms", "!"), " "))
	}
	want := []string{"x", "└─ a", "   │  !", "   ├─ b", "   │  │  !", "   │  └─ c", "   │     !", "   └─ d", "      !"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Arbitrary events from other nodes still give an answer of bounded size.
func TestExplain_takesAnyEvents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.Custom(func(t *rapid.T) (id identity.UUID) {
			id[15] = byte(rapid.IntRange(0, 4).Draw(t, "id"))
			return id
		})
		actor := rapid.Custom(func(t *rapid.T) identity.ActorID { return identity.ActorID{Name: "a", UUID: id.Draw(t, "actor")} })
		events := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Event {
			return Event{
				Kind: rapid.SampledFrom(Kinds).Draw(t, "kind"), Time: time.UnixMicro(rapid.Int64Range(0, 9).Draw(t, "time")),
				Actor: actor.Draw(t, "actor"), Peer: actor.Draw(t, "peer"), Canceller: actor.Draw(t, "canceller"),
				Context: id.Draw(t, "context"), Wave: id.Draw(t, "wave"), Hop: rapid.IntRange(-1, 3).Draw(t, "hop"), Opener: rapid.Bool().Draw(t, "opener"),
			}
		}), 0, 20).Draw(t, "events")
		x, err := Explain(events, rapid.SampledFrom([]string{"00000001", "000000000002", "000003"}).Draw(t, "asked"))
		if err == nil && (len(x.Lines()) == 0 || len(x.Path) > len(events)) {
			t.Errorf("got %+v", x)
		}
	})
}
