package cli

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

func TestCheckBind_onlyLoopbackUnlessInsecure(t *testing.T) {
	for addr, want := range map[string]bool{
		"127.0.0.1:8400": true,
		"127.9.9.9:0":    true,
		"[::1]:8400":     true,
		"localhost:8400": true,
		":8400":          false,
		"0.0.0.0:8400":   false,
		"[::]:8400":      false,
		"10.0.0.1:8400":  false,
		"example.org:80": false,
	} {
		err := usererr.CheckBind("http", addr, "", false)
		if (err == nil) != want {
			t.Errorf("%s: %v, want allowed: %v", addr, err, want)
		}
		if err = usererr.CheckBind("http", addr, "", true); err != nil {
			t.Errorf("%s with --insecure: %v", addr, err)
		}
		if err = usererr.CheckBind("http", addr, "keys", false); err != nil {
			t.Errorf("%s with --keys: %v", addr, err)
		}
	}
	err := usererr.CheckBind("http", "8400", "keys", true)
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != Usage || e.Hint == "" {
		t.Errorf("no host: %v", err)
	}
}

func TestCheckPeers_wantsHostAndPort(t *testing.T) {
	if err := CheckPeers("join", []string{"a:1", "10.0.0.1:7946", "[::1]:7946"}); err != nil {
		t.Error(err)
	}
	for _, bad := range []string{"a", ":7946", "a:", ""} {
		if CheckPeers("join", []string{"a:1", bad}) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestCheckNames_refusesWithAHint(t *testing.T) {
	for _, tt := range []struct{ name, realm, want string }{
		{"", "default", ""},
		{"n1", "a-9", ""},
		{" n1", "a", "--name: name \" n1\""},
		{"n1", "BAD_X", "--realm: realm \"BAD_X\""},
		{"n1", "", "--realm: realm \"\""},
	} {
		err := usererr.CheckNames("--name", tt.name, tt.realm)
		if tt.want == "" && err == nil {
			continue
		}
		if e, ok := errors.AsType[*Error](err); !ok || e.Code != Usage || e.Hint == "" || !strings.HasPrefix(e.Error(), tt.want) || tt.want == "" {
			t.Errorf("%q in %q: %v, want %q", tt.name, tt.realm, err, tt.want)
		}
	}
}

// With --token-file, no directory of keys is needed.
func TestBearer_saysWhatATokenFileIs(t *testing.T) {
	_, err := (&Bearer{file: "nowhere"}).token()
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != Permission || !strings.Contains(e.Error(), "nowhere") || !strings.Contains(e.Hint, "--token-file") {
		t.Errorf("got %v, %+v", err, e)
	}
}

func TestNewLogger_writesJSONUnlessOnATerminal(t *testing.T) {
	var b strings.Builder
	logging.New(&b, slog.LevelWarn).Info("hidden")
	logging.New(&b, slog.LevelWarn).Warn("shown", slog.Int("n", 1))
	if got := b.String(); !strings.HasPrefix(got, "{") || !strings.Contains(got, `"msg":"shown","n":1`) || strings.Contains(got, "hidden") {
		t.Errorf("logged %q", got)
	}
}

func TestNewLogger_saysInWhichTrace(t *testing.T) {
	var b strings.Builder
	sc := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{7: 2}})
	logging.New(&b, slog.LevelInfo).With(slog.Int("n", 1)).InfoContext(trace.ContextWithSpanContext(t.Context(), sc), "shown")
	if got, want := b.String(), `"msg":"shown","n":1,"trace_id":"00000000000000000000000000000001","span_id":"0000000000000002"}`; !strings.Contains(got, want) {
		t.Errorf("logged %s, want %s", got, want)
	}
}
