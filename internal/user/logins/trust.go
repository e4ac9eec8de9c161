package logins

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// TrustOnly returns the configuration of a client that trusts only one authority, which is in PEM. With anyName, a
// server's certificate need not have the name by which the client has reached it.
func TrustOnly(authority string, anyName bool) (*tls.Config, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(authority)) {
		return nil, usererr.Errorf(usererr.Permission, "log in with the PEM text of its certificate", "the authority of the cluster has no certificate")
	}
	trust := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, NextProtos: keys.ProtocolsFor(authority)}
	if anyName {
		trust.InsecureSkipVerify = true // VerifyConnection checks the server.
		trust.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, roots, "") }
	}
	return trust, nil
}

// TrustPinned returns the TLS configuration for a client of hosts. It trusts the cluster's authority, whose fingerprint
// is pin, under any host name. It trusts the authorities in system, as for a proxy, only with the right name. Outside of
// tests, system is nil, which means those of this machine.
func TrustPinned(pin keys.Pin, hosts []string, system *x509.CertPool) *tls.Config {
	verify := func(s tls.ConnectionState) error {
		if pin.IssuerOf(s.PeerCertificates) != nil {
			return nil
		}
		why := usererr.ErrNotPinned
		for _, host := range dialed(s.ServerName, hosts) {
			err := verifyChain(s.PeerCertificates, system, host)
			if err == nil {
				return nil
			}
			why = fmt.Errorf("%w: %w", usererr.ErrNotPinned, errors.Unwrap(err))
		}
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: why}
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: pin.Protocols(),
		InsecureSkipVerify: true, // VerifyConnection checks the server.
		VerifyConnection:   verify,
	}
}

// dialed returns the hosts to which a connection with that server name may lead. One to an IP address has no name.
func dialed(name string, hosts []string) (all []string) {
	if name != "" {
		return []string{name}
	}
	for _, host := range hosts {
		if net.ParseIP(host) != nil {
			all = append(all, host)
		}
	}
	return all
}

// verifyChain returns an error unless one of roots has issued chain to a server, and for host unless that is empty. TLS
// allows a server no empty chain.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, host string) error {
	options := x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
