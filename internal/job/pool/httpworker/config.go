package httpworker

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// A Config says how to talk to a server. It needs at least one endpoint.
type Config struct {
	// Calls has the endpoints that return only a result. Each has a route: a path like `/v1/embeddings`, which gets a
	// POST, or a method and a path, like `GET /v1/models`. If the server streams, the result is the list of its
	// messages.
	Calls map[string]string `yaml:"calls"`
	// Streams has the endpoints that pass on a streamed answer as messages, each with such a route.
	Streams map[string]string `yaml:"streams"`
	// TextEvents names the endpoints whose server-sent events are text. The events of all others must be JSON.
	TextEvents []string `yaml:"text_events"`
	// Health is the path that answers a GET with a 2xx status while the server works. Default: `/health`, and a server
	// that lacks this path counts as healthy, too.
	Health string `yaml:"health"`
	// HealthInterval is the time between two health checks, and the timeout of each. Default: 5s.
	HealthInterval time.Duration `yaml:"health_interval"`
	// Headers has headers for every request, such as `Authorization`.
	Headers map[string]string `yaml:"headers"`
	// AnyListener lets a process that the pool has not started listen on the port, as with `docker run`.
	AnyListener bool `yaml:"any_listener"`
}

// IsZero reports whether c has no settings.
func (c Config) IsZero() bool {
	hasHealthCheck := c.Health != "" || c.HealthInterval != 0
	return len(c.Calls)+len(c.Streams)+len(c.TextEvents)+len(c.Headers) == 0 && !hasHealthCheck && !c.AnyListener
}

var (
	headerName  = lazy.Regexp("^[\\w!#$%&'*+.^`|~-]+$")
	headerValue = lazy.Regexp(`^[^\x00-\x08\x0a-\x1f\x7f]*$`)
)

// Check returns the mistakes in c. Each begins with the key of its setting.
func (c Config) Check() (mistakes []error) {
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	if len(c.Calls)+len(c.Streams) == 0 {
		wrong("http.calls, http.streams: missing; name the endpoints and their paths, like streams: {chat: /v1/chat/completions}")
	}
	checkEndpoints := func(key string, routes map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(routes)) {
			if err := identity.CheckName(name); err != nil {
				wrong("%s: %w", key, err)
			} else if _, err := parseRoute(routes[name]); err != nil {
				wrong("%s.%s: %w", key, name, err)
			}
		}
	}
	checkEndpoints("http.calls", c.Calls)
	checkEndpoints("http.streams", c.Streams)
	for _, name := range slices.Sorted(maps.Keys(c.Streams)) {
		if _, ok := c.Calls[name]; ok {
			wrong("http.streams: %q is also in http.calls; give one of them another name", name)
		}
	}
	for _, name := range c.TextEvents {
		if c.Calls[name] == "" && c.Streams[name] == "" {
			wrong("http.text_events: %q is neither in http.calls nor in http.streams", name)
		}
	}
	if _, err := parsePath(c.Health); err != nil && c.Health != "" {
		wrong("http.health: %w", err)
	}
	if c.HealthInterval < 0 {
		wrong("http.health_interval: negative; leave it out to use its default")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Headers)) {
		if !headerName().MatchString(name) || !headerValue().MatchString(c.Headers[name]) {
			wrong("http.headers: %q is not a valid name of a header, or its value has a control character", name)
		}
	}
	return mistakes
}

// A route says which request an endpoint sends.
type route struct {
	method string
	target url.URL // It has only a path and a query.

	hasTextEvents bool
}

// String returns the route without its query, which may hold a secret.
func (r route) String() string { return r.method + " " + r.target.Path }

// hasBody reports whether the argument of a job is the body of the request. Otherwise it is the query.
func (r route) hasBody() bool { return r.method != http.MethodGet && r.method != http.MethodDelete }

var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// parseRoute parses "METHOD /path", or "/path", which stands for a POST.
func parseRoute(text string) (r route, err error) {
	r.method = http.MethodPost
	if method, path, ok := strings.Cut(text, " "); ok && !strings.HasPrefix(text, "/") {
		r.method, text = strings.ToUpper(method), strings.TrimSpace(path)
	}
	if !slices.Contains(methods, r.method) {
		return r, fmt.Errorf("the method %q is unknown; use one of %s", r.method, strings.Join(methods, ", "))
	}
	r.target, err = parsePath(text)
	return r, err
}

// parsePath parses an absolute path with an optional query. It refuses a host (which "//" would start), a fragment, and
// spaces.
func parsePath(text string) (url.URL, error) {
	if !strings.HasPrefix(text, "/") || strings.HasPrefix(text, "//") || strings.ContainsAny(text, " #") {
		return url.URL{}, fmt.Errorf("%q is not a path like /v1/completions; the pool chooses the host and the port", text)
	}
	u, err := url.ParseRequestURI(text)
	if err != nil {
		return url.URL{}, fmt.Errorf("%q is not a valid path: %w", text, errors.Unwrap(err))
	}
	return *u, nil
}
