package enroll

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode"
)

func FuzzRequest_yieldsNothingWithoutAToken(f *testing.F) {
	s := &Service{State: must(Create(f.TempDir(), nil)), Log: slog.New(slog.DiscardHandler), Secret: newSecret()}
	if err := s.Announce(Server{Name: "a", Host: "127.0.0.1", API: 1, NATS: 2}); err != nil {
		f.Fatal(err)
	}
	for _, kind := range []Kind{Join, JoinServer, Login, member} {
		f.Add(encodeJSON(request{Kind: kind, Host: "a.example"}), "guess")
	}
	f.Fuzz(func(t *testing.T, data []byte, token string) {
		for _, path := range []string{pathEnroll, pathLedger, pathSecret} {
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

func FuzzParsePeers_isStable(f *testing.F) {
	for _, text := range []string{"a.example", "a:1,b:2 c", "https://a.example,[::1]:7"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		entries, _ := ParsePeers(text, DefaultPort)
		for _, want := range entries {
			if got, err := ParsePeers(want.At(want.API), 1); err != nil || len(got) != 1 || got[0] != want {
				t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
			}
		}
	})
}

func FuzzKnock_isSafeToPrint(f *testing.F) {
	for _, text := range []string{"a", "a\x1b[2J", "a/b\nc"} {
		f.Add(string(encodeJSON(Knock{Pin: Pin(strings.Repeat("P", 26)), From: text, Name: text})))
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := httptest.NewRequest(http.MethodPost, pathKnock, nil)
		r.Header.Set(headerKnock, text)
		if k, ok := knockIn(r, ""); ok && strings.ContainsFunc(k.From+k.Name+string(k.Pin), unicode.IsControl) {
			t.Errorf("%+q passes", []string{k.From, k.Name, string(k.Pin)})
		}
	})
}

func FuzzContent_survivesAMerge(f *testing.F) {
	f.Add(must(must(Create(f.TempDir(), nil)).Content()))
	f.Add([]byte(`{"ledger":{"version":1}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := parseContent(data)
		if err != nil {
			return
		}
		next := c.with(&c, c.Files, time.Now())
		if _, err := parseContent(next.encode()); err != nil {
			t.Error(err)
		}
	})
}
