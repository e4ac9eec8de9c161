package enroll

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const (
	day          = 24 * time.Hour
	certLife     = 90 * day
	renewBefore  = 30 * day // More than the two weeks at which a registrar begins to warn.
	backdate     = day      // So that a machine whose clock is behind accepts a new certificate.
	maxHostBytes = 253
)

// The authority is valid at any time that a clock may show, because every token and every machine depends on it.
var (
	authorityBegin = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
	authorityEnd   = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // RFC 5280 has this for "no end".
)

// newKey returns a private key in PEM.
func newKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func parseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode([]byte(usertext.Decode(text)))
	if block == nil {
		return nil, errors.New("it holds no key")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, errors.Join(errors.New("it holds no key that can sign"), err)
	}
	return signer, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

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

// newAuthority returns the certificate and the key of a new authority, in PEM.
func newAuthority() (cert, key []byte, err error) {
	if key, err = newKey(); err != nil {
		return nil, nil, err
	}
	signer, err := parseKey(key)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Tandem cluster " + rand.Text()[:8]}, // A browser may trust several.
		NotBefore: authorityBegin, NotAfter: authorityEnd,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	return encodeCertificate(der), key, err
}

// An authority issues the certificates of servers.
type authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// issue returns a certificate for hosts in PEM. That of the authority follows it, for clients that know only the pin.
func (a authority) issue(key crypto.PublicKey, hosts []string, now time.Time) ([]byte, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Tandem server"},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(certLife),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip, err := netip.ParseAddr(host); err == nil {
			template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate: %w", err)
	}
	return append(encodeCertificate(der), encodeCertificate(a.cert.Raw)...), nil
}

// isCurrent reports whether cert, which may be nil, can stay in use (E6).
func isCurrent(cert *x509.Certificate, hosts []string, now time.Time) bool {
	if cert == nil || now.Before(cert.NotBefore) || cert.NotAfter.Sub(now) < renewBefore {
		return false
	}
	return !slices.ContainsFunc(hosts, func(host string) bool { return cert.VerifyHostname(host) != nil })
}

var hostName = lazy.Regexp(`^[A-Za-z0-9_][\w-]*(\.[A-Za-z0-9_][\w-]*)*$`)

// IsHost reports whether a certificate can be for host: an IP address, or a name without wildcards.
func IsHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Zone() == "" && !ip.IsUnspecified()
	}
	return len(host) <= maxHostBytes && hostName().MatchString(host)
}
