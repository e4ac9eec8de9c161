package web

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/internal/testkit/hostile"
)

// A told is an answer that repeats what others said.
type told struct {
	Body struct {
		Why string `json:"why"`
	}
}

// hostileOutputs are the ways in which servers answer with what others said, and how many lines that
// takes. A new one must be added.
var hostileOutputs = map[string]struct {
	answer func(w http.ResponseWriter, text string)
	lines  int
}{
	"problem":       {func(w http.ResponseWriter, text string) { Problemf(400, "x", "%s", text).WithHint(text).Write(w) }, 1},
	"lines of JSON": {func(w http.ResponseWriter, text string) { _ = NewStream(w, true).Send(text, "", text) }, 1},
	"events":        {func(w http.ResponseWriter, text string) { _ = NewStream(w, false).Send(text, "", text) }, 3},
	"JSON": {func(w http.ResponseWriter, text string) {
		mux := http.NewServeMux()
		huma.Register(humago.New(mux, huma.DefaultConfig("test", "v0")), huma.Operation{Method: "GET", Path: "/"}, func(context.Context, *struct{}) (*told, error) {
			said := new(told)
			said.Body.Why = text
			return said, nil
		})
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	}, 1},
	"JSON, a byte at a time": {func(w http.ResponseWriter, text string) {
		w.Header().Set("Content-Type", JSON)
		for _, b := range []byte(text[:min(len(text), 100)]) {
			if b >= ' ' { // Encoders escape the others.
				_, _ = w.Write([]byte{b})
			}
		}
	}, 0},
	"not found": {func(w http.ResponseWriter, text string) {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.URL.Path = text
		NotFound(http.NewServeMux())(w, r)
	}, 1},
}

func TestProtect_textOfOthersStaysText(t *testing.T) {
	for _, tt := range hostile.Texts {
		for where, output := range hostileOutputs {
			s := httptest.NewServer(new(Guard).Protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				output.answer(w, tt.Text)
			}), slog.New(slog.DiscardHandler)))
			answer, err := http.Get(s.URL)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			s.Close()
			if err != nil {
				t.Fatal(err)
			}
			if err := hostile.Find(string(body)); err != nil {
				t.Errorf("%s as %s: %v", tt.What, where, err)
			}
			if n := strings.Count(string(body), "\n"); n != output.lines {
				t.Errorf("%s as %s takes %d lines, want %d: %.300q", tt.What, where, n, output.lines, body)
			}
		}
	}
}

func TestProtect_keepsACharacterThatIsSplitBetweenWrites(t *testing.T) {
	t.Parallel()
	const text = `"é€😀"`
	for cut := range len(text) {
		w, _ := record(new(Guard), withToken("GET", "/v1/x", "", ""), func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", JSON)
			io.WriteString(w, text[:cut])
			io.WriteString(w, text[cut:])
		})
		if got := w.Body.String(); got != text {
			t.Errorf("with a cut after %d bytes, the client gets %q", cut, got)
		}
	}
}
