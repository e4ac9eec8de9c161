package enroll

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A site is an address at which a test lets one server after another answer. All have the keys of one cluster.
type site struct {
	Server
	addr    string
	service atomic.Pointer[Service] // If nil, the connection breaks.
}

func (f *fixture) newSite() *site {
	s := new(site)
	s.addr = serve(f.T, f.State.dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		service := s.service.Load()
		if service == nil {
			panic(http.ErrAbortHandler)
		}
		service.At(PortAPI).Handler.ServeHTTP(w, r)
	}))
	s.Server = Server{Host: "127.0.0.1", API: must(net.ResolveTCPAddr("tcp", s.addr)).Port, NATS: f.greet()}
	return s
}

// runs lets new servers with these names answer at the sites, as one cluster that was restored from backup.
func (f *fixture) runs(names, backup string, sites ...*site) {
	l := new(Ledger)
	for i, s := range sites {
		s.Name, s.ID = names[i:i+1], strings.Repeat(names[i:i+1], 26)
		l.Servers = append(l.Servers, s.Server)
	}
	for i, s := range sites {
		service := &Service{State: f.State, Log: f.Log, Backup: backup}
		service.self.Store(&l.Servers[i])
		service.ledger.Store(l)
		s.service.Store(service)
	}
}

// joinAt returns a machine that has joined with the address of s.
func (f *fixture) joinAt(s *site) *Member {
	token := f.mint(Join)
	f.age()
	grant := must(Client{Addr: s.addr, Pin: f.State.Pin()}.Enroll(f.Context(), Join, token))
	return must(SaveMember(f.TempDir(), token, grant, Route{Addr: s.addr}))
}

func restarted(m *Member) *Member { return must(OpenMember(filepath.Dir(m.dir))) }

// knows checks the names of the servers that m has saved.
func (f *fixture) knows(m *Member, want string) {
	f.Helper()
	got := ""
	for _, s := range restarted(m).Servers {
		got += s.Name
	}
	if got != want {
		f.Fatalf("the machine has saved the servers %q, want %q", got, want)
	}
}

// until repeats a step of m until it has done its job. On a busy machine, an answer may miss surveyGrace.
func (f *fixture) until(step func() error, isDone func() bool) {
	f.Helper()
	for deadline := time.Now().Add(testkit.Timeout); ; {
		err := step()
		if isDone() {
			return
		}
		if time.Now().After(deadline) {
			f.Fatalf("the step has no effect: %v", err)
		}
	}
}

// shuns refreshes m until it has noticed that another cluster is at s, and checks that it does not connect there.
func (f *fixture) shuns(m *Member, s *site) {
	f.Helper()
	f.until(func() error { return m.Refresh(f.Context()) }, func() bool { return slices.Contains(m.Strangers(), s.addr) })
	if a := m.Advice(); slices.Contains(a.Use, s.natsURL()) || !slices.Contains(a.Shun, s.natsURL()) {
		f.Fatalf("the advice is %+v, with a stranger at %s", a, s.natsURL())
	}
}

func TestMember_E24_savesWhatItHearsAndKeepsItsAddress(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	a, b := f.newSite(), f.newSite()
	c := f.newSite()
	f.runs("a", "", a)
	m := f.joinAt(a)
	f.runs("abc", "", a, b, c)
	must(m.Hear(b.service.Load().Notice()))
	f.knows(m, "abc")

	a.service.Store(nil)
	f.runs("c", "", c)
	must(m.Hear(c.service.Load().Notice()))
	f.knows(m, "ac")
	if !slices.Contains(m.Advice().Shun, b.natsURL()) {
		t.Errorf("the advice %+v does not shun the server that has left", m.Advice())
	}
	m = restarted(m)
	if err := m.Move(t.Context(), []string{a.addr}); err != nil || m.URLs() != c.natsURL() || m.Address() != a.addr {
		t.Errorf("with the address of its retired server, it has %s, and connects to %s: %v", m.Address(), m.URLs(), err)
	}
}

func TestMember_E24_asksTheSenderOfANoticeWithOnlyNewServers(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	a, b := f.newSite(), f.newSite()
	f.runs("a", "", a)
	m := f.joinAt(a)
	for _, step := range []struct{ backup, want string }{{"trial", "a"}, {"", "ab"}} {
		f.runs("b", step.backup, b)
		if !must(m.Hear(b.service.Load().Notice())) || m.Refresh(t.Context()) != nil {
			t.Fatal("the servers are not asked")
		}
		f.knows(m, step.want)
		a.service.Store(nil)
	}
}

func TestMember_E24_followsItsAddressWhenAllServersAreReplaced(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	front := f.newSite()
	f.runs("a", "", front)
	m := f.joinAt(front)
	silent := must(net.ResolveTCPAddr("tcp", testkit.FreeAddr(t))).Port
	for round := range 3 {
		f.runs("xyz"[round:], "", front)
		l := &Ledger{}
		for i := range 2 * maxSaved {
			name := fmt.Sprint(round, "-", i)
			l.Servers = append(l.Servers, Server{Name: name, ID: name, Host: "127.0.0.1", API: silent, NATS: 1 + 100*round + i})
		}
		front.service.Load().ledger.Store(l)
		if m = restarted(m); strings.Count(m.URLs(), ",") >= maxDialed || !strings.HasPrefix(m.URLs(), front.natsURL()) {
			t.Errorf("before any answer, it connects to %s", m.URLs())
		}
		if err := m.Resume(t.Context()); err != nil || m.URLs() != front.natsURL() || len(restarted(m).Servers) != maxSaved {
			t.Errorf("it has %d servers, and connects to %s: %v", len(m.Servers), m.URLs(), err)
		}
	}
}

func TestMember_E25_staysAwayFromATrialAtASavedAddress(t *testing.T) {
	t.Parallel()
	for taken := range 2 {
		f := newServer(t, "a", nil)
		sites := []*site{f.newSite(), f.newSite()}
		f.runs("ab", "", sites...)
		m := f.joinAt(sites[0])
		spare, own := sites[taken], sites[1-taken]
		f.runs("t", "backup", spare)
		f.shuns(m, spare)
		must(m.Hear(own.service.Load().Notice()))
		f.knows(m, "ab")

		own.service.Store(nil) // An outage of the cluster is no reason to go to the trial.
		m = restarted(m)
		if err := m.Move(t.Context(), []string{sites[0].addr}); !errors.Is(err, ErrUnreachable) || m.URLs() != own.natsURL() {
			t.Errorf("during an outage, it connects to %s: %v", m.URLs(), err)
		}

		f.runs("r", "backup", own) // The same backup serves after a disaster.
		if err := m.Refresh(t.Context()); err != nil || m.URLs() != own.natsURL() || !hasID(m.Servers, own.ID) {
			t.Errorf("after a disaster, it has %v, and connects to %s: %v", m.Servers, m.URLs(), err)
		}
	}
}

func TestMember_E25_passesOverAnotherClusterAtItsFirstAddress(t *testing.T) {
	t.Parallel()
	f, other := newServer(t, "a", nil), newServer(t, "a", nil)
	a, b := f.newSite(), f.newSite()
	f.runs("ab", "", a, b)
	m := f.joinAt(a)
	taken := other.newSite()
	m.Route.Addr = taken.addr
	m.Servers[0].API, m.Servers[0].NATS = taken.API, taken.NATS
	f.runs("b", "", b)
	f.shuns(m, taken)
	if err := m.Move(t.Context(), []string{taken.addr}); err != nil {
		t.Errorf("with that address, its start fails: %v", err)
	}
	b.service.Store(nil)
	if err := m.Move(t.Context(), []string{taken.addr}); !errors.Is(err, ErrUnreachable) || m.URLs() != b.natsURL() {
		t.Errorf("it does not wait for its own server, but has %s: %v", m.URLs(), err)
	}
}

func TestMember_labelsATrialAndReturnsToItsHome(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	a, b := f.newSite(), f.newSite()
	spare := f.newSite()
	f.runs("ab", "", a, b)
	f.runs("t", "backup", spare)
	m := f.joinAt(a)
	for _, step := range []struct {
		to      *site
		servers string
	}{{b, "ba"}, {spare, "t"}, {a, "ab"}} {
		if err := m.Move(t.Context(), []string{step.to.addr}); err != nil {
			t.Fatal(err)
		}
		m = restarted(m)
		f.knows(m, step.servers)
		if label, earlier := m.Homes(); (label != "") != (step.to == spare) || (len(earlier) == 1) != (step.to == spare) {
			t.Errorf("at %s, the label is %q after %q", step.servers, label, earlier)
		}
	}
}

func TestStamp_E26_tellsClientsOfChangesAndSendsThoseOfTheOriginalAway(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	a, b := f.newSite(), f.newSite()
	f.runs("A", "", a)
	stamp := must(Client{Addr: a.addr, Pin: f.State.Pin()}.Info(t.Context())).Stamp
	for _, c := range []struct {
		names, backup string
		mayLeave      bool
		gateways      int
		isRefused     bool
	}{
		{"A", "", true, 0, false},
		{"AB", "", true, 2, false},
		{"XY", "", true, 2, false},
		{"AB", "restored in place", true, 2, false},
		{"T", "trial", true, 0, true},
		{"T", "disaster", false, 1, false},
	} {
		f.runs(c.names, c.backup, []*site{a, b}[:len(c.names)]...)
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
		r.Header.Set(webcore.HeaderServers, stamp)
		r.Header.Set(webcore.HeaderFailover, fmt.Sprint(c.mayLeave))
		err := a.service.Load().At(PortAll).CheckList.Answer(w, r)
		if news := w.Header().Get(webcore.HeaderServers); (err != nil) != c.isRefused || strings.Count(news, " https://") != c.gateways {
			t.Errorf("%+v: got %q, %v", c, news, err)
		}
	}
}
