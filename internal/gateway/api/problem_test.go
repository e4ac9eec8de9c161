package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestExplainStart_answersARefusedKey(t *testing.T) {
	t.Parallel()
	err := ExplainStart(fmt.Errorf("%w: its history has no room for more keys", runs.ErrKeyRefused))
	problem, ok := errors.AsType[*web.Problem](err)
	if !ok {
		t.Fatalf("%v is no problem for a client", err)
	}
	w := httptest.NewRecorder()
	problem.Write(w)
	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
		t.Errorf("the answer has status %d and the headers %v", w.Code, w.Header())
	}
	for _, want := range []string{"urn:tandem:key-not-stored", "no room for more keys", "nothing has begun"} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s lacks %q", w.Body, want)
		}
	}
}
