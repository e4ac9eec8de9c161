package registrar

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestStatus_showsEveryProblem(t *testing.T) {
	t.Parallel()
	const text = "this is wrong"
	for name, s := range map[string]httpapi.Status{
		"history": {History: httpapi.HistoryStatus{Oldest: time.Now(), Error: text}},
		"clocks":  {Clock: httpapi.ClockStatus{Compared: 2, Problem: text}},
		"voters":  {VotersError: text},
	} {
		if got := fmt.Sprint(status(s).Table().Rows); !strings.Contains(got, name+" "+text) {
			t.Errorf("%s: status shows %s", name, got)
		}
	}
}

func TestCheck_failsForEachFindingButAWarning(t *testing.T) {
	t.Parallel()
	found := []finding.Finding{{Text: "a"}, {Text: "only a warning", IsWarning: true}, {Text: "b"}}
	var got registrarHealth
	got.describe(httpapi.Status{Findings: found}, httpapi.Reach{Findings: []finding.Finding{{Text: "port"}}}, queueState{})
	if got.Healthy || got.Reason != "port; a; b" {
		t.Errorf("check reports %q", got.Reason)
	}
}

func TestCheck_showsWarningsAndFailsOnlyIfStrict(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"name":"r","version":"`+release.Version+`","voters_error":"set --voters","warnings":["set --voters"],`+
			`"findings":[{"text":"set --voters","warning":true}]}`)
	}))
	t.Cleanup(server.Close)
	for flags, want := range map[string]string{
		"":                  "warning: set --voters",
		"-o json":           `"warnings"`,
		"--nagios":          "OK - 1 of 1 registrars are well, r: warning: set --voters |",
		"--strict":          "warning: set --voters",
		"--strict --nagios": "WARNING - 0 of 1 registrars are well, r: warning: set --voters |",
	} {
		var out strings.Builder
		cmd := checkCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(append(strings.Fields(flags), "--registrar", server.URL))
		err := cmd.ExecuteContext(t.Context())
		if (err != nil) != strings.Contains(flags, "--strict") || !strings.Contains(out.String(), want) {
			t.Errorf("check %s: got %q, %v; want %q", flags, &out, err, want)
		}
	}
}

func TestCheck_namesOnlyThoseUncheckedThatNobodyCouldAsk(t *testing.T) {
	t.Parallel()
	registrar := func(name string, isUnchecked bool) registrarHealth {
		return registrarHealth{Name: name, id: identity.UUID{name[0]}, isUnchecked: isUnchecked}
	}
	c := checkResult{Registrars: []registrarHealth{registrar("a", false), registrar("b", false)}}
	c.addOthers([][]registrarHealth{ // a can ask nobody, and nobody can ask d.
		{registrar("b", true), registrar("c", true), registrar("d", true)},
		{registrar("a", true), registrar("c", false), registrar("d", true)},
	})
	if len(c.Registrars) != 3 || c.Registrars[2].Name != "c" || !slices.Equal(c.Unchecked, []string{"d"}) {
		t.Errorf("got %+v, want a, b and c checked, and d not", c)
	}
}

func TestCheck_asksOnlyAboutUnnamedRegistrarsAndOnce(t *testing.T) {
	t.Parallel()
	members := []discovery.Member{{Name: "a", ID: identity.New()}, {Name: "b", ID: identity.New()}, {Name: "c", ID: identity.New()}, {Name: "d", ID: identity.New()}}
	statusOf := func(m discovery.Member) (s httpapi.Status) {
		s.ID = m.ID
		s.Name = m.Name
		s.Members = members
		s.Version = release.Version
		return s
	}
	var checkups atomic.Int64
	a := addAsker(new(cobra.Command), time.Minute)
	a.addrs = nil
	for _, m := range members[:3] {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var answer any = statusOf(m)
			if strings.HasSuffix(r.URL.Path, "/checkup") {
				if m.Name == "a" { // It cannot ask the others.
					web.Problemf(http.StatusNotFound, "no-operation", "no such operation").Write(w)
					return
				}
				checkups.Add(1)
				answer = httpapi.Checkup{Status: statusOf(members[3])}
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(answer)
		}))
		defer server.Close()
		a.addrs = append(a.addrs, server.URL)
	}
	c, err := a.checkAll(t.Context())
	if err != nil || !c.Healthy || len(c.Registrars) != 4 || len(c.Unchecked) > 0 || checkups.Load() != 1 {
		t.Errorf("after %d checkups, the result is %+v, %v; want all four well after one", checkups.Load(), c, err)
	}
}

func TestStatus_printsNoFindings(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"name":"r","voters_error":"x","findings":[{"text":"x"}]}`)
	}))
	t.Cleanup(server.Close)
	var out strings.Builder
	cmd := statusCommand()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"-o", "json", "--registrar", server.URL})
	if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "voters_error") || strings.Contains(out.String(), "findings") {
		t.Errorf("got %q, %v; want only the texts", &out, err)
	}
}
