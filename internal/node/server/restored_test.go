//go:build unix

package server

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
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

// startOriginal runs a server until the test ends.
func startOriginal(t *testing.T) (*Server, enroll.Server) {
	t.Helper()
	node := NodeDefaults()
	node.Direct = anyPort
	live, err := Open(localConfig(t))
	noError(t, err)
	t.Cleanup(live.Close)
	live.Configure(&node)
	start(t, node, live.Run)
	self, err := live.service.State.Self()
	noError(t, err)
	return live, self
}

func TestIdentify_refusesFlagsThatLeadASpareToItsOriginal(t *testing.T) {
	t.Parallel()
	live, self := startOriginal(t)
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

func TestSpare_withOnlyAHistoryIsKeptFromItsOriginal(t *testing.T) {
	t.Parallel()
	live, self := startOriginal(t)
	cfg := localConfig(t)
	noError(t, enroll.MarkRestored(cfg.StateDir, "backup"))
	token, _, err := live.service.State.Mint(enroll.Token{Kind: enroll.JoinServer})
	noError(t, err)
	cfg.Join, cfg.Token = self.At(self.API), token
	s, err := Open(cfg)
	noError(t, err)
	_, err = s.Identify(t.Context())
	noError(t, err)
	if _, err := s.openState(t.Context()); err == nil || !strings.Contains(err.Error(), "same backup") {
		t.Errorf("with a token: %v", err)
	}
	s.Close()

	cfg.Join, cfg.Token = "", ""
	cfg.Registrar.HTTP, cfg.Registrar.Voters = self.At(self.API), 3
	cfg.Fleet = Fleet{Peers: self.Host, KeysFrom: enroll.KeysIn(live.cfg.StateDir)}
	if _, err := identify(t, cfg); err == nil || !strings.Contains(err.Error(), "same backup") {
		t.Errorf("with --keys-from: %v", err)
	}
}

func TestSpare_joinsNoServerThatHasMissedItsCheck(t *testing.T) {
	t.Parallel()
	cfg := localConfig(t)
	cfg.Join = testkit.FreeAddr(t)
	state, err := enroll.Create(cfg.StateDir, nil)
	noError(t, err)
	noError(t, enroll.MarkRestored(cfg.StateDir, "backup"), state.SaveSelf(stoppedServer(t, "spare")))
	s, err := Open(cfg)
	noError(t, err)
	defer s.Close()
	if _, err := s.Identify(t.Context()); err != nil || s.cfg.Join != "" {
		t.Errorf("it goes on to join %q: %v", s.cfg.Join, err)
	}
}

func TestSpare_withCopiedKeysAndItsOwnDatabaseCannotJoin(t *testing.T) {
	t.Parallel()
	database, err := postgres.ParseAddress(pgtest.URL(t))
	noError(t, err)
	live, self := startOriginal(t)
	cfg := localConfig(t)
	cfg.Join, cfg.Registrar.Database = self.At(self.API), database
	copyKeys(t, live.service.State, cfg.StateDir)
	s, err := Open(cfg)
	noError(t, err)
	defer s.Close()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Second) // It cuts the wait for a leader short.
	defer stop()
	if _, err := s.Identify(ctx); err == nil || !strings.Contains(err.Error(), "cannot join") {
		t.Errorf("got %v", err)
	}
}
