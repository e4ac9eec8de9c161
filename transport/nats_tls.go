package transport

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/nats-io/nats.go"
)

// Certificates supplies TLS certificates that may change while a bus lives. The bus asks for them at every
// handshake. The methods may be called at the same time.
type Certificates interface {
	// Roots returns the trusted authorities, or nil for those of [DialConfig.TLS].
	Roots() *x509.CertPool
	// Certificate returns what to show to a server that asks for a certificate, or nil.
	Certificate() *tls.Certificate
}

// schemeTLSFirst is the URL scheme for servers with handshake_first. They send nothing before the TLS
// handshake, so a client cannot tell them from a slow server.
const schemeTLSFirst = "tls-first"

// servers returns the URL for nats.go, which does not know schemeTLSFirst.
func (c DialConfig) servers() string {
	return strings.ReplaceAll(c.URL, schemeTLSFirst+"://", "tls://")
}

// configureTLS is a nats.Option that completes the settings for TLS. It must be the last option, because it
// builds on the others.
func (n *NATS) configureTLS(o *nats.Options) error {
	o.TLSHandshakeFirst = n.cfg.servers() != n.cfg.URL // The two differ if an address has schemeTLSFirst.
	current := n.cfg.Certificates
	c := n.brokers.tlsConfig(o.TLSConfig, current).Clone()
	if current != nil && c.Certificates == nil && c.GetClientCertificate == nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			// An empty certificate means none; nil would panic.
			return cmp.Or(current.Certificate(), new(tls.Certificate)), nil
		}
	}
	if o.TLSConfig == nil && n.brokers.hasScheme("ws") { // Any configuration would make nats.go use TLS.
		return nil
	}
	if o.Secure || n.brokers.hasScheme("tls") || n.brokers.hasScheme("wss") {
		o.Secure, o.TLSConfig = true, c // Also for a backup connection, which gets only one of the addresses.
		return nil
	}
	// The addresses do not ask for TLS, but a server may still require it.
	// nats.go resolves host names itself, so the dialer may see only an IP address.
	c.ServerName = n.brokers.hostName()
	o.CustomDialer = optionalTLSDialer{o.CustomDialer, c}
	return nil
}

// An optionalTLSDialer makes connections that use TLS if their server requires it. nats.go can do that
// only with its default configuration: from v1.56 on, any other one makes it reject servers without TLS.
type optionalTLSDialer struct {
	next   nats.CustomDialer
	config *tls.Config
}

// SkipTLSHandshake tells nats.go to leave the handshake to the connection.
func (optionalTLSDialer) SkipTLSHandshake() bool { return true }

// Dial implements [nats.CustomDialer].
func (d optionalTLSDialer) Dial(network, addr string) (net.Conn, error) {
	conn, err := d.next.Dial(network, addr)
	if err != nil {
		return nil, err
	}
	config := d.config.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(addr) // It has just been dialed, so it is valid.
	}
	return &optionalTLSConn{Conn: conn, config: config}, nil
}

// maxInfoLine is the size in bytes of the longest INFO line that a server may begin with.
const maxInfoLine = 1 << 20

// An optionalTLSConn reads the server's greeting in its first Read, and starts TLS if the greeting requires
// it. nats.go does not use a connection concurrently before it has read the answer to its login.
type optionalTLSConn struct {
	net.Conn
	config     *tls.Config // nil once the greeting has been read
	greeting   []byte      // the part that Read has not returned yet
	isUnproven bool        // the handshake is done, but the server may still reject the client's certificate
}

// Read implements [net.Conn].
func (c *optionalTLSConn) Read(b []byte) (int, error) {
	if c.config != nil {
		if err := c.negotiate(); err != nil {
			return 0, err
		}
	}
	if len(c.greeting) > 0 {
		n := copy(b, c.greeting)
		c.greeting = c.greeting[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	if c.isUnproven && n > 0 { // The server has answered, so it has accepted the certificate.
		c.isUnproven = false
	}
	return n, c.explain(err)
}

// Write implements [net.Conn].
func (c *optionalTLSConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.explain(err)
}

// negotiate reads the greeting and does the handshake. A greeting that it cannot parse is left to nats.go,
// which rejects it.
func (c *optionalTLSConn) negotiate() error {
	r := bufio.NewReader(io.LimitReader(c.Conn, maxInfoLine))
	line, err := r.ReadBytes('\n')
	if err != nil {
		return err
	}
	config := c.config
	c.config, c.greeting = nil, line
	if !requiresTLS(line) {
		// r may have read beyond the line, and Read must return those bytes, too.
		rest, _ := r.Peek(r.Buffered()) // It cannot fail.
		c.greeting = append(c.greeting, rest...)
		return nil
	}
	conn := tls.Client(c.Conn, config)
	c.Conn = conn
	if err := conn.Handshake(); err != nil { // nats.go has set a deadline.
		c.greeting = nil
		return fmt.Errorf("%w: %w", nats.ErrTLS, err)
	}
	c.isUnproven = true
	return nil
}

// explain marks the end of a connection directly after the handshake as a TLS error, as nats.go does. In TLS 1.3, the
// client completes its handshake before the server checks its certificate, so a rejection may look like a hangup.
func (c *optionalTLSConn) explain(err error) error {
	if err == nil || !c.isUnproven {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("%w: connection closed by remote after TLS handshake: %w", nats.ErrTLS, err)
	}
	return err
}

// requiresTLS reports whether a server that greets with this line requires TLS.
func requiresTLS(greeting []byte) bool {
	_, body, _ := bytes.Cut(greeting, []byte(" ")) // The line is INFO, a space, and JSON.
	var info struct {
		TLSRequired bool `json:"tls_required"`
	}
	return json.Unmarshal(body, &info) == nil && info.TLSRequired
}
