//go:build unix

package server_test

import (
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

func TestWatchActors_ofAMachineOutlastsARestartOfTheServer(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	dir := t.TempDir()
	s := start(t, server.Config{Dir: dir, Listen: anyPort})
	token, err := s.JoinToken(t.Context())
	noError(t, err)
	node, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "machine", Join: s.URL(), Token: token})
	noError(t, err)
	defer node.Close()
	testkit.Eventually(t, "a list with the machine and the server", func() bool {
		nodes, err := node.Nodes(testkit.Soon(t))
		noError(t, err)
		return len(nodes) == 2
	})
	first, hasLeft := s.Node().ID().Node, false
	for actor, err := range node.WatchActors(testkit.Soon(t), cluster.ActorFilter{Name: "greeter"}) {
		noError(t, err)
		if actor.ID.Node != first {
			break
		}
		if actor.State == "up" {
			noError(t, s.Close())
			start(t, server.Config{Dir: dir})
		}
		hasLeft = actor.State == "left"
	}
	if !hasLeft {
		t.Error("the watch has not reported that the first greeter has left")
	}
	noError(t, node.Err()) // The broker has denied nothing.
}
