//go:build unix

package server_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

const secondCluster = "has founded a second cluster"

// endOf returns why a server with cfg does not start, or stops by itself. On a busy machine, a knock may be late.
func endOf(t *testing.T, cfg server.Config) error {
	t.Helper()
	s, err := server.Start(testkit.Soon(t), cfg)
	if err != nil {
		return err
	}
	t.Log("the server has served for a moment")
	defer s.Close()
	awaitStop(t, s)
	return s.Close()
}

func awaitStop(t *testing.T, s *server.Server) {
	t.Helper()
	testkit.Retry(t, func() error {
		if s.Node().Ready() == nil {
			return fmt.Errorf("%s still serves", s.URL())
		}
		return nil
	})
}

func TestStart_theFirstServerFoundsNoSecondClusterWithoutItsDirectory(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := server.Config{Dir: t.TempDir(), Listen: ownAddr(t)}
	a := start(t, cfg)
	token, err := a.ServerToken(t.Context())
	noError(t, err)
	b := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Join: a.URL(), Token: token})
	noError(t, a.Close())
	noError(t, os.RemoveAll(cfg.Dir))

	if err := endOf(t, cfg); err == nil || !strings.Contains(err.Error(), secondCluster) || !strings.Contains(err.Error(), "Join "+b.URL()) {
		t.Fatalf("the start without the directory: %v", err)
	}
	s, err := server.Start(testkit.Soon(t), cfg)
	if err == nil {
		t.Fatalf("the next start serves, and ends with %v", s.Close())
	}
	if !strings.Contains(err.Error(), secondCluster) {
		t.Fatalf("the next start: %v", err)
	}
	noError(t, b.Close())
	queueGreeting(t, start(t, cfg).Node().Named("greeter"))
}

// knockAt tells s that another cluster expects its member there.
func knockAt(t *testing.T, s *server.Server) {
	t.Helper()
	_, port, err := net.SplitHostPort(strings.TrimPrefix(s.URL(), "https://"))
	noError(t, err)
	r, err := http.NewRequestWithContext(testkit.Soon(t), http.MethodPost, s.URL()+"/v1/cluster/knock", nil)
	noError(t, err)
	r.Header.Set("Tandem-Knock", fmt.Sprintf(`{"pin":%q,"from":"b.invalid:8400","name":"a","port":%s}`, strings.Repeat("P", 26), port))
	resp, err := (&http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}).RoundTrip(r)
	noError(t, err)
	noError(t, resp.Body.Close())
}

func TestStart_aKnockStopsOnlyANewClusterThatIsUnused(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, prepare := range map[string]func(*testing.T, server.Config) *server.Server{
		"a run": func(t *testing.T, cfg server.Config) *server.Server {
			s := start(t, cfg)
			queueGreeting(t, s.Node().Named("greeter"))
			return s
		},
		"a schedule": func(t *testing.T, cfg server.Config) *server.Server {
			s := start(t, cfg)
			noError(t, Greet.Schedule(testkit.Soon(t), s.Node().Named("greeter"), "yearly", "Ann", cluster.Schedule{Cron: "0 9 1 1 *"}))
			return s
		},
		"a machine": func(t *testing.T, cfg server.Config) *server.Server {
			s := start(t, cfg)
			token, err := s.JoinToken(t.Context())
			noError(t, err)
			n, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: s.URL(), Token: token, StateDir: t.TempDir()})
			noError(t, err)
			noError(t, n.Close())
			return s
		},
		"a second server": func(t *testing.T, cfg server.Config) *server.Server {
			s := start(t, cfg)
			token, err := s.ServerToken(t.Context())
			noError(t, err)
			start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Join: s.URL(), Token: token})
			return s
		},
		"a restart": func(t *testing.T, cfg server.Config) *server.Server {
			noError(t, start(t, server.Config{Dir: cfg.Dir, Listen: cfg.Listen}).Close())
			return start(t, cfg)
		},
		"a free port": func(t *testing.T, cfg server.Config) *server.Server {
			cfg.Listen = anyPort
			return start(t, cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testkit.Log
			s := prepare(t, server.Config{Dir: t.TempDir(), Listen: ownAddr(t), Node: cluster.Config{Logger: log.Logger()}})
			knockAt(t, s)
			testkit.Retry(t, func() error {
				if !strings.Contains(log.String(), "another cluster looks for its server here") {
					return fmt.Errorf("the server logs %s", log.String())
				}
				return nil
			})
			queueGreeting(t, s.Node().Named("greeter"))
		})
	}
	t.Run("unused", func(t *testing.T) {
		t.Parallel()
		s, err := server.Start(testkit.Soon(t), server.Config{Dir: t.TempDir(), Listen: ownAddr(t)})
		noError(t, err)
		defer s.Close()
		knockAt(t, s)
		awaitStop(t, s)
		if err := s.Close(); err == nil || !strings.Contains(err.Error(), secondCluster) {
			t.Errorf("it ends with %v", err)
		}
	})
}
