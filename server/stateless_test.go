//go:build unix

package server_test

import (
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

const oldSecret = "5f1c09be7a3d48e2b6c0917fd4a85e23"

func TestStart_aCopyKeepsEverythingInItsDatabase(t *testing.T) {
	t.Parallel()
	cfg := server.Config{Secret: oldSecret, Database: pgtest.URL(t), Listen: anyPort}
	first := start(t, cfg)
	id := queueGreeting(t, first.Node().Named("greeter"))
	token, err := first.JoinToken(testkit.Soon(t))
	noError(t, err)
	noError(t, first.Close())

	second := start(t, cfg)
	awaitGreeting(t, second.Node().Named("greeter"), id)
	machine, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: second.URL(), Token: token})
	noError(t, err)
	noError(t, machine.Close())
}
