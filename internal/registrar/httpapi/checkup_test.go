package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A troubled is a history with a fixed status.
type troubled struct {
	History
	status store.Status
}

func (h troubled) Status() store.Status { return h.status }

func TestServer_reportsTroubleEverywhereAndStaysReady(t *testing.T) {
	t.Parallel()
	const text = "this is wrong"
	for name, c := range map[string]struct {
		cfg     Config
		metrics []string
	}{
		"lost records": {
			Config{History: troubled{status: store.Status{Lost: 7, Problem: errors.New(text)}}},
			[]string{"tandem_history_lost 7", "tandem_history_short 0"},
		},
		"a short history": {
			Config{History: troubled{status: store.Status{Short: true, Evicted: 9, Problem: errors.New(text)}}},
			[]string{"tandem_history_short 1", "tandem_history_evicted_total 9", "tandem_history_failing 0"},
		},
		"a short history in place of a later release's": {
			Config{History: troubled{status: store.Status{Short: true, IsFailing: true, Problem: errors.New(text)}}},
			[]string{"tandem_history_short 1", "tandem_history_failing 1"},
		},
		"no room for keys": {
			Config{History: troubled{status: store.Status{Problem: errors.New(text)}}},
			[]string{"tandem_history_failing 0"},
		},
		"a wrong clock": {
			Config{Clocks: func() clocks.Report { return clocks.Report{Compared: 2, Offset: -60, Problem: text} }},
			[]string{"tandem_registrar_clock_offset_seconds -60"},
		},
	} {
		w := newWorld(t, c.cfg)
		for path, want := range map[string]int{"/healthz": 503, "/v1/status": 200} {
			if resp, body := w.get("GET", path); resp.StatusCode != want || !strings.Contains(body, text) {
				t.Errorf("%s: %s: %s, %s", name, path, resp.Status, body)
			}
		}
		for _, path := range []string{"/readyz", "/livez"} {
			if resp, body := w.get("GET", path); resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s: %s, %s", name, path, resp.Status, body)
			}
		}
		_, body := w.get("GET", "/metrics")
		for _, want := range c.metrics {
			if !strings.Contains(body, "\n"+want+"\n") {
				t.Errorf("%s: the metrics lack %q", name, want)
			}
		}
	}
}

func TestServer_passesOnTheCheckupsOfOthers(t *testing.T) {
	t.Parallel()
	s, f := newFake(t)
	well := identity.New()
	old := identity.New()
	silent := identity.New()
	f.status.ID, f.status.Name = identity.New(), "self"
	f.status.Members = []discovery.Member{{Name: "well", ID: well}, {Name: "old", ID: old}, {Name: "silent", ID: silent}}
	s.cfg.AskCheckup = func(_ context.Context, id identity.UUID) (Checkup, error) {
		return Checkup{Reach: Reach{Problems: []string{"a closed port"}}}, map[identity.UUID]error{old: fault.ErrUnreachable, silent: context.DeadlineExceeded}[id]
	}
	for id, want := range map[identity.UUID]struct {
		status int
		text   string
	}{
		f.status.ID: {200, `"name":"self"`}, well: {200, "a closed port"}, old: {404, "earlier release"},
		silent: {502, "no answer from silent"}, identity.New(): {404, "no registrar that is alive"},
	} {
		got := answerTo(s, httptest.NewRequest(http.MethodGet, "/v1/registrars/"+id.String()+"/checkup", nil))
		if got.Code != want.status || !strings.Contains(got.Body.String(), want.text) {
			t.Errorf("got %d, %s; want %+v", got.Code, got.Body, want)
		}
	}
}
