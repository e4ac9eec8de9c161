package enroll

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const (
	day         = 24 * time.Hour
	renewBefore = 30 * day // More than the two weeks at which a registrar begins to warn.
)

// parseCertificate returns the first certificate in text.
func parseCertificate(text []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(usertext.Decode(text)))
	if block == nil {
		return nil, errors.New("it holds no certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

// firstCertificate returns the first certificate in a third party's file, which may begin with a key, or be in DER. It
// returns nil if there is none.
func firstCertificate(data []byte) *x509.Certificate {
	for block, rest := pem.Decode([]byte(usertext.Decode(data))); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert
		}
	}
	cert, _ := x509.ParseCertificate(data) // It is nil after an error.
	return cert
}

// isKeyOf reports whether cert is for key.
func isKeyOf(cert *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(cert.PublicKey)
}

// isCurrent reports whether cert, which may be nil, can stay in use (E6).
func isCurrent(cert *x509.Certificate, hosts []string, now time.Time) bool {
	if cert == nil || now.Before(cert.NotBefore) || cert.NotAfter.Sub(now) < renewBefore {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return cert.VerifyHostname(host) != nil })
}
