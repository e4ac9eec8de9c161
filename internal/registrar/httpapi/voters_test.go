package httpapi

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/transport"
)

func TestVoters_aProblemShowsInHealthAndMetrics(t *testing.T) {
	t.Parallel()
	for joins, want := range map[bool][2]string{
		false: {"[+]voters ok", "tandem_voters_failing 0"},
		true:  {"[+]voters ok, warning: registrar r does not know how many registrars vote", "tandem_voters_failing 1"},
	} {
		bus := transport.NewMemory().Attach()
		voter, err := lease.Serve(lease.ServerConfig{Bus: bus, Realm: "default", Name: "r", Joins: joins})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { voter.Close(); _ = bus.Close() })
		s := &Server{cfg: Config{Voter: voter, Registrar: &fake{}}.withDefaults(), stopping: make(chan struct{}), queue: newQueueAsker(nil)}
		if health, err := s.healthz(t.Context(), &healthInput{verbose: true}); err != nil || !strings.Contains(string(health.Body), want[0]) {
			t.Errorf("/healthz lacks %q: %s, %v", want[0], health.Body, err)
		}
		if got := s.status(view{}).VotersError; (got != "") != joins {
			t.Errorf("the status has %q", got)
		}
		metrics := httptest.NewRecorder()
		newMetrics(s).handler.ServeHTTP(metrics, httptest.NewRequest("GET", "/metrics", nil))
		if !strings.Contains(metrics.Body.String(), want[1]) {
			t.Errorf("/metrics lacks %q", want[1])
		}
	}
}

func TestVoters_failOnlyWithoutAMajority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		voters int
		others []string
		want   string
	}{
		{0, nil, "[+]voters ok, warning: "},
		{3, []string{"b"}, "[+]voters ok, warning: "},
		{2, nil, "[-]voters failed: "},
	} {
		synctest.Test(t, func(t *testing.T) {
			bus := transport.NewMemory().Attach()
			others := func() lease.Others { return lease.Others{Alive: c.others} }
			voter, err := lease.Serve(lease.ServerConfig{Bus: bus, Realm: "default", Name: "r", Joins: true, Voters: c.voters, Others: others})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { voter.Close(); _ = bus.Close() })
			time.Sleep(15 * time.Second)
			s := &Server{cfg: Config{Voter: voter, Registrar: &fake{}}.withDefaults()}
			if health, err := s.healthz(t.Context(), &healthInput{verbose: true}); err != nil || !strings.Contains(string(health.Body), c.want) {
				t.Errorf("with %d voters and %v: got %s, %v; want %q", c.voters, c.others, health.Body, err, c.want)
			}
		})
	}
}
