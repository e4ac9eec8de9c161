package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// crowd returns n actors of a few names on ten nodes, in the order of a list.
func crowd(n int) []discovery.Record {
	var nodes []identity.NodeID
	for i := range 10 {
		nodes = append(nodes, identity.NodeID{Name: fmt.Sprint("n", i%3), UUID: identity.New()})
	}
	records := make([]discovery.Record, n)
	for i := range records {
		records[i] = discovery.Record{
			Entry: discovery.Entry{
				Actor:      identity.ActorID{Name: fmt.Sprint("actor-", i%(n/10+1)), UUID: identity.New(), Node: nodes[i%len(nodes)]},
				Endpoints:  []string{"greet", "search"}[:1+i%2],
				Seq:        uint64(i),
				Registered: time.Unix(0, int64(i%7)*1e9).UTC(),
			},
			State: []discovery.State{discovery.StateUp, discovery.StateUp, discovery.StateSuspect}[i%3],
		}
	}
	slices.SortFunc(records, func(a, b discovery.Record) int { return byName(&a, &b) })
	return records
}

func TestQuery_pagesHoldEveryActorOnce(t *testing.T) {
	w := newWorld(t, Config{})
	f := &fake{Registrar: w.registrar, actors: crowd(100), status: w.registrar.Status()}
	s := &Server{cfg: Config{Registrar: f}, snapshots: newSnapshotter(f)}
	for _, sort := range []string{"", "name", "node", "registered"} {
		for _, limit := range []int{1, 7, 66, 67, 1000, 0} {
			q := Query{Sort: sort, Limit: limit, State: "up"}
			all := s.selected(q, 0)
			var got []*discovery.Record
			for pages := 0; ; pages++ {
				page, next, err := q.page(s.selected(q, 0))
				if err != nil || len(page) == 0 || limit > 0 && len(page) > limit || pages > len(all) {
					t.Fatalf("%+v: page of %d, %v", q, len(page), err)
				}
				got = append(got, page...)
				q.Cursor = next
				if next == "" {
					break
				}
			}
			if len(got) != 67 || !slices.Equal(got, all) {
				t.Errorf("by %q, %d at a time: %d actors, want 67 in order", sort, limit, len(got))
			}
		}
	}
}

// What comes and goes between two pages moves nothing else.
func TestQuery_pagesStandWhenActorsComeAndGo(t *testing.T) {
	all := crowd(30)
	pointers := func(records []discovery.Record) (p []*discovery.Record) {
		for i := range records {
			p = append(p, &records[i])
		}
		return p
	}
	q := Query{Limit: 10}
	_, next, err := q.page(pointers(all))
	if err != nil {
		t.Fatal(err)
	}
	q.Cursor = next
	page, _, err := q.page(pointers(all[10:])) // All of the first page are gone, the cursor's, too.
	if err != nil || page[0].Actor != all[10].Actor {
		t.Errorf("the second page begins with %v, %v, want %v", page[0].Actor, err, all[10].Actor)
	}
}

func TestServer_refusesWrongCursors(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo", "search")
	first, err := w.client.Actors(t.Context(), Query{Limit: 1})
	if err != nil || first.Next == "" || first.Total != 2 || len(first.Actors) != 1 {
		t.Fatalf("%+v, %v", first, err)
	}
	for _, q := range []string{"cursor=x", "cursor=%00", "cursor=e30", "cursor=e30%3D", "sort=node&cursor=" + first.Next, "limit=-1", "limit=x", "limit=1000001"} {
		if resp, body := w.get("GET", "/v1/actors?"+q); resp.StatusCode != 422 || resp.Header.Get("Content-Type") != web.ProblemJSON {
			t.Errorf("%s: %d, %s", q, resp.StatusCode, body)
		}
	}
	second, err := w.client.Actors(t.Context(), Query{Limit: 1, Cursor: first.Next})
	if err != nil || second.Next != "" || len(second.Actors) != 1 || second.Actors[0].Actor.Name != "search" {
		t.Errorf("%+v, %v", second, err)
	}
}

// The longest names have a second page, too.
func TestServer_takesItsOwnCursors(t *testing.T) {
	w := newWorld(t, Config{})
	for _, char := range []string{"<", `"`, "é"} {
		name := strings.Repeat(char, identity.MaxName/len(char))
		w.join(name, name, name)
		first, err := w.client.Actors(t.Context(), Query{Node: name, Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		second, err := w.client.Actors(t.Context(), Query{Node: name, Limit: 1, Cursor: first.Next})
		if err != nil || len(second.Actors) != 1 {
			t.Errorf("names of %s: the second page has %d actors, %.200v", char, len(second.Actors), err)
		}
	}
}

func FuzzQuery_page(f *testing.F) {
	all := crowd(5)
	f.Add(cursor("name", &all[2]))
	f.Add("e30")
	f.Fuzz(func(t *testing.T, text string) {
		records := []*discovery.Record{&all[0], &all[1], &all[2], &all[3], &all[4]}
		page, next, err := Query{Cursor: text, Limit: 2}.page(records)
		if len(page) > 2 {
			t.Errorf("cursor %q: %d actors", text, len(page))
		}
		if _, _, again := (Query{Cursor: next}).page(records); err == nil && again != nil {
			t.Errorf("cursor %q: next is %q, which is none", text, next)
		}
	})
}

func TestServer_saysHowFresh(t *testing.T) {
	w := newWorld(t, Config{Ready: func() error { return nil }})
	w.join("n1", "echo")
	f := &fake{Registrar: w.registrar, status: discovery.Status{
		Name: "r1", ID: identity.New(), Known: 3, Degraded: "isolated:\r\nö", Members: make([]discovery.Member, 2),
	}}
	long := time.Now().Add(-time.Minute)
	f.actors = []discovery.Record{{State: discovery.StateUp, NodeLastSeen: long}, {State: discovery.StateUp}, {State: discovery.StateSuspect, NodeLastSeen: long.Add(-time.Hour)}}
	s := NewServer(Config{Registrar: f})
	defer s.Close(t.Context())
	got := answerTo(s, httptest.NewRequest("GET", "/v1/actors", nil))
	for name, want := range map[string]string{
		headerPeers: "2/3", headerRegistrar: f.status.ID.String(), headerIndex: s.feed.now().String(), headerDegraded: "isolated:???", headerReset: "",
	} {
		if h := got.Header().Get(name); h != want {
			t.Errorf("%s is %q, want %q", name, h, want)
		}
	}
	var list Actors
	if err := json.Unmarshal(got.Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	if list.StalenessMS < 60_000 || list.StalenessMS > 600_000 || fmt.Sprint(list.StalenessMS) != got.Header().Get(headerStaleness) {
		t.Errorf("staleness is %d ms, want a minute", list.StalenessMS)
	}
	if list.Degraded != f.status.Degraded || list.API != "v1" || list.Registrar != "r1" {
		t.Errorf("head is %+v", list.Head)
	}
}

// What has been registered is shown, however soon somebody asks again.
func TestServer_listsAreNeverOlderThanARegistration(t *testing.T) {
	w := newWorld(t, Config{})
	for i := range 20 {
		w.join(fmt.Sprint("n", i), "echo")
		list, err := w.client.Actors(t.Context(), Query{})
		if err != nil || list.Total != i+1 {
			t.Fatalf("after %d registrations: %d actors, %v", i+1, list.Total, err)
		}
	}
}

func TestServer_getsOneActor(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	list, err := w.client.Actors(t.Context(), Query{})
	if err != nil {
		t.Fatal(err)
	}
	want := list.Actors[0].Actor
	if got, err := w.client.Actor(t.Context(), want.UUID); err != nil || got.Actor != want || got.API != "v1" {
		t.Errorf("got %+v, %v, want %v", got, err, want)
	}
	for path, want := range map[string]int{identity.New().String(): 404, "x": 422, "%2e%2e": 422, strings.Repeat("0", 36): 422} {
		if resp, body := w.get("GET", "/v1/actors/"+path); resp.StatusCode != want || resp.Header.Get("Content-Type") != web.ProblemJSON {
			t.Errorf("%s: %d, %s", path, resp.StatusCode, body)
		}
	}
}

// A discard is an answer that nobody reads.
type discard struct {
	header     http.Header
	largest, n int
}

func (d *discard) Header() http.Header { return d.header }
func (d *discard) WriteHeader(int)     {}
func (d *discard) Write(p []byte) (int, error) {
	d.largest, d.n = max(d.largest, len(p)), d.n+len(p)
	return len(p), nil
}
func (d *discard) SetWriteDeadline(time.Time) error { return nil }

// A long list is not in memory twice: it is written as it is encoded.
func TestServer_listsAreStreamed(t *testing.T) {
	d := &discard{header: http.Header{}}
	records := crowd(5000)
	var all []*discovery.Record
	for i := range records {
		all = append(all, &records[i])
	}
	if err := (Actors{}).write(d, all); err != nil {
		t.Fatal(err)
	}
	if d.n < 1<<20 || d.largest > 64<<10 {
		t.Errorf("%d bytes, up to %d at a time", d.n, d.largest)
	}
}

func BenchmarkServer_list100000(b *testing.B) {
	f := &fake{actors: crowd(100_000), status: discovery.Status{Name: "r1"}}
	for _, path := range []string{"/v1/actors?state=all", "/v1/actors?limit=1000", "/v1/actors?limit=1000&sort=registered"} {
		b.Run(strings.TrimPrefix(path, "/v1/actors?"), func(b *testing.B) {
			s := &Server{cfg: Config{Registrar: f}.withDefaults(), snapshots: newSnapshotter(f), feed: &feed{}, stopping: make(chan struct{})}
			s.metrics = newMetrics(s)
			h := s.handler()
			b.ReportAllocs()
			for b.Loop() {
				h.ServeHTTP(&discard{header: http.Header{}}, httptest.NewRequest("GET", path, nil))
			}
		})
	}
}

func TestQuery_selectsTheEntitiesOfAKind(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"entity:chat%20room%3A1:lobby": true, "entity:chat%20room%3A1:": true,
		"entity:chat%20room%3A12:lobby": false, "kind:chat room:1": false, "chat room:1": false,
	} {
		r := discovery.Record{Entry: discovery.Entry{Actor: identity.ActorID{Name: name}}, State: discovery.StateUp}
		if got := (Query{Kind: "chat room:1"}).selects(&r); got != want {
			t.Errorf("selects(%q) = %v, want %v", name, got, want)
		}
	}
}
