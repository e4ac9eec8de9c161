package enroll

import (
	"crypto/x509"
	"slices"
	"testing"
)

func FuzzPEM_yieldsOneCertificateAndAUsableKey(f *testing.F) {
	cert, key, err := newAuthority()
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range [][]byte{cert, slices.Concat(key, cert), must(parseCertificate(cert)).Raw} {
		f.Add(seed)
	}
	stranger := must(parseKey(must(newKey())))
	f.Fuzz(func(t *testing.T, data []byte) {
		first := firstCertificate(data)
		if got, err := parseCertificate(data); err == nil && !got.Equal(first) {
			t.Error("the two readers find different certificates")
		}
		if first != nil && !first.Equal(firstCertificate(slices.Concat(key, encodeCertificate(first.Raw)))) {
			t.Error("the certificate is not found again behind a key")
		}
		if first != nil && isKeyOf(first, stranger) {
			t.Error("the certificate fits another key")
		}
		if got, err := parseKey(data); err == nil && !isKeyOf(&x509.Certificate{PublicKey: got.Public()}, got) {
			t.Errorf("a %T fits no certificate", got)
		}
	})
}
