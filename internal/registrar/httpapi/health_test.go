package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestServer_healthListsItsChecks(t *testing.T) {
	s, f := newFake(t)
	get := func(path string) (int, string, string) {
		got := answerTo(s, httptest.NewRequest("GET", path, nil))
		return got.Code, got.Body.String(), got.Header().Get("Content-Type")
	}
	if code, body, kind := get("/healthz"); code != 200 || body != "ok\n" || kind != "text/plain; charset=utf-8" {
		t.Errorf("healthy: %d, %q, %s", code, body, kind)
	}
	all := "[+]registry ok\n[+]ready ok\n[+]nats ok\n[+]degraded ok\n[+]state ok\n[+]gossip ok\nhealthz check passed\n"
	for _, path := range []string{"/healthz?verbose", "/healthz?verbose=true"} {
		if code, body, _ := get(path); code != 200 || body != all {
			t.Errorf("%s: %d, %q", path, code, body)
		}
	}
	f.status.BusError, f.status.Known = "no broker", 3
	want := "[-]nats failed: no broker\n[+]degraded ok\n[+]state ok\n[-]gossip failed: 1 of 3 registrars are alive\nhealthz check failed\n"
	if code, body, _ := get("/healthz?verbose"); code != 503 || !strings.HasSuffix(body, want) {
		t.Errorf("unhealthy: %d, %q, want %q", code, body, want)
	}
	if code, body, kind := get("/healthz"); code != 503 || kind != web.ProblemJSON || !strings.Contains(body, "nats: no broker; gossip: 1 of 3") {
		t.Errorf("unhealthy: %d, %q, %s", code, body, kind)
	}
}

func TestServer_healthKnowsTheFileOfTokens(t *testing.T) {
	const token = "token-token-token-token"
	path := filepath.Join(t.TempDir(), keys.Tokens)
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte("observe "+token+"\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	synctest.Test(t, func(t *testing.T) {
		tokens, err := keys.OpenTokens(filepath.Dir(path))
		if err != nil {
			t.Fatal(err)
		}
		s := &Server{cfg: Config{Tokens: tokens, Registrar: &fake{}}.withDefaults(), stopping: make(chan struct{})}
		for text, want := range map[string]string{"": "[+]tokens ok\n", "observe\n": "[-]tokens failed: keys: " + path + ": line 2: want"} {
			write(text)
			time.Sleep(2 * time.Second) // Files are read at most once a second.
			answer, err := s.healthz(t.Context(), &healthInput{verbose: true})
			if err != nil || !strings.Contains(string(answer.Body), want) {
				t.Errorf("%q: %s, %v, want %q", text, answer.Body, err, want)
			}
		}
	})
}

func TestCountVersions_countsLiveProcesses(t *testing.T) {
	t.Parallel()
	got := countVersions(discovery.Status{Version: "9.0.0", Members: []discovery.Member{{Version: "9.0.0"}, {}, {}}}, []discovery.NodeRecord{
		{State: discovery.StateUp, Version: "9.0.0"},
		{State: discovery.StateSuspect, Version: "9.0.0"},
		{State: discovery.StateEvicted, Version: "8.0.0"},
		{State: discovery.StateUp},
	})
	want := map[processKind]int{{"registrar", "9.0.0"}: 1, {"registrar", "unknown"}: 2, {"node", "9.0.0"}: 2, {"node", "unknown"}: 1}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestServer_metricsNameNobody(t *testing.T) {
	w := newWorld(t, Config{Ready: func() error { return errors.New("not yet") }})
	w.join("n1", "echo", "search")
	list, err := w.client.Actors(t.Context(), Query{})
	if err != nil {
		t.Fatal(err)
	}
	w.get("GET", "/v1/actors/"+list.Actors[0].Actor.UUID.String())
	w.get("GET", "/v1/nowhere/"+list.Actors[0].Actor.UUID.String())
	w.get("POST", "/v1/actors")
	resp, body := w.get("GET", "/metrics")
	if kind := resp.Header.Get("Content-Type"); !strings.HasPrefix(kind, "text/plain; version=0.0.4") {
		t.Errorf("content type is %s", kind)
	}
	for _, line := range []string{
		`tandem_registry_entries{state="up"} 2`, `tandem_registry_nodes{state="up"} 1`, `tandem_registry_nodes{state="evicted"} 0`,
		`tandem_registry_versions{role="node",version="` + release.Version + `"} 1`,
		`tandem_registry_versions{role="registrar",version="` + release.Version + `"} 1`,
		`tandem_registry_behind 0`, `tandem_registry_events_total 3`, `tandem_registry_dropped_total 0`, `tandem_registry_malformed_total 0`,
		`tandem_gossip_members{state="alive"} 1`, `tandem_gossip_members{state="dead"} 0`, `tandem_registry_evictions_total 0`, `tandem_registrar_health_score 0`, `tandem_registrar_ready 0`, `tandem_registrar_draining 0`, `tandem_registrar_watchers 0`, `tandem_registrar_waiters 0`,
		`tandem_http_requests_total{code="200",route="/v1/actors"} 1`, `tandem_http_requests_total{code="200",route="/v1/actors/{uuid}"} 1`,
		`tandem_http_requests_total{code="404",route="other"} 1`, `tandem_http_requests_total{code="405",route="other"} 1`,
	} {
		if !strings.Contains(body, "\n"+line+"\n") {
			t.Errorf("there is no %s", line)
		}
	}
	for _, name := range []string{"echo", "search", "n1", "r1", list.Actors[0].Actor.UUID.String(), list.Actors[0].Actor.Node.UUID.String()} {
		if strings.Contains(body, `"`+name+`"`) {
			t.Errorf("%s is a label", name)
		}
	}
	if !strings.Contains(body, "\ntandem_registrar_degraded ") {
		t.Error("it does not say whether it is degraded")
	}
}

// A client that does not wait for its answer is no failure of the server's.
func TestMetrics_clientThatGoesIsNoFailure(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	ctx, stop := context.WithCancel(t.Context())
	stop()
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/actors?wait=1m&index="+w.indexOf(2), http.NoBody)
	r.Host = "127.0.0.1:8400"
	answerTo(w.server, r)
	if _, body := w.get("GET", "/metrics"); !strings.Contains(body, `{code="499",route="/v1/actors"} 1`) || strings.Contains(body, `code="500"`) {
		t.Errorf("counted %s", body[strings.Index(body, "# TYPE tandem_http"):])
	}
}

// Every path of the description can be asked for its headers alone, and says
// the same as to a GET, but for the body.
func TestServer_headWorksEverywhere(t *testing.T) {
	d := newDiary()
	empty := func(context.Context) (queue.Status, error) { return queue.Status{Queues: []queue.Queue{}}, nil }
	w := newWorld(t, Config{Journal: d, Runs: oneRun{}, Backups: new(backups), Queue: empty})
	w.join("n1", "echo")
	list, err := w.client.Actors(t.Context(), Query{})
	if err != nil {
		t.Fatal(err)
	}
	w.warm()
	paths := []string{"/metrics", "/openapi.json", "/openapi.yaml"}
	for path, item := range w.description(t) {
		if _, ok := item.(map[string]any)["get"]; ok && path != "/v1/machines" && path != "/v1/tokens" { // Only a server has these.
			ids := strings.NewReplacer("registrars/{uuid}", "registrars/"+w.server.cfg.Registrar.Status().ID.String(), "{uuid}", list.Actors[0].Actor.UUID.String(), "{id}", d.context.String())
			paths = append(paths, ids.Replace(path))
		}
	}
	for _, path := range paths {
		head, body := w.get("HEAD", path)
		if head.StatusCode != 200 || body != "" {
			t.Errorf("HEAD %s: %s, %q", path, head.Status, body)
		}
		if path == pathWatch {
			continue // A GET does not end.
		}
		get, _ := w.get("GET", path)
		kept := func(h http.Header) []string {
			return slices.DeleteFunc(slices.Sorted(maps.Keys(h)), func(name string) bool { return name == "Content-Length" })
		}
		if !slices.Equal(kept(head.Header), kept(get.Header)) || head.Header.Get("Content-Type") != get.Header.Get("Content-Type") {
			t.Errorf("HEAD %s: %v, GET %v", path, head.Header, get.Header)
		}
	}
}

// description returns the paths of the API.
func (w *world) description(t *testing.T) map[string]any {
	t.Helper()
	_, text := w.get("GET", "/openapi.json")
	var doc map[string]any
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	if version, _ := doc["openapi"].(string); !strings.HasPrefix(version, "3.1") {
		t.Errorf("it is OpenAPI %s", version)
	}
	return doc["paths"].(map[string]any)
}

func TestServer_describesItselfInYAML(t *testing.T) {
	w := newWorld(t, Config{})
	_, text := w.get("GET", "/openapi.yaml")
	var doc map[string]any
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	var got []string
	for path := range doc["paths"].(map[string]any) {
		got = append(got, path)
	}
	if want := slices.Sorted(maps.Keys(w.description(t))); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("YAML has %q, JSON %q", got, want)
	}
}

func TestServer_listsRegistrars(t *testing.T) {
	s, f := newFake(t)
	other := identity.New()
	f.status.Known = 3
	f.status.Members = []discovery.Member{{Name: "r1", ID: f.status.ID, Addr: "a:1"}, {Name: "r2", ID: other, Addr: "b:1"}}
	var list Registrars
	if err := json.Unmarshal(answerTo(s, httptest.NewRequest("GET", "/v1/registrars", nil)).Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	if list.Known != 3 || len(list.Registrars) != 2 || !list.Registrars[0].Self || list.Registrars[1].Self || list.Registrars[1].ID != other {
		t.Errorf("%+v", list)
	}
	f.status.Members = nil // It is alone by configuration.
	if err := json.Unmarshal(answerTo(s, httptest.NewRequest("GET", "/v1/registrars", nil)).Body.Bytes(), &list); err != nil {
		t.Fatal(err)
	}
	if len(list.Registrars) != 1 || list.Registrars[0].Name != "r1" || !list.Registrars[0].Self {
		t.Errorf("%+v", list)
	}
}
