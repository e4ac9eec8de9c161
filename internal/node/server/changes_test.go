//go:build unix

package server

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestMachines_hearOfANewServerFromTheOneTheyAreConnectedTo(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	api := testkit.NewProxy(t, s.addr)
	program, command := t.TempDir(), t.TempDir()
	joinGo(t, cluster.Config{Name: "program", Join: api.Addr, Token: s.token, StateDir: program})
	j, err := joiner.Open(joiner.Config{StateDir: command, IsExclusive: true, Addrs: []string{api.Addr}, Token: s.token, Name: "command"})
	succeed(t, err)
	t.Cleanup(j.Close)
	cfg := joiner.NodeDefaults()
	cfg.Direct = anyPort
	j.Configure(&cfg)
	start(t, cfg, j.Run)

	api.Close() // They can ask no server that they have saved.
	second := serve(t, s)
	for _, dir := range []string{program, command} {
		testkit.Eventually(t, "the machine has saved the new server", func() bool {
			m, err := enroll.OpenMember(dir)
			succeed(t, err)
			return m.Address() == api.Addr && slices.ContainsFunc(m.Servers, second.self.IsAt)
		})
	}
}
