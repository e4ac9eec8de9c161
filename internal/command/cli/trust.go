package cli

import (
	"crypto/tls"
	"crypto/x509"
)

// trustOnly returns the configuration of a client that trusts only one authority, which is in PEM. With anyName, a
// server's certificate need not have the name by which the client has reached it.
func trustOnly(authority string, anyName bool) (*tls.Config, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(authority)) {
		return nil, Errorf(Permission, "log in with the PEM text of its certificate", "the authority of the cluster has no certificate")
	}
	trust := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	if anyName {
		trust.InsecureSkipVerify = true // VerifyConnection checks the server.
		trust.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, roots) }
	}
	return trust, nil
}

// verifyChain returns an error unless one of roots has issued chain to a server. TLS allows a server no empty chain.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
