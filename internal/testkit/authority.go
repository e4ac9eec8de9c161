package testkit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Year is 365 days. Test certificates become valid a year before they are created.
const Year = 365 * 24 * time.Hour

// An Authority is a certificate authority for tests.
type Authority struct {
	t             *testing.T
	cert          *x509.Certificate
	key           *ecdsa.PrivateKey
	root          []byte // PEM
	intermediates []byte // PEM of the intermediate authorities, this one first
}

// NewAuthority returns a root authority that is valid for two more years.
func NewAuthority(t *testing.T) *Authority {
	t.Helper()
	a := (&Authority{t: t}).Intermediate(2 * Year)
	a.root, a.intermediates = a.intermediates, nil
	return a
}

// Intermediate returns an authority signed by a, which expires after left.
func (a *Authority) Intermediate(left time.Duration) *Authority {
	a.t.Helper()
	cert, key := a.sign(&x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, left)
	return &Authority{a.t, cert, key, a.root, a.chain(cert)}
}

// Equip writes tls.crt, tls.key and ca.crt to dir. The certificate is valid for localhost and hosts, and expires
// after left.
func (a *Authority) Equip(dir string, left time.Duration, hosts ...string) {
	a.t.Helper()
	c := &x509.Certificate{DNSNames: []string{"localhost"}}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	cert, key := a.sign(c, left)
	der, err := x509.MarshalECPrivateKey(key)
	a.must(err)
	a.must(os.WriteFile(filepath.Join(dir, "ca.crt"), a.root, 0o600))
	a.must(os.WriteFile(filepath.Join(dir, "tls.key"), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600))
	a.must(os.WriteFile(filepath.Join(dir, "tls.crt"), a.chain(cert), 0o600))
}

// chain returns cert and the intermediate certificates in PEM form.
func (a *Authority) chain(cert *x509.Certificate) []byte {
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), a.intermediates...)
}

// sign completes the template c and signs it for a new key. If a has no certificate yet, the result is self-signed.
func (a *Authority) sign(c *x509.Certificate, left time.Duration) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.must(err)
	c.Subject = pkix.Name{CommonName: "test " + rand.Text()[:6]}
	c.NotBefore, c.NotAfter = time.Now().Add(-Year), time.Now().Add(left)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	a.must(err)
	cert, err := x509.ParseCertificate(der)
	a.must(err)
	return cert, key
}

func (a *Authority) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}
