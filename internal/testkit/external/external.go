// Package external runs NATS servers for tests, with configurations like those of a server that Tandem does not
// manage.
package external

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A Server listens on loopback, and ends with its test.
type Server struct {
	server *server.Server // Not embedded, because Go would compile a wrapper for each of its 600 methods.
	t      *testing.T
	path   string
}

// Start starts a server with the configuration text config. If change is not nil, it can adjust the options first.
func Start(t *testing.T, config string, change func(*server.Options)) *Server {
	t.Helper()
	e := &Server{t: t, path: filepath.Join(t.TempDir(), "nats.conf")}
	options := e.options(config, server.RANDOM_PORT)
	if change != nil {
		change(options)
	}
	s, err := server.NewServer(options)
	if err != nil {
		t.Fatal(err)
	}
	e.server = s
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(testkit.Timeout) {
		t.Fatal("the server does not start")
	}
	return e
}

// Addr returns the address for clients.
func (e *Server) Addr() net.Addr { return e.server.Addr() }

// ClientURL returns the URL for clients.
func (e *Server) ClientURL() string { return e.server.ClientURL() }

// WebsocketURL returns the URL for clients that use WebSocket.
func (e *Server) WebsocketURL() string { return e.server.WebsocketURL() }

// Reload changes the configuration while clients are connected.
func (e *Server) Reload(config string) {
	e.t.Helper()
	if err := e.server.ReloadOptions(e.options(config, e.Addr().(*net.TCPAddr).Port)); err != nil {
		e.t.Fatal(err)
	}
}

func (e *Server) options(config string, port int) *server.Options {
	e.t.Helper()
	if err := os.WriteFile(e.path, []byte(config), 0o600); err != nil {
		e.t.Fatal(err)
	}
	options, err := server.ProcessConfigFile(e.path)
	if err != nil {
		e.t.Fatal(err)
	}
	options.Host = "127.0.0.1"
	options.Port = port
	options.NoSigs = true
	options.NoLog = true
	return options
}

// SlowLogin makes a server accept every login after d, like a server that asks an external service.
func SlowLogin(d time.Duration) func(*server.Options) {
	return func(o *server.Options) { o.CustomClientAuthentication = slow(d) }
}

type slow time.Duration

// Check implements [server.Authentication].
func (s slow) Check(c server.ClientAuthentication) bool {
	<-time.After(time.Duration(s))
	c.RegisterUser(&server.User{Username: "any"})
	return true
}
