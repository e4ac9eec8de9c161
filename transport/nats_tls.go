package transport

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/nats-io/nats.go"
)

// Certificates may be replaced while a bus lives, so it asks for them at every handshake. The methods
// may be called at the same time.
type Certificates interface {
	// Roots returns the authorities that count, or nil for those of [DialConfig.TLS].
	Roots() *x509.CertPool
	// Certificate returns what to show to a server that asks for a certificate, or nil.
	Certificate() *tls.Certificate
}

// schemeFirst is for servers with handshake_first. They say nothing before the handshake, so a client
// cannot tell them from a slow server.
const schemeFirst = "tls-first"

// servers returns the URL as nats.go knows it.
func (c DialConfig) servers() string { return strings.ReplaceAll(c.URL, schemeFirst+"://", "tls://") }

// encrypt is an option that completes the settings for TLS. It must be the last one.
func (n *NATS) encrypt(o *nats.Options) error {
	o.TLSHandshakeFirst = n.cfg.servers() != n.cfg.URL
	current := n.cfg.Certificates
	o.TLSConfig = n.brokers.trust(o.TLSConfig, current).Clone()
	if c := o.TLSConfig; c != nil && current != nil && c.Certificates == nil && c.GetClientCertificate == nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return cmp.Or(current.Certificate(), new(tls.Certificate)), nil
		}
	}
	return nil
}
