package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// newFake returns a server of a registrar that says what the test decides.
func newFake(t *testing.T) (*Server, *fake) {
	t.Helper()
	w := newWorld(t, Config{})
	f := &fake{Registrar: w.registrar, status: discovery.Status{Name: "r1", ID: identity.New(), Known: 1}}
	s := NewServer(Config{Registrar: f})
	t.Cleanup(func() {
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return s, f
}

// post returns a request that changes something, from this host.
func post(path, body string) *http.Request {
	r := httptest.NewRequest("POST", path, strings.NewReader(body))
	r.RemoteAddr, r.Host = "127.0.0.1:50000", "127.0.0.1:8400"
	r.Header.Set("Content-Type", web.JSON)
	return r
}

func TestServer_evicts(t *testing.T) {
	s, f := newFake(t)
	node := identity.New()
	path := "/v1/nodes/" + node.String() + "/evict"
	got := answerTo(s, post(path, `{"reason":"why","by":"me","force":true}`))
	if want := (discovery.EvictTarget{Node: node, Force: true, By: "me", Reason: "why"}); got.Code != 200 || f.target != want {
		t.Errorf("%d, %s, evicts %+v, want %+v", got.Code, got.Body, f.target, want)
	}
	for err, want := range map[error]struct {
		code int
		kind string
	}{
		discovery.ErrAlive: {409, "urn:tandem:alive"}, fault.ErrNotFound: {404, "urn:tandem:not-found"},
		fault.ErrClosed: {503, "urn:tandem:stopping"}, fault.ErrBusy: {503, "urn:tandem:undecided"}, errors.New("oh"): {500, "urn:tandem:error"},
	} {
		f.err = fmt.Errorf("evict: %w", err)
		got := answerTo(s, post(path, `{"reason":"why"}`))
		if got.Code != want.code || got.Header().Get("Content-Type") != web.ProblemJSON || !strings.Contains(got.Body.String(), want.kind) {
			t.Errorf("%v: %d, %s, want %+v", err, got.Code, got.Body, want)
		}
	}
}

func TestServer_evictsWhoIsDead(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	list, err := w.client.Nodes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.client.Evict(t.Context(), list.Nodes[0].Node.UUID, Eviction{Reason: "why"})
	if e, ok := errors.AsType[*StatusError](err); !ok || e.Status != http.StatusConflict || e.Type != "urn:tandem:alive" {
		t.Errorf("a living node: %v", err)
	}
	_, err = w.client.Evict(t.Context(), identity.New(), Eviction{Reason: "why"})
	if e, ok := errors.AsType[*StatusError](err); !ok || e.Status != http.StatusNotFound || strings.Contains(e.Error(), "actor") {
		t.Errorf("nobody: %v", err)
	}
	if _, err := w.client.Evict(t.Context(), list.Nodes[0].Node.UUID, Eviction{Reason: "why", Force: true}); err != nil {
		t.Error(err)
	}
	if _, body := w.get("GET", "/metrics"); !strings.Contains(body, "\ntandem_registry_evictions_total 1\n") { // Also if it refutes that.
		t.Error("the eviction of an actor was not counted")
	}
}

func TestServer_drains(t *testing.T) {
	w := newWorld(t, Config{})
	for range 2 {
		if d, err := w.client.Drain(t.Context(), false); err != nil || !d.Draining || d.Registrar != "r1" {
			t.Errorf("%+v, %v", d, err)
		}
	}
	if _, err := w.client.Actors(t.Context(), Query{}); err != nil {
		t.Errorf("it lists no more: %v", err)
	}
}

// Who changes something runs on the same host, and is not a web page of another
// site.
func TestServer_strangersChangeNothing(t *testing.T) {
	s, f := newFake(t)
	for name, tt := range map[string]struct {
		change func(r *http.Request)
		want   int
		kind   string
	}{
		"this host":         {func(*http.Request) {}, 200, ""},
		"localhost":         {func(r *http.Request) { r.Host = "localhost:8400" }, 200, ""},
		"IPv6":              {func(r *http.Request) { r.RemoteAddr, r.Host = "[::1]:9", "[::1]:8400" }, 200, ""},
		"IPv6 without port": {func(r *http.Request) { r.RemoteAddr, r.Host = "[::1]:9", "[::1]" }, 200, ""},
		"mapped":            {func(r *http.Request) { r.RemoteAddr = "[::ffff:127.0.0.1]:9" }, 200, ""},
		"a page of its own": {func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-origin") }, 200, ""},
		"another host":      {func(r *http.Request) { r.RemoteAddr = "10.0.0.1:9" }, 403, "loopback-only"},
		"no address":        {func(r *http.Request) { r.RemoteAddr = "" }, 403, "loopback-only"},
		"a proxy":           {func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.0.0.1") }, 403, "loopback-only"},
		"another proxy":     {func(r *http.Request) { r.Header.Set("Forwarded", "for=10.0.0.1") }, 403, "loopback-only"},
		"a rebound name":    {func(r *http.Request) { r.Host = "evil.example:8400" }, 403, "loopback-only"},
		"a lookalike":       {func(r *http.Request) { r.Host = "127.0.0.1.evil.example" }, 403, "loopback-only"},
		"no host":           {func(r *http.Request) { r.Host = "" }, 403, "loopback-only"},
		"a page of a site":  {func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, 403, "cross-site"},
		"a sister site":     {func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "same-site") }, 403, "cross-site"},
		"an old browser":    {func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") }, 403, "cross-site"},
		"a sandboxed page":  {func(r *http.Request) { r.Header.Set("Origin", "null") }, 403, "cross-site"},
		"another port":      {func(r *http.Request) { r.Header.Set("Origin", "http://127.0.0.1:3000") }, 403, "cross-site"},
		"who only deletes":  {func(r *http.Request) { r.Method, r.RemoteAddr = "DELETE", "10.0.0.1:9" }, 403, "loopback-only"},
		"who only reads": {func(r *http.Request) {
			r.Method = "GET"
			r.RemoteAddr = "10.0.0.1:9"
			r.URL.Path = "/v1/status"
		}, 200, ""},
		"a made-up method": {func(r *http.Request) { r.Method = "BREW" }, 405, "method"},
		"a form": {func(r *http.Request) {
			*r = *post(evictPath, `{"reason":"x"}`)
			r.Header.Set("Content-Type", "text/plain")
		}, 415, ""},
	} {
		f.drained = false
		r := post("/v1/drain", "")
		tt.change(r)
		got := answerTo(s, r)
		if got.Code != tt.want || tt.kind != "" && !strings.Contains(got.Body.String(), "urn:tandem:"+tt.kind) {
			t.Errorf("%s: %d, %s, want %d %s", name, got.Code, got.Body, tt.want, tt.kind)
		}
		if kind := got.Header().Get("Content-Type"); tt.want >= 400 && (kind != web.ProblemJSON || f.drained) {
			t.Errorf("%s: %s, drained: %v", name, kind, f.drained)
		}
	}
}

const evictPath = "/v1/nodes/01234567-89ab-7def-8123-456789abcdef/evict"

// Whatever strangers send is answered with a problem, and with nothing of theirs
// where a terminal or a header would obey it.
func TestServer_refusesHostileRequests(t *testing.T) {
	s, _ := newFake(t)
	get := func(path string) *http.Request { return httptest.NewRequest("GET", path, nil) }
	long := strings.Repeat("x", 300)
	for name, tt := range map[string]struct {
		r    *http.Request
		want int
	}{
		"long name":       {get("/v1/actors?name=" + long), 422},
		"long node":       {get("/v1/actors?node=" + long), 422},
		"long endpoint":   {get("/v1/actors?endpoint=" + long), 422},
		"long cursor":     {get("/v1/actors?cursor=" + strings.Repeat("x", 3000)), 422},
		"long wait":       {get("/v1/actors?wait=" + strings.Repeat("9", 40)), 422},
		"wrong index":     {get("/v1/actors?index=1"), 422},
		"index overflow":  {get("/v1/actors?index=00000000-99999999999999999999"), 422},
		"wrong from":      {get("/v1/watch?from=%0d%0aSet-Cookie:x"), 422},
		"wrong order":     {get("/v1/actors?sort=size"), 422},
		"no uuid":         {get("/v1/actors/%00"), 422},
		"a path":          {get("/v1/nodes/..%2f..%2fetc/evict"), 405},
		"unknown path":    {get("/v1/%1b%5b2J" + long), 404},
		"unknown query":   {get("/v1/status?%1b=1"), 422},
		"strange name":    {get("/v1/actors?name=%0d%0aX:%20y%00%ff%3cscript%3e"), 200},
		"wrong JSON":      {post(evictPath, `{"reason":`), 400},
		"no body":         {post(evictPath, ""), 400},
		"no reason":       {post(evictPath, `{}`), 422},
		"empty reason":    {post(evictPath, `{"reason":""}`), 422},
		"long reason":     {post(evictPath, `{"reason":"`+long+`"}`), 422},
		"unknown member":  {post(evictPath, `{"reason":"x","also":1}`), 422},
		"a list":          {post(evictPath, `[]`), 422},
		"a large body":    {post(evictPath, `{"reason":"`+strings.Repeat("x", maxChange)+`"}`), 413},
		"deep JSON":       {post(evictPath, strings.Repeat("[", 4000)), 400},
		"a body to read":  {httptest.NewRequest("GET", "/v1/actors", strings.NewReader("x")), 400},
		"evict no uuid":   {post("/v1/nodes/x/evict", `{"reason":"x"}`), 422},
		"evict long uuid": {post("/v1/nodes/"+long+"/evict", `{"reason":"x"}`), 422},
	} {
		got := answerTo(s, tt.r)
		if got.Code != tt.want {
			t.Errorf("%s: %d, %s, want %d", name, got.Code, got.Body, tt.want)
		}
		if kind := got.Header().Get("Content-Type"); got.Code >= 400 && kind != web.ProblemJSON {
			t.Errorf("%s: %s", name, kind)
		}
		if strings.ContainsAny(got.Body.String(), "\x1b\x00\r") {
			t.Errorf("%s: %q", name, got.Body)
		}
		for header, values := range got.Header() {
			if strings.ContainsAny(header+strings.Join(values, ""), "\r\n\x00") {
				t.Errorf("%s: header %s is %q", name, header, values)
			}
		}
	}
}

func TestServer_drainsTheOnlyServerOnlyByForce(t *testing.T) {
	t.Parallel()
	server := web.Mount{Path: "/enroll", Handler: http.NotFoundHandler()}
	for name, tt := range map[string]struct {
		enrolling web.Mount
		members   int
		query     string
		want      int
	}{
		"the only server":    {server, 1, "", 409},
		"by force":           {server, 1, "?force=true", 200},
		"one of two servers": {server, 2, "", 200},
		"a plain registrar":  {web.Mount{}, 1, "", 200},
	} {
		s, f := newFake(t)
		s.cfg.Enrolling = tt.enrolling
		f.status.Members = make([]discovery.Member, tt.members)
		got := answerTo(s, post("/v1/drain"+tt.query, ""))
		if got.Code != tt.want || f.drained != (tt.want == 200) {
			t.Errorf("%s: %d, %s, drained: %t; want %d", name, got.Code, got.Body, f.drained, tt.want)
		}
	}
}
