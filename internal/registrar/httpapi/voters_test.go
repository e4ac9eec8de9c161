package httpapi

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/transport"
)

func TestVoters_aProblemShowsInHealthAndMetrics(t *testing.T) {
	t.Parallel()
	for joins, want := range map[bool][2]string{
		false: {"[+]voters ok", "tandem_voters_failing 0"},
		true:  {"[-]voters failed: registrar r does not know how many registrars vote", "tandem_voters_failing 1"},
	} {
		bus := transport.NewMemory().Attach()
		voter, err := lease.Serve(lease.ServerConfig{Bus: bus, Realm: "default", Name: "r", Joins: joins})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { voter.Close(); _ = bus.Close() })
		s := &Server{cfg: Config{Voter: voter, Registrar: &fake{}}.withDefaults(), draining: make(chan struct{}), queue: newQueueAsker(nil)}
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
