package httpworker

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

const (
	events = "text/event-stream; charset=utf-8"
	// textEvents makes readAnswer read as for an endpoint in Config.TextEvents.
	textEvents = "text/event-stream"
	ndjson     = "application/x-ndjson"
)

// readAnswer returns the messages of an answer, and then its result or error, joined by " | ".
func readAnswer(t *testing.T, header http.Header, body io.Reader, limit int) string {
	var parts []string
	add := func(prefix string, v json.RawMessage) {
		if _, err := value.ParseJSON(v); err != nil { // The pool would take the worker for broken.
			t.Errorf("%q: %v", v, err)
		}
		parts = append(parts, prefix+string(v))
	}
	a, err := newAnswer(&http.Response{Header: header, Body: io.NopCloser(body), ContentLength: -1}, limit, func(v json.RawMessage) error {
		add("", v)
		return nil
	})
	a.hasTextEvents = header.Get("Content-Type") == textEvents
	var result any
	if err == nil {
		result, err = a.read()
	}
	if err == nil || errors.Is(err, errEndOfStream) {
		err = a.errorInLastMessage()
	}
	switch result := result.(type) {
	case json.RawMessage:
		add("result ", result)
	case []byte:
		parts = append(parts, fmt.Sprintf("bytes %x", result))
	}
	if err != nil {
		parts = append(parts, "error: "+err.Error())
	}
	return strings.Join(parts, " | ")
}

var answers = []struct{ name, media, body, want string }{
	{"events", events, "data: {\"a\":1}\n\ndata:2\n\n", `{"a":1} | 2`},
	{"done", events, "data: 1\n\ndata: [DONE]\n\ndata: 2\n\n", `1`},
	{"text", textEvents, "data:  a <b>\n\ndata: x\ndata: y\n\ndata\n\n", `" a <b>" | "x\ny" | ""`},
	{"text like JSON", textEvents, "data: 123\n\ndata:  true\n\ndata: \"a\"\n\nevent: a\ndata: {}\n\n", `"123" | " true" | "\"a\"" | {"event":"a","data":"{}"}`},
	{"text for JSON", events, "data: bird\n\n", "error: a server-sent event is not JSON; if the server sends text, add the endpoint to the pool's http.text_events"},
	{"empty data", events, "event: end\ndata:\n\n", `{"event":"end","data":null}`},
	{"line endings", events, "\uFEFFdata: 1\r\n\r\ndata: 2\r\rdata: [3,\r\ndata: 4]\r\n\r\n", "1 | 2 | [3,\n4]"},
	{"no data", events, ": ping\n\nid: 7\nretry: 5\nevent: x\n\ndata: 1\n\n", `1`},
	{"names", events, "event: a\ndata: 1\n\ndata: 2\n\nevent: message\ndata: 3\n\n", `{"event":"a","data":1} | 2 | 3`},
	{"no last line", events, "data: 1", `1`},
	{"half a character", events, "data: \"a\xc3\"\n\n", "\"a\uFFFD\""},
	{"error event", events, "data: 1\n\nevent: error\ndata: {\"message\":\"no memory\"}\n\n", `1 | error: the server ended its stream with an error: no memory`},
	{"error field", events, "error: {\"message\":\"full\"}\n\n", `error: the server ended its stream with an error: full`},
	{"error message", events, "data: {\"error\":{\"message\":\"x\"}}\n\ndata: [DONE]\n\n", `{"error":{"message":"x"}} | error: the server ended its stream with an error: x`},
	{"errors as data", ndjson, "{\"error\":\"row 1\"}\n{\"error\":\"row 2\",\"n\":2}\n", `{"error":"row 1"} | {"error":"row 2","n":2}`},
	{"long line", events, "data: " + strings.Repeat("x", 200), tooLong},
	{"long event", events, strings.Repeat("data: xxxxxxxx\n", 20), tooLong},
	{"long stream", events, strings.Repeat("data: 1\n\n", 60), strings.Repeat("1 | ", 59) + "1"},
	{"lines", ndjson, "1\r\n\n{}\n[DONE]\n3\n", `1 | {}`},
	{"bad line", ndjson, "1\noh\n", `1 | error: the answer has the Content-Type application/x-ndjson, but line 2 is not JSON`},
	{"JSON", "application/json", "{\n\"n\": 12345678901234567890\n}\n", "result {\n\"n\": 12345678901234567890\n}"},
	{"lines called JSON", "application/json", "{}\n[]\n3\n", `{} | [] | 3`},
	{"not JSON", "application/json", "<html>", `error: the answer has the Content-Type application/json, but is not JSON: invalid character '<' looking for beginning of value`},
	{"cut JSON", "application/json", `{"a":`, `error: unexpected EOF`},
	{"long JSON", "application/json", `"` + strings.Repeat("x", 100) + `"`, tooLong},
	{"empty", "application/json", "", ``},
	{"plain text", "text/plain", "42", `result "42"`},
	{"long text", "text/plain", strings.Repeat("x", 101), tooLong},
	{"other charset", "text/plain; charset=latin1", "\xe4", `bytes e4`},
	{"no type", "", "[1]", `result "[1]"`},
	{"image", "image/png", "PNG", `bytes 504e47`},
}

const tooLong = "error: the answer, or one of its messages, is larger than the limit of 100 bytes"

func TestAnswer_becomesMessagesOrAResult(t *testing.T) {
	for _, c := range answers {
		header := http.Header{"Content-Type": {c.media}}
		for _, body := range []io.Reader{strings.NewReader(c.body), iotest.OneByteReader(strings.NewReader(c.body))} {
			if got := readAnswer(t, header, body, 100); got != c.want {
				t.Errorf("%s, from a %T:\n got %s\nwant %s", c.name, body, got, c.want)
			}
		}
	}
}

func TestAnswer_dropsTheLineThatWasCutOff(t *testing.T) {
	body := io.MultiReader(strings.NewReader("12\n34"), iotest.ErrReader(io.ErrUnexpectedEOF))
	if got, want := readAnswer(t, http.Header{"Content-Type": {ndjson}}, body, 100), "12 | error: unexpected EOF"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnswer_isDecompressedWithinTheLimit(t *testing.T) {
	for text, want := range map[string]string{"hello": `result "hello"`, strings.Repeat("x", 1<<20): tooLong} {
		var body bytes.Buffer
		w := gzip.NewWriter(&body)
		_, _ = io.WriteString(w, text)
		_ = w.Close()
		if got := readAnswer(t, http.Header{"Content-Encoding": {"gzip"}}, &body, 100); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := readAnswer(t, http.Header{"Content-Encoding": {"br"}}, strings.NewReader("x"), 100); !strings.Contains(got, "turn off compression") {
		t.Errorf("got %s, want advice", got)
	}
}

// Whatever a server sends, messages and results are valid JSON.
func FuzzAnswer(f *testing.F) {
	for _, c := range answers {
		f.Add(c.media, c.body)
	}
	f.Fuzz(func(t *testing.T, media, body string) {
		header := http.Header{"Content-Type": {media}}
		whole := readAnswer(t, header, strings.NewReader(body), 1<<20)
		if pieces := readAnswer(t, header, iotest.OneByteReader(strings.NewReader(body)), 1<<20); pieces != whole {
			t.Errorf("in one piece: %s\nbyte by byte: %s", whole, pieces)
		}
	})
}

func TestMessageOf_knowsCommonServers(t *testing.T) {
	for body, want := range map[string]string{
		`{"error":{"code":400,"message":"a"}}`:  "a",
		`{"error":"a"}`:                         "a",
		`{"error":"Bad Request","message":"a"}`: "a",
		`{"detail":"a"}`:                        "a",
		`{"detail":[{"loc":"n"}]}`:              `{"detail":[{"loc":"n"}]}`,
		"a\xff\n":                               "a\uFFFD",
		strings.Repeat("ä", 2*maxQuote):         strings.Repeat("ä", maxQuote),
	} {
		if got := messageOf([]byte(body)); got != want {
			t.Errorf("%q: got %q, want %q", body, got, want)
		}
	}
}
