package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A diary is a journal that the test writes.
type diary struct {
	cancels      []journal.Event
	ring         *journal.Ring[journal.Event]
	node         identity.NodeID
	actor        identity.ActorID
	context, cut identity.UUID
	asked        atomic.Int32
}

func (d *diary) Ring() *journal.Ring[journal.Event] { return d.ring }
func (d *diary) Missed() uint64                     { return 3 }
func (d *diary) Cancels() []journal.Event           { return d.cancels }

// Running says that node n runs one context and a pool, and that others are silent.
func (d *diary) Running(_ context.Context, node identity.UUID) (load journal.Load, err error) {
	d.asked.Add(1)
	if node != d.node.UUID {
		return load, context.DeadlineExceeded
	}
	return journal.Load{
		Contexts: []journal.Event{{Kind: journal.ContextOpened, Actor: d.actor, Context: d.context, Endpoint: "run", Peer: d.actor}}, Total: 7,
		Pools: []journal.Pool{{Actor: d.actor, Workers: 4, Busy: 1}},
	}, nil
}

func newDiary() *diary {
	d := &diary{ring: journal.NewRing[journal.Event](8, 8), node: identity.NodeID{Name: "n", UUID: identity.New()}, context: identity.New(), cut: identity.New()}
	d.actor = identity.ActorID{Name: "a", UUID: identity.New(), Node: d.node}
	d.add(journal.ContextOpened, d.context)
	d.add(journal.CancelReached, d.context)
	d.add(journal.Overrun, identity.UUID{})
	return d
}

func (d *diary) add(kind journal.Kind, id identity.UUID) {
	e := journal.Event{Kind: kind, Node: d.node, Actor: d.actor, Context: id}
	if kind == journal.CancelReached {
		e.Wave, e.Canceller = d.cut, identity.ActorID{Name: "alice", UUID: identity.New(), Node: d.node}
	}
	d.ring.Add(&e, kind == journal.ContextOpened)
}

// kinds returns the list that a query gets.
func (w *world) kinds(query string) (kinds []string, list Happenings) {
	w.t.Helper()
	resp, body := w.get(http.MethodGet, pathEvents+query)
	if err := json.Unmarshal([]byte(body), &list); err != nil || resp.StatusCode != http.StatusOK {
		w.t.Fatalf("%s: %s %s", query, resp.Status, body)
	}
	for _, e := range list.Events {
		kinds = append(kinds, string(e.Kind))
	}
	return kinds, list
}

func TestEvents_areListedAndFiltered(t *testing.T) {
	d := newDiary()
	w := newWorld(t, Config{Journal: d})
	all := []string{"context_opened", "cancel_reached", "overrun"}
	for query, want := range map[string][]string{
		"":                                      all,
		"?kind=overrun,context_opened":          {"context_opened", "overrun"},
		"?actor=a":                              all,
		"?actor=alice":                          {"cancel_reached"},
		"?actor=" + d.actor.UUID.String():       all,
		"?node=n":                               all,
		"?node=" + d.node.UUID.String():         all,
		"?node=m":                               nil,
		"?context=" + d.context.String():        all[:2],
		"?wave=" + d.cut.String():               {"cancel_reached"},
		"?trace=00000000000000000000000000ff":   nil,
		"?limit=2":                              all[1:],
		"?from=" + w.server.journalEpoch + "-2": {"overrun"},
	} {
		if got, _ := w.kinds(query); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", query, got, want)
		}
	}
	_, list := w.kinds("?limit=1")
	if list.More != 2 || list.Missed != 3 || list.Index != w.server.journalEpoch+"-3" || list.Events[0].Index != list.Index {
		t.Errorf("got %+v", list)
	}
	if resp, body := w.get(http.MethodHead, pathEvents); resp.StatusCode != http.StatusOK || body != "" {
		t.Errorf("HEAD: %s %q", resp.Status, body)
	}
}

// Whether a stream ends or starts over is the registrar's to say. A node that has an event
// of that name is not heard.
func TestEvents_noNodeSpeaksForTheRegistrar(t *testing.T) {
	d := newDiary()
	w := newWorld(t, Config{Journal: d})
	before, _ := w.kinds("")
	for _, kind := range []string{TypeReset, TypeEnd, TypeSnapshotEnd, TypeHeartbeat} {
		d.add(journal.Kind(kind), identity.UUID{})
	}
	if got, _ := w.kinds(""); !slices.Equal(got, before) {
		t.Errorf("got %q, want %q", got, before)
	}
}

// A stream begins with what there is and goes on; who comes back goes on where it was.
func TestEvents_areStreamedAndResumed(t *testing.T) {
	d := newDiary()
	w := newWorld(t, Config{Journal: d})
	read := func(from, until string) (kinds []string, last string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, w.url+pathEvents+"?kind=overrun&from="+from, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", web.Lines)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			var e Happening
			if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
				t.Fatal(err)
			}
			kinds = append(kinds, string(e.Kind))
			last = e.Index
			if string(e.Kind) == until {
				return kinds, last
			}
		}
		t.Fatalf("the stream ended after %q", kinds)
		return nil, ""
	}
	got, at := read("", TypeSnapshotEnd)
	if want := []string{"overrun", TypeSnapshotEnd}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	d.add(journal.Overrun, identity.UUID{})
	if got, _ = read(at, "overrun"); !slices.Equal(got, []string{TypeHeartbeat, "overrun"}) {
		t.Errorf("resumed: %q", got)
	}
	for range 8 {
		d.add(journal.Overrun, identity.UUID{})
	}
	if got, _ = read(at, TypeSnapshotEnd); got[0] != TypeReset || len(got) != 10 {
		t.Errorf("resumed too late: %q", got)
	}
	if got, _ = read("00000000-1", TypeSnapshotEnd); got[0] != TypeReset {
		t.Errorf("resumed elsewhere: %q", strings.Join(got, " "))
	}
}

func TestExplain_answersWhatIsKnown(t *testing.T) {
	d := newDiary()
	w := newWorld(t, Config{Journal: d, TraceURL: "http://traces/{trace_id}"})
	e := journal.Event{
		Kind: journal.CancelReached, Node: d.node, Actor: d.actor, Context: identity.New(), Wave: identity.New(), Hop: 1,
		Peer: d.actor, Canceller: d.actor, Reason: "enough", Trace: journal.TraceID{1},
	}
	e.Time = time.Now()
	d.ring.Add(&e, false)
	d.cancels = []journal.Event{{Kind: journal.CancelReached, Time: time.Unix(0, 0), Node: d.node, Seq: 99, Actor: d.actor}} // The ring forgot it long ago.
	id := e.Context.String()
	for _, ask := range []string{id, strings.ToUpper(id), id[len(id)-8:]} {
		x, err := w.client.Explain(t.Context(), ask)
		if err != nil || x.Reason != "enough" || x.Canceller != d.actor || x.TraceURL != "http://traces/01"+strings.Repeat("0", 30) {
			t.Errorf("%s: %+v, %v", ask, x, err)
		}
	}
	if _, err := w.client.Explain(t.Context(), identity.New().String()); err == nil || strings.Contains(err.Error(), "1970") {
		t.Errorf("events reach back further than the ring: %v", err)
	}
	for ask, want := range map[string]int{identity.New().String(): http.StatusNotFound, "zzzzzz": http.StatusNotFound, id[:8]: http.StatusConflict, "1": http.StatusUnprocessableEntity} {
		_, err := w.client.Explain(t.Context(), ask)
		if no, ok := errors.AsType[*StatusError](err); !ok || no.Status != want {
			t.Errorf("%s: %v, want status %d", ask, err, want)
		}
	}
}

// What runs is asked of the nodes, once a second however many want to know, unless somebody
// wants to know it anew; who does not answer is named.
func TestContexts_areWhatNodesSay(t *testing.T) {
	d := newDiary()
	w := newWorld(t, Config{Journal: d})
	w.join("silent", "echo")
	w.indexOf(2)
	for range 3 {
		list, err := w.client.Contexts(t.Context(), false)
		if err != nil || len(list.Silent) != 1 || list.Silent[0].Name != "silent" || list.Total != 0 {
			t.Fatalf("got %+v, %v", list, err)
		}
	}
	if n := d.asked.Load(); n > 2 {
		t.Errorf("the node was asked %d times", n)
	}
	before := d.asked.Load()
	if _, err := w.client.Contexts(t.Context(), true); err != nil || d.asked.Load() != before+1 {
		t.Errorf("for a fresh answer, the node was asked %d times, %v", d.asked.Load()-before, err)
	}
	shared := loadCache{begun: time.Now().Add(time.Minute), nodes: make([]nodeLoad, 1)} // Begun after whoever comes now.
	if got := shared.take(nil, true); len(got) != 1 {
		t.Errorf("who waited for a poll got %v", got)
	}
}
