package keys

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"testing"
)

func FuzzAuthorities_agreeWithPackageX509(f *testing.F) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		f.Fatal(err)
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	other := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
	f.Add(other)
	f.Add(slices.Concat(other, []byte("# A comment.\n"), cert))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, want := x509.NewCertPool(), x509.NewCertPool()
		for _, a := range parseAuthorities(data) {
			got.AddCert(a.Certificate)
		}
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			block.Headers = nil // Only package x509 skips a block that has some.
			want.AppendCertsFromPEM(pem.EncodeToMemory(block))
		}
		if !got.Equal(want) {
			t.Error("package x509 trusts other authorities")
		}
	})
}
