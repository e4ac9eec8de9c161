//go:build unix

package server

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// localConfig returns the settings of a server with an empty state directory.
func localConfig(t *testing.T) Config {
	t.Helper()
	cfg := Defaults()
	cfg.StateDir = t.TempDir()
	cfg.Gateway = anyPort
	cfg.Registrar = daemon.Config{HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort, Ring: anyPort}
	return cfg
}

// copyKeys replaces the keys in dir with those of from.
func copyKeys(t *testing.T, from *enroll.State, dir string) *enroll.State {
	t.Helper()
	files, err := from.Export()
	noError(t, err, os.RemoveAll(enroll.KeysIn(dir)))
	state, err := enroll.Import(dir, files)
	noError(t, err)
	return state
}

// identify returns the name with which a server would start.
func identify(t *testing.T, cfg Config) (string, error) {
	t.Helper()
	s, err := Open(cfg)
	noError(t, err)
	defer s.Close()
	_, err = s.Identify(t.Context())
	return s.cfg.Registrar.Name, err
}

func stoppedServer(t *testing.T, name string) enroll.Server {
	t.Helper()
	return enroll.Server{Name: name, Host: "127.0.0.1", API: portOf(testkit.FreeAddr(t))}
}

func TestIdentify_forgetsStoppedServersOnlyAfterARestore(t *testing.T) {
	t.Parallel()
	original, err := enroll.Create(t.TempDir(), nil)
	noError(t, err)
	service := enroll.Service{State: original, Log: slog.New(slog.DiscardHandler)}
	for _, name := range []string{"removed", "old3", "old2", "old1"} {
		noError(t, service.Announce(stoppedServer(t, name)))
	}
	noError(t, service.RemoveServers([]string{"removed"}, enroll.Removal{By: "ann"}))
	expect := func(cfg Config, wantName string, servers, removals int) *enroll.State {
		t.Helper()
		state := copyKeys(t, original, cfg.StateDir)
		name, err := identify(t, cfg)
		noError(t, err)
		l, err := state.Ledger()
		noError(t, err)
		if name != wantName || len(l.Others("")) != servers || len(l.Removals) != removals {
			t.Errorf("%s starts as %s, with the ledger %+v", wantName, name, l)
		}
		return state
	}
	expect(localConfig(t), "old1", 3, 1)

	cfg := localConfig(t)
	cfg.Registrar.Name = "old2"
	noError(t, enroll.MarkRestored(cfg.StateDir, "backup"))
	state := expect(cfg, "old2", 0, 0)

	// It stays who it is if it later takes the same keys again.
	noError(t, state.SaveSelf(stoppedServer(t, "new")))
	cfg.Registrar.Name = ""
	expect(cfg, "new", 0, 0)
}

func TestIdentify_refusesFlagsThatLeadASpareToItsOriginal(t *testing.T) {
	t.Parallel()
	node := NodeDefaults()
	node.Direct = anyPort
	live, err := Open(localConfig(t))
	noError(t, err)
	t.Cleanup(live.Close)
	live.Configure(&node)
	start(t, node, live.Run)
	self, err := live.service.State.Self()
	noError(t, err)
	addr := self.At(self.API)
	for flag, set := range map[string]func(*Config){
		"--advertise": func(c *Config) { c.Registrar.Advertise = self.Host },
		"--front":     func(c *Config) { c.Fleet.Front = addr },
		"--join":      func(c *Config) { c.Join = addr },
		"--peers":     func(c *Config) { c.Fleet, c.Registrar.Voters = Fleet{Peers: self.Host, KeysFrom: t.TempDir()}, 3 },
	} {
		cfg := localConfig(t)
		cfg.Registrar.HTTP = addr // The spare has the same port, and never listens.
		state := copyKeys(t, live.service.State, cfg.StateDir)
		noError(t, enroll.MarkRestored(cfg.StateDir, "backup"))
		_, err := identify(t, cfg)
		noError(t, err)
		set(&cfg)
		if _, err := identify(t, cfg); err == nil || !strings.Contains(err.Error(), "same backup") {
			t.Errorf("the first start with %s: %v", flag, err)
		}
		// New peers may start first when a restored cluster is scaled up.
		noError(t, state.SaveSelf(stoppedServer(t, "spare")))
		if _, err := identify(t, cfg); (err == nil) != (flag == "--peers") {
			t.Errorf("a later start with %s: %v", flag, err)
		}
	}
}
