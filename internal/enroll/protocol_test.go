package enroll

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
)

func TestEnroll_takesOnlyALoginFromAnotherProtocol(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	for _, build := range []string{"", "99/9.0.0"} {
		post := func(path, token string, body any) *httptest.ResponseRecorder {
			r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, bytes.NewReader(encodeJSON(body))), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+token)
			r.Header.Set(headerBuild, build)
			f.serve(w, r, PortAPI)
			return w
		}
		for kind, want := range map[Kind]int{Join: http.StatusConflict, JoinServer: http.StatusConflict, Login: http.StatusOK} {
			token := f.mint(kind)
			f.age()
			if w := post(pathEnroll, token, request{Kind: kind, Host: "127.0.0.1"}); w.Code != want {
				t.Errorf("%s by %q: got %d, want %d: %s", kind, build, w.Code, want, w.Body)
			}
		}
		w := post(pathLedger, passwordsOf(f.State.registrarKeys)[0], f.Recent())
		if w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), release.Version) {
			t.Errorf("a ledger of %q: got %d: %s", build, w.Code, w.Body)
		}
	}
	if machines := f.State.Roster().Machines; len(machines) > 0 {
		t.Errorf("it has the machines %v", machines)
	}
}
