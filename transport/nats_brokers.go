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

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/address"
)

// maxLearned is how many addresses of brokers a bus keeps beside those that it was given.
const maxLearned = 8

// brokers are the addresses of all brokers that a bus has heard of. nats.go forgets a broker that
// another one does not name any more, because it is down. A client that was given one address, and
// meets the brokers as they restart one after the other, would in the end know only one that stays
// away. So whenever nobody in the list of nats.go can be reached, the forgotten ones are added.
type brokers struct {
	given []*url.URL

	mu      sync.Mutex // guards learned
	learned []string   // scheme://host:port, the last heard of first
}

func newBrokers(urls string) *brokers {
	b := new(brokers)
	for one := range strings.SplitSeq(urls, ",") {
		u, err := parseAddress(one)
		if err != nil {
			continue // Dial has checked them.
		}
		if u.Port() == "" && !strings.HasPrefix(u.Scheme, "ws") {
			u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(nats.DefaultPort))
		}
		b.given = append(b.given, u)
	}
	return b
}

// learn adds the brokers that others have named.
func (b *brokers) learn(named []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.learned = slices.DeleteFunc(b.learned, func(known string) bool { return slices.Contains(named, known) })
	b.learned = slices.Concat(named, b.learned)
	b.learned = b.learned[:min(len(b.learned), max(len(named), maxLearned))]
}

// all returns the brokers to try: those that were given, and those that others have named.
func (b *brokers) all() (urls []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	has := make(map[string]bool)
	for _, u := range b.given {
		urls = append(urls, u.String())
		has[u.Host] = true
	}
	for _, one := range b.learned {
		u, err := url.Parse(one)
		if err != nil || has[u.Host] {
			continue
		}
		u.User = b.given[0].User
		urls = append(urls, u.String())
	}
	return urls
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
func (b *brokers) trust(c *tls.Config, current Certificates) *tls.Config {
	if c == nil {
		c = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if c.InsecureSkipVerify || c.ServerName != "" || c.VerifyConnection != nil || c.VerifyPeerCertificate != nil {
		return c // The caller has rules of its own.
	}
	c = c.Clone()
	c.InsecureSkipVerify = true // VerifyConnection does all that this leaves out.
	c.VerifyConnection = func(s tls.ConnectionState) error {
		between := x509.NewCertPool()
		for _, cert := range s.PeerCertificates[1:] {
			between.AddCert(cert)
		}
		cert, roots := s.PeerCertificates[0], c.RootCAs
		if current != nil {
			roots = cmp.Or(current.Roots(), roots)
		}
		_, err := cert.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
		if err == nil {
			err = b.isNamed(cert, s.ServerName)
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
func (b *brokers) isNamed(cert *x509.Certificate, name string) (err error) {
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
		no := cert.VerifyHostname(host)
		if no == nil {
			return nil
		}
		err = cmp.Or(err, no)
	}
	return err
}

// meet learns the brokers that the current one has named.
func (n *NATS) meet(conn *nats.Conn) { n.brokers.learn(conn.DiscoveredServers()) }

// recall has conn try all brokers that this bus has ever heard of. It is called when nobody in the
// list of conn can be reached.
func (n *NATS) recall(conn *nats.Conn) {
	all, tried := n.brokers.all(), conn.Servers()
	if !slices.ContainsFunc(all, func(one string) bool {
		u, err := url.Parse(one)
		return err == nil && !slices.Contains(tried, u.Scheme+"://"+u.Host)
	}) {
		return
	}
	if err := conn.SetServerPool(all); err != nil {
		n.log.Warn("forgotten brokers are not tried", slog.String("error", address.Hide(err.Error())))
	}
}
