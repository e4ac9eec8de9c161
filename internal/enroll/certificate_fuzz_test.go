package enroll

import (
	"crypto/x509"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

func FuzzPEM_yieldsOneCertificateAndAUsableKey(f *testing.F) {
	cert, key, err := issuer.NewAuthority()
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range [][]byte{cert, slices.Concat(key, cert), must(parseCertificate(cert)).Raw} {
		f.Add(seed)
	}
	stranger := must(issuer.ParseKey(must(issuer.NewKey())))
	f.Fuzz(func(t *testing.T, data []byte) {
		first := firstCertificate(data)
		if got, err := parseCertificate(data); err == nil && !got.Equal(first) {
			t.Error("the two readers find different certificates")
		}
		if first != nil && !first.Equal(firstCertificate(slices.Concat(key, issuer.Encode(first.Raw)))) {
			t.Error("the certificate is not found again behind a key")
		}
		if first != nil && isKeyOf(first, stranger) {
			t.Error("the certificate fits another key")
		}
		if got, err := issuer.ParseKey(data); err == nil && !isKeyOf(&x509.Certificate{PublicKey: got.Public()}, got) {
			t.Errorf("a %T fits no certificate", got)
		}
	})
}
