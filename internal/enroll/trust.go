package enroll

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// This file decides whether a client may talk to a server (E1).

// protocolUnverified is the protocol (ALPN) by which a client says that it accepts any certificate.
const protocolUnverified = "tandem-any"

// isPublic reports whether the system's authorities vouch that chain is that of the host of c.
func (c Client) isPublic(chain []*x509.Certificate) bool {
	host, _ := SplitAddress(c.Addr)
	options := x509.VerifyOptions{DNSName: host, Roots: c.roots, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(options)
	return err == nil
}

// tlsConfig returns the configuration for connections to the server of c.
func (c Client) tlsConfig() *tls.Config {
	if c.isUnverified { // A proof of the secret takes the place of the certificate.
		return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, NextProtos: []string{"http/1.1", protocolUnverified}}
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12, // Our servers choose 1.3, but not every proxy has it.
		InsecureSkipVerify: true,             // VerifyConnection checks the server.
		NextProtos:         c.Pin.Protocols(),
		VerifyConnection: func(s tls.ConnectionState) error {
			if c.Pin.IssuerOf(s.PeerCertificates) != nil || c.MayBeFronted && c.isPublic(s.PeerCertificates) {
				return nil
			}
			return ErrFalseServer
		},
	}
}

// authorityOf returns the certificate of the cluster's authority in PEM. It takes that from the connection, or else from
// what a server behind a proxy has said.
func (c Client) authorityOf(chain []*x509.Certificate, info *Info) (authority string, isFronted bool, err error) {
	if cert := c.Pin.IssuerOf(chain); cert != nil {
		return string(issuer.Encode(cert.Raw)), false, nil
	}
	cert, err := parseCertificate([]byte(info.Authority))
	if err != nil || pinOf(cert) != c.Pin {
		return "", true, ErrFalseServer
	}
	return string(issuer.Encode(cert.Raw)), true, nil
}
