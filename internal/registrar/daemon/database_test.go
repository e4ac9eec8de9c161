package daemon

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// A leader that counted all registrars that gossip hears would keep its term while few nodes can reach it.
func TestDatabase_leaderCountsOnlyLinkedRegistrars(t *testing.T) {
	// It starts a process, so it is not parallel; see fixed.
	testkit.SkipIfShort(t)
	url := pgtest.URL(t)
	database, err := postgres.ParseAddress(url)
	if err != nil {
		t.Fatal(err)
	}
	r := startParts(t, Config{Gossip: anyPort, Database: database})
	testkit.Eventually(t, "it leads", r.history.Leads)
	// A registrar without a route shares the NATS of r.
	for name, route := range map[string]string{"linked": "", "apart": testkit.FreeAddr(t) + " nobody"} {
		gossip := &discovery.GossipConfig{Bind: anyPort, Seeds: []string{r.discovery.GossipAddr()}, Route: route}
		other, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: name, Bus: dial(t, r.broker.URL()), Gossip: gossip})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = other.Close(context.Background()) })
	}
	testkit.Eventually(t, "gossip hears both", func() bool { return len(r.group().Others) == 2 })
	pgtest.Exec(t, url, "UPDATE tandem_term SET sees = 0") // It may have counted while only one had joined.
	testkit.Eventually(t, "its term counts one", func() bool { return pgtest.Exec(t, url, "SELECT sees FROM tandem_term") == "1" })
}

func TestDatabase_registrarIsNotReadyUntilItHasUpdatedTheTables(t *testing.T) {
	// It starts a process, so it is not parallel; see fixed.
	testkit.SkipIfShort(t)
	url := pgtest.URL(t)
	database, err := postgres.ParseAddress(url)
	if err != nil {
		t.Fatal(err)
	}
	first, err := postgres.Open(postgres.Config{Address: database})
	if err != nil {
		t.Fatal(err)
	}
	testkit.Retry(t, func() error { return first.Status().Problem })
	first.Close()
	// The migration that adds this column fails while it is there.
	pgtest.Exec(t, url, "UPDATE tandem_meta SET migration = 5")
	r := startParts(t, Config{Gossip: anyPort, Database: database})
	testkit.Eventually(t, "its try has failed", func() bool { return r.history.Status().Failure != nil })
	if r.isServing() == nil || r.cfg.Fitness.Ready() == nil {
		t.Errorf("the registrar says %v, and its gateway %v; want neither to be ready", r.isServing(), r.cfg.Fitness.Ready())
	}
	pgtest.Exec(t, url, "ALTER TABLE tandem_entries DROP COLUMN sort_id")
	testkit.Retry(t, r.isServing)
}
