package httpapi

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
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
		health  int
	}{
		"lost records": {
			Config{History: troubled{status: store.Status{Lost: 7, Problem: errors.New(text)}}},
			[]string{"tandem_history_lost 7", "tandem_history_short 0", `tandem_registrar_warning{check="history"} 0`},
			503,
		},
		"a short history": {
			Config{History: troubled{status: store.Status{Short: true, Evicted: 9, IsWarning: true, Problem: errors.New(text)}}},
			[]string{"tandem_history_short 1", "tandem_history_evicted_total 9", "tandem_history_failing 0"},
			200,
		},
		"a short history in place of a later release's": {
			Config{History: troubled{status: store.Status{Short: true, IsFailing: true, Problem: errors.New(text)}}},
			[]string{"tandem_history_short 1", "tandem_history_failing 1"},
			503,
		},
		"no room for keys": {
			Config{History: troubled{status: store.Status{Problem: errors.New(text)}}},
			[]string{"tandem_history_failing 0"},
			503,
		},
		"a wrong clock": {
			Config{Clocks: func() clocks.Report { return clocks.Report{Compared: 2, Offset: -60, Problem: text} }},
			[]string{"tandem_registrar_clock_offset_seconds -60", `tandem_registrar_warning{check="clocks"} 1`},
			200,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, c.cfg)
			testkit.Eventually(t, "the registrar has started", func() bool { return w.registrar.Status().Degraded == "" })
			for path, want := range map[string]int{"/healthz?verbose": c.health, "/v1/status": 200} {
				if resp, body := w.get("GET", path); resp.StatusCode != want || !strings.Contains(body, text) {
					t.Errorf("%s: %s: %s, %s", name, path, resp.Status, body)
				}
			}
			if resp, body := w.get("GET", "/healthz"); resp.StatusCode != c.health || body != "ok\n" && !strings.Contains(body, text) {
				t.Errorf("%s: /healthz: %s, %s; want %d", name, resp.Status, body, c.health)
			}
			for _, path := range []string{"/v1/status", "/dashboard/me"} {
				if _, body := w.get("GET", path); strings.Contains(body, `"warnings":["`+text) != (c.health == http.StatusOK) {
					t.Errorf("%s: %s has the wrong warnings: %s", name, path, body)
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
		})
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
		f.status.ID: {200, `"name":"self"`}, well: {200, "a closed port"}, old: {404, "not linked"},
		silent: {502, "no answer from silent"}, identity.New(): {404, "no registrar that is alive"},
	} {
		got := answerTo(s, httptest.NewRequest(http.MethodGet, "/v1/registrars/"+id.String()+"/checkup", nil))
		if got.Code != want.status || !strings.Contains(got.Body.String(), want.text) {
			t.Errorf("got %d, %s; want %+v", got.Code, got.Body, want)
		}
	}
}

func TestStatus_hasAFindingForEachText(t *testing.T) {
	t.Parallel()
	s, _ := newFake(t)
	var history store.Status
	history.AddFault(finding.NoMajority.Errorf("the history has no majority"))
	history.AddWarning(errors.New("x"))
	s.cfg.History = troubled{status: history}
	s.cfg.Clocks = func() clocks.Report { return clocks.Report{Problem: "the clock of registrar b is wrong", Odd: "b"} }
	s.cfg.RegistryTroubles = func() (degraded, unsaved error) { return nil, fmt.Errorf("save: %w", syscall.EIO) }
	s.cfg.Certificate = func() (*x509.Certificate, error) { return nil, errors.New("y") }
	got := s.status(view{Status: discovery.Status{Known: 3}})
	want := []finding.Finding{
		{Code: finding.FewRegistrars, Text: "it sees only 1 of 3 registrars"},
		{Code: finding.File, Text: got.StateError, Cause: syscall.EIO.Error()},
		{Code: finding.NoMajority, Text: "the history has no majority"},
		{Text: "x"},
		{Text: got.CertificateError},
		{Code: finding.Clock, Text: "the clock of registrar b is wrong", IsWarning: true, Subject: "registrar b"},
	}
	if !reflect.DeepEqual(got.Findings, want) {
		t.Errorf("got  %+v\nwant %+v", got.Findings, want)
	}
}
