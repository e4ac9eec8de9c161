// Package broker runs a NATS server inside this process, so that a cluster needs no other program. Most
// programs do not need it, because registrars embed a broker. Use it in a program or test that must provide
// its own.
//
// Brokers of several processes form a NATS cluster. Registrars link theirs automatically: each announces its
// broker's cluster address in the gossip. Clients need the address of one broker and learn the others from
// it. A broker that shuts down cleanly first sends its clients to another one.
package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/defaultmux"
)

const (
	// Clients and routes that have stopped answering are noticed within 6 seconds. With NATS's own
	// defaults, that takes minutes.
	pingInterval  = 2 * time.Second
	pingsMissed   = 2
	writeDeadline = 5 * time.Second

	handshakeTimeout = 5 * time.Second // for TLS, with clients and other brokers

	// closedClients is how many closed connections the server remembers for monitoring. The default of 10,000
	// would take more memory than the rest of the server.
	closedClients = 64

	startTimeout = 10 * time.Second
	startPoll    = 100 * time.Millisecond
	drainPoll    = 10 * time.Millisecond
)

// A Config configures a [Broker]. The zero Config runs a broker that is linked to no other, on a
// free port of the loopback interface.
type Config struct {
	// Host is the address to listen on. If empty, it is 127.0.0.1. Without a Doorman, any client that can
	// reach it can read and send everything.
	Host string
	// Doorman decides who may connect and what they may do. If nil, all clients are admitted without
	// restrictions.
	Doorman Doorman
	// OwnUserOnly admits only clients and brokers that belong to the user of this process, or to root. It needs Linux and a
	// loopback address as Host, and excludes a Doorman.
	OwnUserOnly bool
	// Port is for clients. If zero, a free one is taken.
	Port int
	// Name is shown by NATS's own tools. A suffix makes it unique.
	Name string
	// TLS encrypts connections of clients. LinkTLS encrypts those to other brokers and
	// authenticates them. If nil, connections are not encrypted.
	TLS, LinkTLS *tls.Config
	// ClusterName is shared by all brokers that link to each other. If it is empty but ClusterPort
	// or Routes are set, it is "tandem". If all are empty, the broker is linked to no other.
	ClusterName string
	// ClusterPort is for other brokers. If zero, a free one is taken.
	ClusterPort int
	// Routes are the addresses, nats://host:port, of other brokers' cluster ports. One is enough:
	// brokers tell each other about the rest. Addresses that do not answer are tried for ever.
	Routes []string
	// Advertise is the host under which clients and other brokers are told to reach this one. If
	// empty, it is Host or, if that is all interfaces, the addresses of this machine.
	Advertise string
	// Logger gets the server's warnings and errors, and everything else at level debug. If nil,
	// nothing is logged.
	Logger *slog.Logger
}

// options translates c into the server's options. It returns an error if a route is invalid, or if fields conflict.
func (c Config) options() (*server.Options, error) {
	o := &server.Options{
		// Linked servers need different names. The suffix is the last group of a new uuid, which is random.
		ServerName:    cmp.Or(c.Name, "broker") + "-" + identity.New().String()[24:],
		Host:          cmp.Or(c.Host, "127.0.0.1"),
		Port:          cmp.Or(c.Port, server.RANDOM_PORT),
		NoSigs:        true, // Signals belong to the program that embeds the broker.
		PingInterval:  pingInterval,
		MaxPingsOut:   pingsMissed,
		WriteDeadline: writeDeadline,

		MaxClosedClients: closedClients,
	}
	if err := c.checkOwnUserOnly(o.Host); err != nil {
		return nil, err
	}
	if c.OwnUserOnly {
		o.AuthTimeout = startTimeout.Seconds() // On a busy machine, a client may need more than the default.
	}
	if c.TLS != nil {
		o.TLS = true
		o.TLSConfig = c.TLS
		o.TLSTimeout = handshakeTimeout.Seconds()
	}
	if c.Advertise != "" {
		// The server replaces port 0 with the one that it listens on.
		o.ClientAdvertise = net.JoinHostPort(c.Advertise, "0")
	}
	if c.ClusterName == "" && c.ClusterPort == 0 && len(c.Routes) == 0 { // The broker is linked to no other.
		return o, nil
	}
	o.Cluster = server.ClusterOpts{
		Name:          cmp.Or(c.ClusterName, "tandem"),
		Host:          o.Host,
		Port:          cmp.Or(c.ClusterPort, server.RANDOM_PORT),
		PingInterval:  pingInterval,
		MaxPingsOut:   pingsMissed,
		WriteDeadline: writeDeadline,
		Advertise:     o.ClientAdvertise,
		TLSConfig:     c.LinkTLS,
		TLSTimeout:    handshakeTimeout.Seconds(),
	}
	if c.OwnUserOnly { // Without a user name, the server would take messages from a link that it has not checked.
		o.Cluster.Username, o.Cluster.AuthTimeout = linkUser, startTimeout.Seconds()
	}
	var err error
	o.Routes, err = parseRoutes(c.Routes)
	return o, err
}

// A Broker is a running NATS server.
type Broker struct {
	server   *server.Server
	options  *server.Options // from the Config, without passwords or added routes
	auth     *clientAuth     // nil without a Doorman
	draining sync.WaitGroup  // waits for the shutdown that Drain starts

	mu        sync.Mutex        // guards all below
	routes    []string          // the routes set by Link, sorted
	passwords map[string]string // the password in use for each route's host; only with a Doorman
}

// Start starts a broker and returns when it accepts connections. If it does not within 10 seconds,
// or before ctx is done, Start returns an error.
func Start(ctx context.Context, cfg Config) (*Broker, error) {
	defaultmux.RestoreVars()
	options, err := cfg.options()
	if err != nil {
		return nil, fmt.Errorf("start broker: %w", err)
	}
	log := &logger{log: cfg.Logger}
	if log.log == nil {
		log.log = slog.New(slog.DiscardHandler)
	}
	b := &Broker{options: options, passwords: make(map[string]string)}
	effective := options.Clone() // b.options stays without passwords, because link starts from it.
	if cfg.Doorman != nil {
		b.auth = &clientAuth{doorman: cfg.Doorman, log: log.log}
		b.auth.configure(effective, b.passwords)
	}
	users := &userAuth{log: log.log}
	if cfg.OwnUserOnly {
		effective.CustomClientAuthentication, effective.CustomRouterAuthentication = users, userLinkAuth{users}
	}
	sortRoutes(effective.Routes)
	s, err := server.NewServer(effective)
	if err != nil {
		return nil, fmt.Errorf("start broker: %w", err)
	}
	b.server = s
	users.server = s
	if b.auth != nil {
		b.auth.server = s
	}
	s.SetLoggerV2(log, false, false, false) // No debug or trace messages.
	s.Start()
	if err := exportSystemSubjects(s); err != nil {
		_ = b.Close() // The error of the start is the one to report.
		return nil, fmt.Errorf("start broker: %w", err)
	}
	ctx, stop := context.WithTimeout(ctx, startTimeout)
	defer stop()
	// Wait in short steps, to notice ctx and a fatal error, such as a port that is taken.
	for !s.ReadyForConnections(startPoll) {
		if err := errors.Join(log.fatal(), context.Cause(ctx)); err != nil {
			_ = b.Close() // The error of the start is the one to report.
			return nil, fmt.Errorf("start broker on %s, port %d: %w", options.Host, cfg.Port, err)
		}
	}
	return b, nil
}

// URL returns the address for clients.
func (b *Broker) URL() string { return b.server.ClientURL() }

// Addr returns the host:port on which the broker listens for clients, or "" if it does not any more.
func (b *Broker) Addr() string {
	if addr := b.server.Addr(); addr != nil {
		return addr.String()
	}
	return ""
}

// Subscriptions returns how many subscriptions its clients hold.
func (b *Broker) Subscriptions() int { return int(b.server.NumSubscriptions()) }

// Clients returns how many connections its clients have.
func (b *Broker) Clients() int { return b.server.NumClients() }

// ClusterAddr returns the host:port for other brokers, or "" if the broker cannot be linked.
func (b *Broker) ClusterAddr() string {
	if addr := b.server.ClusterAddr(); addr != nil {
		return addr.String()
	}
	return ""
}

// Drain accepts no more clients, sends the connected ones to another broker, and returns when they
// have gone or ctx is done. A broker that is linked to no other keeps its clients. Call Close next:
// it disconnects the clients that are left.
func (b *Broker) Drain(ctx context.Context) {
	if b.server.NumRoutes() == 0 {
		return
	}
	b.draining.Go(b.server.LameDuckShutdown) // It returns when all clients have left, or on Close.
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for b.server.NumClients() > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Close disconnects all clients, stops the broker and waits until it has ended.
// It may be called twice.
func (b *Broker) Close() error {
	b.server.Shutdown()
	b.draining.Wait()
	b.server.WaitForShutdown()
	return nil
}

// A logger forwards the server's log to slog. It also keeps the first fatal error, because the server reports
// such errors only to its logger. The server expects Fatalf to end the process, which this one does not.
type logger struct {
	log *slog.Logger

	mu    sync.Mutex // guards first
	first error      // the first reason why the server cannot go on
}

func (l *logger) Noticef(format string, v ...any) { l.record(slog.LevelDebug, format, v) }
func (l *logger) Debugf(format string, v ...any)  { l.record(slog.LevelDebug, format, v) }
func (l *logger) Tracef(format string, v ...any)  { l.record(slog.LevelDebug, format, v) }

// Warnf logs a warning. The warning that names in the certificates of other brokers are not verified gets
// level debug, because that is intended.
func (l *logger) Warnf(format string, v ...any) {
	level := slog.LevelWarn
	if strings.Contains(format, "of solicited routes will not be verified") {
		level = slog.LevelDebug
	}
	l.record(level, format, v)
}

// Errorf logs an error. A client that hangs up during the TLS handshake gets level debug, because port checks
// do that.
func (l *logger) Errorf(format string, v ...any) {
	level := slog.LevelError
	if strings.Contains(format, "handshake error") && slices.ContainsFunc(v, isHangUp) {
		level = slog.LevelDebug
	}
	l.record(level, format, v)
}

// isHangUp reports whether v, an argument of a log message, is an error that says that the peer has disconnected.
func isHangUp(v any) bool {
	err, _ := v.(error)
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// Fatalf logs an error after which the server cannot go on, and keeps the first one for Start to return.
func (l *logger) Fatalf(format string, v ...any) {
	l.record(slog.LevelError, format, v)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = cmp.Or(l.first, fmt.Errorf(format, v...))
}

// record logs a message of the server. It formats the text only if level is enabled.
func (l *logger) record(level slog.Level, format string, v []any) {
	if l.log.Enabled(context.Background(), level) {
		// The text may contain a route's URL with its password, which Hide removes.
		text := fmt.Sprintf(format, v...)
		// Log (warn, error): A message of the built-in NATS server. Errors about routes are normal while another
		// registrar is down.
		l.log.LogAttrs(context.Background(), level, "broker says", slog.String("text", address.Hide(text)))
	}
}

// fatal returns why the server cannot continue, or nil.
func (l *logger) fatal() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first
}
