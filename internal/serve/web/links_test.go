package web

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tandem-actors/tandem/internal/user/weblink"
)

func TestWithLinks_tellsNothingToClientsWithoutAToken(t *testing.T) {
	t.Parallel()
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/livez", nil), httptest.NewRecorder()
	WithLinks(http.NotFoundHandler(), func() weblink.Address { return weblink.Address{Base: "https://example.com"} }).ServeHTTP(w, r)
	if got := w.Header().Get(HeaderDashboard); got != "" {
		t.Errorf("a probe gets %q", got)
	}
}

func TestWithLinks_keepsALocalAddressFromOtherMachines(t *testing.T) {
	t.Parallel()
	local, public := weblink.Address{Base: "http://127.0.0.1:8400", IsLocal: true}, weblink.Address{Base: "https://example.com/t"}
	for _, tt := range []struct {
		dashboard       weblink.Address
		from, host, via string
		want            weblink.Base
	}{
		{local, "127.0.0.1:1", "localhost:8080", "", local.Base},
		{local, "192.0.2.1:1", "localhost:8080", "", ""},
		{local, "127.0.0.1:1", "example.com", "", ""},
		{local, "127.0.0.1:1", "localhost:8080", "a proxy", ""},
		{public, "192.0.2.1:1", "example.com", "a proxy", public.Base},
		{weblink.Address{}, "127.0.0.1:1", "localhost:8080", "", ""},
	} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), httptest.NewRecorder()
		r.RemoteAddr, r.Host = tt.from, tt.host
		if tt.via != "" {
			r.Header.Set("Via", tt.via)
		}
		var ofHandler weblink.Base
		h := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { ofHandler = Links(r.Context()) })
		WithLinks(h, func() weblink.Address { return tt.dashboard }).ServeHTTP(w, r)
		var seen SeenLinks
		seen.Note(&http.Response{Header: w.Header()})
		if ofHandler != tt.want || seen.Base() != tt.want {
			t.Errorf("%+v: the handler has %q, and the client %q", tt, ofHandler, seen.Base())
		}
	}
}
