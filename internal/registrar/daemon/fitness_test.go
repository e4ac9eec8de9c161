package daemon

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLongRegistrar_sendsItsNodesAwayUntilItCanServe(t *testing.T) {
	t.Parallel()
	testkit.LongOrRace(t)
	first := startParts(t, Config{Name: "first", Gossip: anyPort})
	second := startParts(t, Config{Name: "second", Gossip: anyPort, Join: []string{first.discovery.GossipAddr()}})
	testkit.Eventually(t, "both serve", func() bool { return second.isServing() == nil && second.cfg.Fitness.Verdict().Works })
	var log testkit.Log
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: second.broker.URL(), Logger: log.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()

	second.stopMesh()
	second.mesh.split.Store(&partition{err: errors.New("split"), isMinority: true})
	testkit.Eventually(t, "it is not ready", func() bool { return errors.Is(second.cfg.Fitness.Ready(), errMinority) })
	testkit.Eventually(t, "both connections of the node move", func() bool { return strings.Count(log.String(), "broker connection restored") == 2 })
	second.mesh.split.Store(nil)
	testkit.Retry(t, second.isServing)
	if err := errors.Join(n.Ready(), first.isServing()); err != nil {
		t.Error(err)
	}
}

func TestFitnessMonitor_keepsFewWitnessesInEachRound(t *testing.T) {
	t.Parallel()
	r := startParts(t, Config{Gossip: anyPort})
	r.fitness.close() // It still answers, and the test runs the rounds.
	if err := r.bus.Flush(testkit.Soon(t)); err != nil {
		t.Fatal(err)
	}
	bus := dial(t, r.broker.URL())
	ask := func(question, want string) {
		t.Helper()
		got, err := bus.Request(testkit.Soon(t), r.fitness.realm.Questions(r.broker.ID()), []byte(question))
		if err != nil || string(got) != want {
			t.Fatalf("the answer to %q is %q, %v, want %q", question, got, err, want)
		}
	}
	for range 2 {
		r.cfg.Fitness.Set(fitness.Verdict{Trouble: errMinority})
		for range maxWitnesses {
			ask(fitness.OtherWorks, fitness.HasTrouble)
		}
		ask(fitness.OtherWorks, "")
		ask("", fitness.HasTrouble)
		r.fitness.round()
	}
}
