package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// namedRegistrars behave as their host names say.
type namedRegistrars struct{ changes int }

func (n *namedRegistrars) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "silent" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	if r.Method == http.MethodGet { // A probe.
		return w.Result(), nil
	}
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	if r.URL.Host == "troubled" && r.Header.Get(webcore.HeaderFailover) != "" {
		web.CannotServe(errors.New("it is cut off")).Write(w)
		return w.Result(), nil
	}
	n.changes++
	time.Sleep(7 * time.Second)
	if r.URL.Host == "dropping" || r.Context().Err() != nil {
		return nil, io.EOF
	}
	w.Header().Set("Content-Type", web.JSON)
	w.WriteString(`{"registrar": "` + r.URL.Host + `"}`)
	return w.Result(), nil
}

func TestClient_makesAChangeOnceAtARegistrarThatCanServe(t *testing.T) {
	t.Parallel()
	for hosts, want := range map[[3]string]string{
		{"troubled", "slow", "other"}:    "slow",
		{"silent", "slow", "other"}:      "slow",
		{"troubled", "silent", "silent"}: "troubled",
		{"dropping", "slow", "other"}:    "",
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := NewClient(hosts[:]...)
			all := new(namedRegistrars)
			c.http.Transport = all
			ctx, stop := context.WithTimeout(t.Context(), 15*time.Second)
			defer stop()
			if got, err := submit[Drained](ctx, c, "v1/change", struct{}{}); got.Registrar != want || all.changes != 1 {
				t.Errorf("%v: %q answers after %d changes: %v", hosts, got.Registrar, all.changes, err)
			}
		})
	}
}

func TestClient_drainsTheRegistrarInTroubleAndNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := NewClient("troubled", "other")
		c.http.Transport = new(namedRegistrars)
		ctx, stop := context.WithTimeout(t.Context(), 15*time.Second)
		defer stop()
		if got, err := c.Drain(ctx, false); got.Registrar != "troubled" {
			t.Errorf("%q was drained: %v", got.Registrar, err)
		}
	})
}
