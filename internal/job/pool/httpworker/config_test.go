package httpworker

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestConfig_namesItsMistakes(t *testing.T) {
	route := func(text string) Config { return Config{Calls: map[string]string{"a": text}} }
	a := map[string]string{"a": "/"}
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{route("/v1/x?y=1"), ""},
		{route("get  /x"), ""},
		{Config{}, "http.calls, http.streams: missing"},
		{route("v1/x"), `http.calls.a: "v1/x" is not a path`},
		{route(""), "is not a path"},
		{route("http://localhost:8080/x"), "the pool chooses the host"},
		{route("//localhost/x"), "the pool chooses the host"},
		{route("/x\r\nHost:y"), "is not a valid path"},
		{route("/%zz"), "is not a valid path"},
		{route("CONNECT /x"), `the method "CONNECT" is unknown`},
		{Config{Streams: map[string]string{"": "/"}}, "http.streams: "},
		{Config{Calls: a, Streams: a}, `"a" is also in http.calls`},
		{Config{Calls: a, TextEvents: []string{"a", "b"}}, `http.text_events: "b" is neither`},
		{Config{Calls: a, Health: "health"}, "http.health: "},
		{Config{Calls: a, HealthInterval: -1}, "http.health_interval: negative"},
		{Config{Calls: a, Headers: map[string]string{"a b": "c"}}, "http.headers: "},
		{Config{Calls: a, Headers: map[string]string{"a": "b\nc"}}, "http.headers: "},
	} {
		err := errors.Join(c.cfg.Check()...)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v, want %q", c.cfg, err, c.want)
		}
	}
}

func TestExpand_replacesOnlyThePort(t *testing.T) {
	s, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	want := fmt.Sprintf("--port=%d :%[1]d0 $PORTS $HOME", s.addr.Port())
	if got := s.Expand("--port=$PORT :${PORT}0 $PORTS $HOME"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
