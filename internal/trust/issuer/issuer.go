// Package issuer makes the certificate authority of a cluster, and the certificates of its servers.
package issuer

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
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const (
	// Life is how long the certificate of a server is valid.
	Life       = 90 * 24 * time.Hour
	backdate   = 24 * time.Hour // So that a machine whose clock is behind accepts a new certificate.
	namePrefix = "Tandem cluster "
)

// The authority is valid at any time that a clock may show, because every token and every machine depends on it.
var (
	authorityBegin = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
	authorityEnd   = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // RFC 5280 has this for "no end".
)

// NewKey returns a private key in PEM.
func NewKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// ParseKey is the reverse of [NewKey].
func ParseKey(text []byte) (crypto.Signer, error) {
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

// Encode returns a certificate in PEM.
func Encode(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// NewAuthority returns the certificate and the key of a new authority, in PEM.
func NewAuthority() (cert, key []byte, err error) {
	if key, err = NewKey(); err != nil {
		return nil, nil, err
	}
	signer, err := ParseKey(key)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: namePrefix + rand.Text()[:8]}, // A browser may trust several.
		NotBefore: authorityBegin, NotAfter: authorityEnd,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	return Encode(der), key, err
}

// An Authority issues the certificates of servers.
type Authority struct {
	Cert *x509.Certificate
	Key  crypto.Signer
}

// Issue returns a certificate for hosts in PEM. That of the authority follows it, for clients that know only the pin.
func (a Authority) Issue(key crypto.PublicKey, hosts []string, now time.Time) ([]byte, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Tandem server"},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(Life),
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
	der, err := x509.CreateCertificate(rand.Reader, template, a.Cert, key, a.Key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate: %w", err)
	}
	return append(Encode(der), Encode(a.Cert.Raw)...), nil
}

// IsOwn reports whether cert is from [NewAuthority].
func IsOwn(cert *x509.Certificate) bool {
	return cert.IsCA && strings.HasPrefix(cert.Subject.CommonName, namePrefix)
}
