package gateway

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// addRooms adds a node with the kind "room". Its entities have the endpoints double and repeat, and refuse bob.
func (w *world) addRooms() {
	w.Helper()
	cfg := cluster.Config{Name: "rooms", Join: w.join, Kinds: []cluster.Kind{{
		Name:  "room",
		Allow: func(identity.ActorID) bool { return true },
		Admit: func(caller identity.ActorID, _ string) error {
			if caller.Name == "bob" {
				return errors.New("bob is no member")
			}
			return nil
		},
		Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil }), repeat.Serve(w.repeat)}, nil
		},
	}}}
	if w.join == "" {
		cfg.Peer = w.far
	}
	w.node(cfg)
	if _, err := w.near.WaitFor(testkit.Soon(w), "kind:room"); err != nil {
		w.Fatal(err)
	}
}

func TestEntities_haveFewNamesOfSpans(t *testing.T) {
	t.Parallel()
	spans, w := tracetest.NewInMemoryExporter(), &world{T: t}
	w.far = w.node(cluster.Config{Name: "far"})
	w.near = w.node(cluster.Config{Name: "near", Peer: w.far, TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))})
	w.populate()
	w.serve(Config{})
	w.addRooms()
	w.expect(200, "2", "POST /v1/actors/entity:room:secret/double", "1")
	for _, path := range []string{"entity:room:secret/secret", "math/secret", "secret/double", "entity:secret:a/double"} {
		w.expect(404, "", "POST /v1/actors/"+path, "1")
	}
	var names []string
	for _, s := range spans.GetSpans() {
		names = append(names, s.Name)
	}
	if all := strings.Join(names, "\n"); strings.Contains(all, "secret") || !strings.Contains(all, "entity:room/double") {
		t.Errorf("the spans are:\n%s", all)
	}
}

func TestInternal_isRefusedAtEveryEntrance(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.addRooms()
	const order, inBatch = `{"1":"room","2":"tickets"}`, "X-Tandem-Batch: 01a2af04-c65d-7c63-b008-58125ea9a22c"
	for _, headers := range [][]string{
		nil,
		{"Accept: text/event-stream"},
		{"Content-Type: application/cbor"},
		{"Content-Type: application/octet-stream"},
		{"Prefer: respond-async"},
		{queued},
		{queued, inBatch},
	} {
		for path, want := range map[string]string{
			"kind:room/start": "call entity:room:KEY", "kind%3Aroom/entity": "is internal", "kind:room/condition": "is internal",
			"mcp:tools/announcement": "tools/list", "math/actor:wait": "own endpoints", "entity:room:a/actor:holder": "is internal",
			"math/pool:backlog": "is internal",
		} {
			w.expect(403, want, "POST /v1/actors/"+path, order, append([]string{as("admin")}, headers...)...)
		}
	}
	w.expect(403, `"begun":false`, "POST /v1/actors/kind:room/start?input=body", "", as("alice"))
	w.expect(404, `"begun":false`, "POST /v1/exec/kind:room", "", as("alice"))
	if p, err := w.near.Find(testkit.Soon(t), "tickets"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("Find = %v, %v; want no actor", p, err)
	}
}

// The endpoints of hosts are refused by name, so a new one must not be forgotten.
func TestInternal_coversEveryEndpointOfAHost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return nil, nil }
	allow := func(identity.ActorID) bool { return true }
	w.node(cluster.Config{Name: "host", Peer: w.far, Kinds: []cluster.Kind{
		{Name: "shared", Serve: serve, Allow: allow},
		{Name: "owned", Serve: serve, Allow: allow, PerOwner: true},
	}})
	for _, name := range []string{"kind:shared", "kind:owned"} {
		host, err := w.near.WaitFor(testkit.Soon(t), name)
		if err != nil {
			t.Fatal(err)
		}
		_, err = double.Call(testkit.Soon(t), host, 1)
		declared := regexp.MustCompile(`declares "(.+)", not`).FindStringSubmatch(fmt.Sprint(err))
		if declared == nil {
			t.Fatalf("got %v, want the endpoints of %s", err, name)
		}
		for endpoint := range strings.SplitSeq(declared[1], `", "`) {
			w.expect(403, "is internal", "POST /v1/actors/"+name+"/"+endpoint, "{}")
		}
	}
}

func TestInternal_isNoTool(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(mcptool.Set{
		"now":   {Description: "Asks a host.", Actor: "kind:room", Endpoint: "condition"},
		"later": {Description: "Asks a host in a run.", Actor: "kind:room", Endpoint: "condition", Detach: true},
	})})
	w.addRooms()
	s := w.agent("2025-06-18", func(string) {})
	for _, tool := range []string{"now", "later"} {
		if got := w.use(s, tool, nil); !strings.Contains(got, "is internal") {
			t.Errorf("%s: got %q, want a refusal", tool, got)
		}
	}
}

func TestInternal_leavesOtherEndpointsOfItsNamesToUsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for _, name := range []string{"kind:mine", "mcp:tools"} {
		if _, err := w.far.Spawn(testkit.Soon(t), name, double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil })); err != nil {
			t.Fatal(err)
		}
		w.expect(200, "14", "POST /v1/actors/"+name+"/double", "7")
	}
}

func TestInternal_leavesSimilarNamesToUsers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	var endpoints []cluster.Endpoint
	names := []string{"start", "entity", "actor:list", "pool:size", "mcp:tools"}
	for _, name := range names {
		endpoints = append(endpoints, cluster.Func[int, int](name).Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
	}
	if _, err := w.far.Spawn(testkit.Soon(t), "kindly", endpoints...); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		w.expect(200, "7", "POST /v1/actors/kindly/"+name, "7")
	}
}

func TestEntity_refusesCallersWith403(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.addRooms()
	for range 2 { // The first round meets the start, and the second an entity that runs.
		for _, endpoint := range []string{"double", "repeat"} {
			got := w.expect(403, "bob is no member", "POST /v1/actors/entity:room:a/"+endpoint, "1", as("bob"))
			if !strings.Contains(got, `"code":"not-allowed"`) || !strings.Contains(got, `"begun":false`) {
				t.Errorf("%s: got %s, want a refusal", endpoint, got)
			}
		}
		w.expect(403, "bob is no member", "POST /v1/actors/entity:room:a/repeat", "1", as("bob"), "Prefer: respond-async")
		w.expect(200, "2", "POST /v1/actors/entity:room:a/double", "1", as("alice"))
	}
}

func TestSingleton_isNotMissingWhileItMoves(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	holds, load := make(chan bool, 2), make(chan bool, 1)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	compete := func(n *cluster.Node) {
		wg.Go(func() {
			_ = n.Singleton(t.Context(), "tickets", func(ctx context.Context) error { // It ends with the test.
				holds <- true
				select {
				case <-load:
				case <-ctx.Done():
				}
				p, err := n.Spawn(ctx, "tickets", double.Serve(func(_ context.Context, n int) (int, error) { return 2 * n, nil }))
				if err != nil {
					return err
				}
				return p.Wait(ctx)
			})
		})
	}
	for _, name := range []string{"first", "second"} {
		n := w.node(cluster.Config{Name: name, Peer: w.far})
		compete(n)
		testkit.Receive(t, "the term", holds)
		w.expect(503, `"code":"starting"`, "POST /v1/actors/tickets/double", "1")
		load <- true
		testkit.Eventually(t, "an answer", func() bool {
			resp, body := w.do("POST", "/v1/actors/tickets/double", "1")
			if resp.StatusCode != 200 && resp.StatusCode != 503 {
				t.Errorf("%s: %s", resp.Status, body)
			}
			return resp.StatusCode != 503
		})
		if err := n.Drain(testkit.Soon(t)); err != nil {
			t.Fatal(err)
		}
	}
	w.expect(404, "actor-not-found", "POST /v1/actors/nobody/double", "1")
}

func TestNames_selectsTheEntitiesOfAKind(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	w.addRooms()
	w.expect(200, "2", "POST /v1/actors/entity:room:a/double", "1")
	testkit.Eventually(t, "the entity in the list", func() bool {
		return strings.Contains(w.expect(200, "", "GET /v1/names?kind=room", ""), `"names":["entity:room:a"]`)
	})
	w.expect(200, `"names":[]`, "GET /v1/names?kind=roo", "")
}

func TestInstance_tellsThatTheStateIsGone(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	w.addRooms()
	const room, async = "/v1/actors/entity:room:a", "Prefer: respond-async"
	instance := func(status int, want, endpoint, arg string, headers ...string) string {
		t.Helper()
		resp, body := w.do("POST", room+endpoint, arg, headers...)
		if resp.StatusCode != status || !strings.Contains(body, want) {
			t.Fatalf("%s %q: %s, %s; want %d, %s", endpoint, headers, resp.Status, body, status, want)
		}
		return resp.Header.Get(headerInstance)
	}
	first := instance(200, "2", "/double", "1", "Idempotency-Key: k")
	old := headerInstance + ": " + first
	stream := w.open(room+"/repeat", "0", old)
	for what, got := range map[string]string{
		"call": instance(200, "2", "/double", "1", old), "problem": instance(422, "argument", "/double", "true"),
		"run": instance(202, first, "/double", "1", old, async), "stream": stream.resp.Header.Get(headerInstance), "frame": stream.next().Instance,
	} {
		if got != first || got == "" {
			t.Errorf("the %s has the instance %q, want %q", what, got, first)
		}
	}

	p, err := w.near.Find(testkit.Soon(t), "entity:room:a")
	if err == nil {
		err = p.Cancel(testkit.Soon(t), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = p.Wait(testkit.Soon(t)) // Its error is never nil.
	second := instance(200, "2", "/double", "1")
	for _, got := range []string{
		instance(409, `"code":"state-gone"`, "/double", "1", old), instance(409, `"begun":false`, "/repeat", "0", old),
		instance(409, "state-gone", "/double", "1", old, async), instance(200, "2", "/double", "1", headerInstance+": "+second),
	} {
		if got != second || got == first {
			t.Errorf("got the instance %q, want %q, which follows %q", got, second, first)
		}
	}
	if got := instance(200, "2", "/double", "1", "Idempotency-Key: k"); got != first {
		t.Errorf("the repeated answer has the instance %q, want %q", got, first)
	}
	instance(400, "not the UUID", "/double", "1", headerInstance+": 7")
	instance(400, "queued runs", "/double", "1", old, queued)
	w.expect(400, "only for entities", "POST /v1/actors/math/double", "1", old)
}

func TestEntities_newKeysStartWhereTheirEndpointExists(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	w.addRooms()
	w.node(cluster.Config{Name: "outdated", Join: w.join, Kinds: []cluster.Kind{{
		Name:  "room",
		Allow: func(identity.ActorID) bool { return true },
		Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return nil, nil },
	}}})
	for i := range 12 {
		w.expect(200, "14", fmt.Sprintf("POST /v1/actors/entity:room:call%d/double", i), "7")
		w.expect(202, "", fmt.Sprintf("POST /v1/actors/entity:room:run%d/double", i), "7", "Prefer: respond-async")
		w.expect(202, "", fmt.Sprintf("POST /v1/actors/entity:room:queued%d/double", i), "7", "Prefer: respond-async", queued)
	}
}
