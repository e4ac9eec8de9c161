package keys

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// issue returns a certificate for a name, which signer signs; it signs itself if that
// is nil.
func issue(t *testing.T, name string, signer *tls.Certificate) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	parent, by := c, key
	if signer == nil {
		c.IsCA = true
		c.BasicConstraintsValid = true
		c.KeyUsage = x509.KeyUsageCertSign
	} else {
		parent, by = signer.Leaf, signer.PrivateKey.(*ecdsa.PrivateKey)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, by)
	if err == nil {
		c, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: c}
}

func save(t *testing.T, path, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// public is the authority that the system trusts. A process reads that once, so repeated runs share it.
var public tls.Certificate

// A registrar says to others what links are made with. If no authority is theirs alone,
// it does not say that to everybody who has a certificate of some authority.
func TestTLS_peersOfAPublicAuthorityShareAName(t *testing.T) {
	dir := t.TempDir()
	if public.Leaf == nil {
		public = issue(t, "authority", nil)
	}
	system := filepath.Join(dir, "system")
	save(t, system, "CERTIFICATE", public.Certificate[0])
	t.Setenv("SSL_CERT_FILE", system) // It is read once, and by no other test here.
	own := issue(t, "registrar.example", &public)
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	save(t, filepath.Join(dir, certFile), "CERTIFICATE", own.Certificate[0])
	save(t, filepath.Join(dir, keyFile), "PRIVATE KEY", key)
	check := func(name string) error {
		set, err := OpenTLS(dir)
		if err != nil {
			t.Fatal(err)
		}
		return set.Peer().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{issue(t, name, &public).Leaf}})
	}
	if err := check("registrar.example"); err != nil {
		t.Errorf("another registrar: %v", err)
	}
	if check("elsewhere.example") == nil {
		t.Error("a stranger with a certificate is taken for a registrar")
	}
	save(t, filepath.Join(dir, caFile), "CERTIFICATE", public.Certificate[0])
	if err := check("elsewhere.example"); err != nil {
		t.Errorf("where the authority is named, all of its certificates count: %v", err)
	}
}
