package transport

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/link/signpost"
)

const (
	// maxLearned is how many addresses of brokers a bus keeps beside those that it was given.
	maxLearned = 8

	// learnedTTL is how long a bus keeps an address that the brokers no longer advertise.
	learnedTTL = time.Hour

	// probeTimeoutStep is how long a learned address has to accept a connection in the first attempt to
	// reconnect. Each further attempt adds the same time, up to connectTimeout.
	probeTimeoutStep = 100 * time.Millisecond
)

// brokers holds the addresses of all brokers that a bus knows.
//
// nats.go forgets a broker that is down, because the others stop advertising it. If the brokers restart one
// after the other, a client that was given one address could end up knowing only a broker that never returns.
// So whenever nats.go can reach no broker in its list, the bus adds the forgotten ones that accept
// connections.
type brokers struct {
	given []*url.URL     // from DialConfig.URL
	post  *signpost.Post // if not nil, its advice replaces given

	mu      sync.Mutex    // guards learned
	learned []learnedAddr // the most recently advertised first
}

// A learnedAddr is the address of a broker that another broker has advertised.
type learnedAddr struct {
	url     string    // scheme://host:port
	namedAt time.Time // when it was last advertised
}

// newBrokers returns a list that starts with the brokers in urls, which are separated by commas.
func newBrokers(urls string) *brokers {
	b := new(brokers)
	for one := range strings.SplitSeq(urls, ",") {
		u, err := parseAddress(one)
		if err != nil {
			continue // Dial has checked them.
		}
		if u.Port() == "" { // Add the default port, as nats.go does, so that addresses compare equal.
			port := map[string]int{"ws": 80, "wss": 443}[u.Scheme]
			u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(cmp.Or(port, nats.DefaultPort)))
		}
		b.given = append(b.given, u)
	}
	return b
}

// learn records the addresses that brokers advertise now. It keeps earlier ones for learnedTTL, as far as maxLearned
// allows. named holds their URLs. Those that were given to the bus are left out, because it keeps them anyway,
// unless it has a post.
func (b *brokers) learn(now time.Time, named []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []learnedAddr
	for _, one := range named {
		u, err := url.Parse(one)
		if err == nil && (b.post != nil || !slices.ContainsFunc(b.given, func(given *url.URL) bool { return given.Host == u.Host })) {
			all = append(all, learnedAddr{one, now})
		}
	}
	for _, old := range b.learned {
		if len(all) < maxLearned && now.Sub(old.namedAt) < learnedTTL && !slices.Contains(named, old.url) {
			all = append(all, old)
		}
	}
	b.learned = all
}

// all returns the URLs to try: first the given ones, then the learned ones with the credentials of the first
// given URL.
func (b *brokers) all() []string {
	urls, _ := b.list()
	return urls
}

// list returns the result of all, and how many of them are given or advised.
func (b *brokers) list() (urls []string, given int) {
	advice := b.post.Advice()
	urls = slices.Clone(advice.Use)
	if b.post == nil {
		for _, u := range b.given {
			urls = append(urls, u.String())
		}
	}
	given = len(urls)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, one := range b.learned {
		if u, err := url.Parse(one.url); err == nil && !slices.Contains(advice.Use, one.url) && !slices.Contains(advice.Shun, one.url) {
			u.User = b.given[0].User
			urls = append(urls, u.String())
		}
	}
	return urls, given
}

// reachable returns the URLs to try, without the learned addresses for which probe fails. It probes them concurrently.
// The given addresses always stay, so the result is never empty.
func (b *brokers) reachable(probe func(addr string) error) []string {
	urls, given := b.list()
	var wg sync.WaitGroup
	for i := given; i < len(urls); i++ {
		wg.Go(func() {
			if u, err := url.Parse(urls[i]); err != nil || probe(u.Host) != nil {
				urls[i] = ""
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(urls, func(one string) bool { return one == "" })
}

// hasScheme reports whether one of the given addresses has that scheme.
func (b *brokers) hasScheme(scheme string) bool {
	return slices.ContainsFunc(b.given, func(u *url.URL) bool { return u.Scheme == scheme })
}

// hostName returns the first given host that is not an IP address, or "".
func (b *brokers) hostName() string {
	for _, u := range b.given {
		if net.ParseIP(u.Hostname()) == nil {
			return u.Hostname()
		}
	}
	return ""
}

// tlsConfig returns a configuration for connecting to these brokers, based on c, which may be nil. A broker that is
// advertised by IP address rarely has a certificate for that address. So the configuration accepts a certificate for
// the host of any known broker. If current is not nil, each handshake trusts the authorities that it has at that
// moment.
func (b *brokers) tlsConfig(c *tls.Config, current Certificates) *tls.Config {
	if c == nil {
		c = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	hasVerifier := c.VerifyConnection != nil || c.VerifyPeerCertificate != nil
	if c.InsecureSkipVerify || c.ServerName != "" || hasVerifier {
		return c // The caller verifies servers in its own way.
	}
	c = c.Clone()
	c.InsecureSkipVerify = true // VerifyConnection checks the chain and the host name instead.
	c.VerifyConnection = func(s tls.ConnectionState) error {
		intermediates := x509.NewCertPool()
		for _, cert := range s.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		cert, roots := s.PeerCertificates[0], c.RootCAs
		if current != nil {
			roots = cmp.Or(current.Roots(), roots)
		}
		_, err := cert.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
		if err == nil {
			err = b.verifyHostname(cert, s.ServerName)
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
	return c
}

// verifyHostname returns nil if cert is valid for name or for the host of any known broker. Otherwise it
// returns the first mismatch.
func (b *brokers) verifyHostname(cert *x509.Certificate, name string) (err error) {
	hosts := []string{name}
	for _, one := range b.all() {
		if u, err := url.Parse(one); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}
	for _, host := range hosts {
		if host == "" { // name is empty if the client has dialed an IP address.
			continue
		}
		mismatch := cert.VerifyHostname(host)
		if mismatch == nil {
			return nil
		}
		err = cmp.Or(err, mismatch)
	}
	return err
}

// recordBrokers remembers the brokers in the server pool of conn: those that the current broker has
// advertised, and those that the last refreshServerPool found reachable.
func (n *NATS) recordBrokers(conn *nats.Conn) {
	if !n.isBackup { // The pool of a backup connection has only the one address that it dialed.
		n.brokers.learn(time.Now(), conn.Servers())
	}
}

// firstURLs returns the addresses with which a new connection begins.
func (n *NATS) firstURLs() string {
	return cmp.Or(strings.Join(n.brokers.post.Advice().Use, ","), n.cfg.servers())
}

// dropShunned takes the addresses that the cluster has given up out of the pool of conn, which is connected. nats.go
// would try them first after a loss.
func (n *NATS) dropShunned(conn *nats.Conn) {
	shunned := n.brokers.post.Advice().Shun
	if len(shunned) == 0 || n.isBackup {
		return
	}
	all, current := conn.Servers(), conn.ConnectedUrl()
	pool := slices.DeleteFunc(slices.Clone(all), func(one string) bool { return one != current && slices.Contains(shunned, one) })
	if len(pool) > 0 && len(pool) < len(all) {
		_ = conn.SetServerPool(pool) // It fails only if conn is closed.
	}
}

// refreshServerPool is called when no broker in the pool of conn can be reached. It sets the pool to the given
// addresses and the learned ones that accept connections. It probes them first because nats.go would wait for each
// silent address in turn, and the addresses of former pods are silent. attempt counts from 1, and gives later probes
// more time, for brokers that are far away.
func (n *NATS) refreshServerPool(conn *nats.Conn, attempt int) {
	if attempt == 1 { // The pool is still as it was when the connection was lost.
		n.recordBrokers(conn)
	}
	d := net.Dialer{Timeout: min(time.Duration(attempt)*probeTimeoutStep, connectTimeout)}
	pool := n.brokers.reachable(func(addr string) error {
		tcp, err := d.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return tcp.Close()
	})
	if n.brokers.post == nil && len(pool) == len(n.brokers.given) && len(pool) == len(conn.Servers()) {
		return // The pool already holds exactly the given addresses.
	}
	if err := conn.SetServerPool(pool); err != nil && !n.closing.Load() {
		// Log: Give the process the addresses of all NATS servers.
		n.log.Warn("forgotten brokers are not tried", slog.String("error", address.Hide(err.Error())))
	}
}
