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

	"github.com/tandem-actors/tandem/internal/address"
)

const (
	// maxLearned is how many addresses of brokers a bus keeps beside those that it was given.
	maxLearned = 8
	// learnedFor is how long it keeps an address that the brokers do not name any more.
	learnedTTL = time.Hour
	// knockStep is how long a learned address has to accept a connection at the first attempt to reconnect.
	// Each further attempt adds as much, up to connectTimeout.
	probeTimeoutStep = 100 * time.Millisecond
)

// brokers are the addresses of all brokers that a bus has heard of. nats.go forgets a broker that
// another one does not name any more, because it is down. A client that was given one address, and
// meets the brokers as they restart one after the other, would in the end know only one that stays
// away. So whenever nobody in the list of nats.go can be reached, the forgotten ones that accept
// connections are added.
type brokers struct {
	given []*url.URL

	mu      sync.Mutex    // guards learned
	learned []learnedAddr // the last heard of first
}

// A learned is the address of a broker that another one has named.
type learnedAddr struct {
	url     string // scheme://host:port
	namedAt time.Time
}

func newBrokers(urls string) *brokers {
	b := new(brokers)
	for one := range strings.SplitSeq(urls, ",") {
		u, err := parseAddress(one)
		if err != nil {
			continue // Dial has checked them.
		}
		if u.Port() == "" { // As in the list of nats.go.
			port := map[string]int{"ws": 80, "wss": 443}[u.Scheme]
			u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(cmp.Or(port, nats.DefaultPort)))
		}
		b.given = append(b.given, u)
	}
	return b
}

// learn adds the brokers that others name now, and forgets those that nobody has named for long.
func (b *brokers) learn(now time.Time, named []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []learnedAddr
	for _, one := range named {
		if u, err := url.Parse(one); err == nil && !slices.ContainsFunc(b.given, func(given *url.URL) bool { return given.Host == u.Host }) {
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

// all returns the brokers to try: first those that were given, then those that others have named.
func (b *brokers) all() (urls []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, u := range b.given {
		urls = append(urls, u.String())
	}
	for _, one := range b.learned {
		if u, err := url.Parse(one.url); err == nil {
			u.User = b.given[0].User
			urls = append(urls, u.String())
		}
	}
	return urls
}

// reachable is all without the learned addresses at which knock fails. It knocks at all of them at once.
func (b *brokers) reachable(probe func(addr string) error) []string {
	urls := b.all()
	var wg sync.WaitGroup
	for i := len(b.given); i < len(urls); i++ {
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

// trust returns c, which may be nil, for connections to these brokers. A broker that another one named by
// its IP address rarely has a certificate for that. So each may prove any host that this process knows
// as a broker's.
func (b *brokers) tlsConfig(c *tls.Config, current Certificates) *tls.Config {
	if c == nil {
		c = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if c.InsecureSkipVerify || c.ServerName != "" || c.VerifyConnection != nil || c.VerifyPeerCertificate != nil {
		return c // The caller has rules of its own.
	}
	c = c.Clone()
	c.InsecureSkipVerify = true // VerifyConnection does all that this leaves out.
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

// isNamed returns nil if the certificate is for that name or for any of the brokers. Otherwise it returns
// why not.
func (b *brokers) verifyHostname(cert *x509.Certificate, name string) (err error) {
	hosts := []string{name}
	for _, one := range b.all() {
		if u, err := url.Parse(one); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}
	for _, host := range hosts {
		if host == "" {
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

// meet learns the brokers in the list of conn: those that the current one has named, and those that
// accepted connections at the last recall.
func (n *NATS) recordBrokers(conn *nats.Conn) {
	if !n.isBackup { // Its list has only the address that it was given.
		n.brokers.learn(time.Now(), conn.Servers())
	}
}

// recall is called when nobody in the list of conn can be reached. It has conn try the given addresses,
// and all learned ones that accept connections. nats.go would wait for each silent address in turn, and
// the addresses of former pods are silent.
func (n *NATS) refreshServerPool(conn *nats.Conn, attempt int) {
	if attempt == 1 { // The list is still as it was at the loss.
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
	if len(pool) == len(n.brokers.given) && len(pool) == len(conn.Servers()) {
		return // It has the given ones, and no others.
	}
	if err := conn.SetServerPool(pool); err != nil && !n.closing.Load() {
		n.log.Warn("forgotten brokers are not tried", slog.String("error", address.Hide(err.Error())))
	}
}
