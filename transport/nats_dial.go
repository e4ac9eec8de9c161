package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/link/signpost"
)

// With its defaults, nats.go notices a silent server after 4 to 6 minutes and blocks a publisher
// for one minute. With these values, it notices within 6 seconds and blocks for 2. A link that
// lags gets more time; see watchedConn.
const (
	pingInterval   = 2 * time.Second
	pongTimeout    = 4 * time.Second
	connectTimeout = time.Second
	loginTimeout   = 2200 * time.Millisecond // until the server has accepted the login; servers allow 2 seconds
	writeTimeout   = 2 * time.Second
	sendTimeout    = 4 * time.Second // until the broker's kernel acknowledges sent data; Linux only

	dialWait        = 250 * time.Millisecond // the pause between attempts in Dial
	maxDialWait     = 30 * time.Second       // the longest one, for servers that are overloaded
	reconnectJitter = 100 * time.Millisecond
	leaveJitter     = 500 * time.Millisecond // spreads the moves of all clients of a broker that shuts down

	dialTimeout  = 5 * time.Second // for Dial, if ctx has no deadline
	closeTimeout = time.Second     // for the flush in Close
)

// A DialConfig says which NATS server to use, and with which credentials. The zero DialConfig uses
// a server on this host, without credentials.
type DialConfig struct {
	// URL is one address, or several of the same cluster separated by commas.
	// If empty, it is nats://127.0.0.1:4222. Servers with handshake_first have the scheme tls-first.
	URL string
	// Name is shown by NATS's own tools for this connection.
	Name string
	// Credentials is the path of a NATS credentials file. If empty, Login or the URL is used.
	Credentials string
	// Login logs in to the brokers that registrars embed. It is used if neither Credentials nor the
	// URL names a user. If nil, no login is sent.
	Login Login
	// TLS configures connections to tls:// addresses. If nil, the system's certificates are used.
	TLS *tls.Config
	// Certificates adds authorities and a certificate that may change. The authorities are not used if
	// TLS has rules of its own to check servers. If nil, only TLS counts.
	Certificates Certificates
	// Queue is how many messages wait while the connection is stalled, up to 64 MiB together. With a queue,
	// Publish never waits: if the queue is full, the error is [fault.ErrBusy]. Messages in the queue are
	// dropped if the connection turns out to be dead. Request waits no longer than its ctx. If zero, nothing
	// is queued, and both may wait for seconds.
	Queue int
	// Logger gets lost and restored connections, and errors that have no caller. If nil, nothing is
	// logged.
	Logger *slog.Logger
}

func (c DialConfig) withDefaults() DialConfig {
	c.URL = cmp.Or(c.URL, nats.DefaultURL)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// checkScheme rejects addresses that cannot be a broker's. Trying again would not help.
func (c DialConfig) checkScheme() error {
	for one := range strings.SplitSeq(c.URL, ",") {
		scheme, _, ok := strings.Cut(strings.TrimSpace(one), "://")
		if ok && !slices.Contains([]string{"nats", "tls", schemeTLSFirst, "ws", "wss"}, scheme) {
			return fmt.Errorf("connect to broker at %s: %q is not a scheme of a NATS server: use nats, tls, tls-first, ws or wss", address.Hide(c.URL), scheme)
		}
		u, err := parseAddress(one)
		// An unescaped character in a password makes parsing fail, or turns the rest of the password into a
		// path.
		if err != nil || u.User == nil && strings.Contains(one, "@") {
			return fmt.Errorf("connect to broker at %s: not a valid URL: write special characters in the user name and password as %%XX", address.Hide(c.URL))
		}
	}
	return nil
}

// parseAddress reads one address as nats.go does.
func parseAddress(one string) (*url.URL, error) {
	if one = strings.TrimSpace(one); !strings.Contains(one, "://") {
		one = "nats://" + one
	}
	return url.Parse(one)
}

// Dial connects to a server. The server may just be starting, so Dial tries until ctx is done, or
// for 5 seconds if ctx has no deadline. It gives up at once if another try cannot help. If the
// credentials file cannot be read, the error is [ErrCredentials]. Wrong credentials are tried
// twice, because a broker whose routes are changing rejects clients that are about to log in.
func Dial(ctx context.Context, cfg DialConfig) (*NATS, error) {
	cfg = cfg.withDefaults()
	if err := cfg.checkScheme(); err != nil {
		return nil, err
	}
	ctx, stop := withDefaultTimeout(ctx, dialTimeout)
	defer stop()
	var pauses dialPauses
	for wasRefused := false; ; {
		// Each attempt gets a new bus, so that no state of a failed connection remains.
		n := &NATS{cfg: cfg, log: cfg.Logger, brokers: newBrokers(cfg.servers()), policy: fitness.PolicyIn(ctx)}
		n.brokers.post = signpost.In(ctx, cfg.URL)
		n.failoverHook, n.redialer = newFailoverHook(natsFailover{n}), newRedialer(cfg, n.brokers)
		conn, err := nats.Connect(n.firstURLs(), n.options(n.redialer)...)
		if err == nil {
			if err = n.start(conn); err == nil {
				return n, nil
			}
			n.closing.Store(true) // Keep NATS.closed from replacing conn.
			conn.Close()
			if latest := n.conn.Load(); latest != nil {
				latest.Close()
			}
		}
		err = fmt.Errorf("connect to broker at %s: %w", address.Hide(cfg.URL), withSettingHint(err))
		isRefused := errors.Is(err, nats.ErrAuthorization)
		// A rejected login ends the attempts only if the previous one was rejected, too.
		if isFinal(err) && (wasRefused || !isRefused) {
			return nil, cfg.explainRefusal(err)
		}
		wasRefused = isRefused
		select {
		case <-time.After(pauses.after(ctx, err)):
		case <-ctx.Done():
			if isRefused {
				return nil, cfg.explainRefusal(err)
			}
			if settingOf(err) == "" { // Otherwise err already has its hint.
				err = fmt.Errorf("%w (%s)", err, connectHint(err))
			}
			return nil, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// dialPauses chooses the pauses between the attempts of one Dial.
type dialPauses struct{ longest time.Duration }

// after returns the pause after an attempt that has failed with err. A server that accepts connections but answers too
// late may be busy with thousands of them, and every attempt adds to that. Its pauses are random and grow, but leave
// time for another attempt.
func (p *dialPauses) after(ctx context.Context, err error) time.Duration {
	op, isNet := errors.AsType[*net.OpError](err)
	isSilent := isNet && op.Op != "dial" && op.Timeout()
	if !isSilent && !errors.Is(err, nats.ErrTimeout) {
		return dialWait
	}
	p.longest = min(2*max(p.longest, 2*loginTimeout), maxDialWait)
	deadline, _ := ctx.Deadline() // Dial has set one.
	return dialWait + rand.N(max(min(p.longest, time.Until(deadline)/2), 1))
}

// connectHint returns advice for the user after all attempts to connect have failed, the last one with err.
func connectHint(err error) string {
	op, isNet := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the server does not begin with TLS: " + schemeTLSFirst + ":// is for servers with handshake_first"
	case isNet && op.Op == "read" && op.Timeout():
		return "something there accepts the connection and says nothing: if it is a NATS server with handshake_first, use " + schemeTLSFirst + "://"
	case isNet && op.Op == "remote error", errors.Is(err, nats.ErrTLS): // crypto/tls gives this Op to a peer's alert.
		return "the server ends the TLS handshake: if it has verify, this process needs a tls.crt for clients, of an authority that the server trusts"
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return "something there ends the connection at once: if it is a NATS server, raise max_connections"
	}
	return "is a NATS server running there?"
}

// start completes the setup of the bus with conn, its first connection.
func (n *NATS) start(conn *nats.Conn) error {
	// The round trip also reveals a server that accepts the login and then ends the connection.
	if err := n.syncServerInfo(conn); err != nil {
		return cmp.Or(conn.LastError(), err) // The server may have said why.
	}
	n.conn.Store(conn)
	if n.cfg.Queue > 0 && n.queue == nil {
		if err := n.startQueue(n.cfg.Queue); err != nil {
			return err
		}
	}
	// If conn was closed before it was stored, the handler ignored that and did not replace it.
	if conn.IsClosed() {
		n.closed(conn)
	}
	if err := n.startMover(); err != nil {
		return err
	}
	n.startPings()
	return nil
}

// isFinal reports whether dialing again would give the same error.
func isFinal(err error) bool {
	for _, final := range []error{
		nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrAccountAuthExpired,
		nats.ErrSecureConnRequired, nats.ErrSecureConnWanted, nats.ErrNoUserCB, nats.ErrNkeysNotSupported,
	} {
		if errors.Is(err, final) {
			return true
		}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return true
	}
	if isSignError(err) || isFileError(err) {
		return true
	}
	_, ok := errors.AsType[*url.Error](err) // An address cannot be parsed.
	return ok
}

// isFileError reports whether err comes from reading the credentials file. It checks the type, because
// network errors can match fs.ErrPermission, too.
func isFileError(err error) bool {
	_, ok := errors.AsType[*fs.PathError](err)
	return ok
}

// options returns the nats.go options for a connection of this bus that dials with d.
func (n *NATS) options(d nats.CustomDialer) []nats.Option {
	options := []nats.Option{
		nats.Name(n.cfg.Name),
		nats.PingInterval(0), // See startPings.
		nats.Timeout(loginTimeout),
		nats.SetCustomDialer(watchingDialer{d, n}),
		nats.FlusherTimeout(writeTimeout),
		nats.SyncQueueLen(surveyAnswers), // Only a survey subscribes synchronously.
		nats.CustomReconnectDelay(n.nextReconnectDelay),
		nats.MaxReconnects(-1),      // Never give up.
		nats.ReconnectBufSize(-1),   // Do not buffer while reconnecting: a port resends lost batches itself.
		nats.IgnoreAuthErrorAbort(), // Keep trying after a rejection, because new keys may be on their way.
		nats.DisconnectErrHandler(n.disconnected),
		nats.ReconnectHandler(n.reconnected),
		nats.ClosedHandler(n.closed),
		nats.ErrorHandler(n.asyncError),
		nats.LameDuckModeHandler(n.lameDuck),
		nats.DiscoveredServersHandler(func(nc *nats.Conn) {
			n.recordBrokers(nc)
			n.log.Debug("broker announced others", slog.Any("urls", nc.DiscoveredServers()))
		}),
	}
	if n.policy.IsPinned {
		options = append(options, nats.IgnoreDiscoveredServers())
	}
	return append(n.cfg.credentials(options...), n.configureTLS)
}

// reconnectDelay returns how long to wait before an attempt to reconnect; the first one is number
// 1. The first attempts come soon, for a connection that was merely reset. Later ones leave the
// server time to start.
func reconnectDelay(attempt int) time.Duration {
	switch attempt {
	case 1:
		return 20 * time.Millisecond
	case 2:
		return 50 * time.Millisecond
	}
	return 250*time.Millisecond + rand.N(reconnectJitter)
}
