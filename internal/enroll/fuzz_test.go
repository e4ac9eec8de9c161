package enroll

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func FuzzRequest_yieldsNothingWithoutAToken(f *testing.F) {
	s := &Service{State: must(Create(f.TempDir(), nil)), Log: slog.New(slog.DiscardHandler)}
	if err := s.Announce(Server{Name: "a", Host: "127.0.0.1", API: 1, NATS: 2}); err != nil {
		f.Fatal(err)
	}
	for _, kind := range []Kind{Join, JoinServer, Login, member} {
		f.Add(encodeJSON(request{Kind: kind, Host: "a.example"}), "guess")
	}
	f.Fuzz(func(t *testing.T, data []byte, token string) {
		for _, path := range []string{pathEnroll, pathLedger} {
			r := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(data))
			r.Header.Set("Authorization", "Bearer "+token)
			w := httptest.NewRecorder()
			s.serve(w, r, PortAPI)
			if w.Code/100 != 4 {
				t.Errorf("%s: got %d %s, want a refusal", path, w.Code, w.Body)
			}
		}
	})
}

func FuzzMember_hasAServer(f *testing.F) {
	dir := f.TempDir()
	servers := []Server{{Name: "a", Host: "a.example", API: 1, NATS: 2}, {Name: "b", HasOnePort: true}}
	saved := must(SaveMember(dir, "token", &Grant{Info: Info{Servers: servers}}, Route{Addr: "a.example:1", IsTunneled: true}))
	must(OpenMember(dir))
	f.Add(encodeJSON(saved))
	f.Add(encodeJSON(Member{Version: formatVersion}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(filepath.Join(saved.dir, clusterFile), data, 0o600); err != nil {
			t.Fatal(err)
		}
		if m, err := OpenMember(dir); err == nil && (m.Address() == "" || m.URLs() == "") {
			t.Errorf("%+v has no address", m)
		}
	})
}

func FuzzParseAddress_isStable(f *testing.F) {
	for _, text := range []string{"a.example", "https://a.example:443/", "[::1]:7"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := ParseAddress(text)
		if err != nil {
			return
		}
		if got, err := ParseAddress(want); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	})
}
