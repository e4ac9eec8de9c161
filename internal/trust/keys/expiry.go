package keys

import (
	"crypto/x509"
	"fmt"
	"slices"
)

// Check returns an [*Error] if the files for TLS cannot be read any more, or if the certificate is not
// valid now. If isPeer is true, other registrars with the same ca.crt must accept the certificate, too.
func (t *TLS) Check(isPeer bool) error {
	if t.roots != nil {
		if _, err := t.roots.get(); err != nil {
			return err
		}
	}
	if t.cert == nil {
		return nil
	}
	own, err := t.cert.get()
	if err != nil {
		return err
	}
	if err := checkDates(t.cert.source.path, own.Leaf); err != nil || !isPeer {
		return err
	}
	if _, err := verify(t.chain(), t.pool(0)); err != nil {
		hint := certFile + " must hold a certificate for servers, followed by those of intermediate authorities, and " + caFile + " that of the root authority; none may have expired"
		return &Error{t.cert.source.path, fmt.Errorf("others would reject this certificate, issued by %q: %w", own.Leaf.Issuer, err), hint}
	}
	return nil
}

// Expiring returns the certificate that must be renewed first: that of this process, or that of an
// authority above it. If the process has none, it is the last authority in ca.crt to expire. Without
// files for TLS, it is nil.
func (t *TLS) Expiring() *x509.Certificate {
	byEnd := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var ends []*x509.Certificate // The first certificate to expire in each chain. One valid chain is enough.
	switch {
	case t.Certificate() != nil:
		own := t.chain()
		chains, err := verify(own, t.pool(0))
		if err != nil {
			chains = [][]*x509.Certificate{own}
		}
		for _, chain := range chains {
			ends = append(ends, slices.MinFunc(chain, byEnd))
		}
	case t.roots != nil:
		all, _ := t.roots.get() // Check reports the error.
		for _, a := range all {
			if a.removed.IsZero() {
				ends = append(ends, a.Certificate)
			}
		}
	default:
		return nil
	}
	return slices.MaxFunc(ends, byEnd)
}

// chain returns the certificates in tls.crt, that of this process first.
func (t *TLS) chain() []*x509.Certificate {
	own := t.Certificate()
	chain := []*x509.Certificate{own.Leaf}
	for _, der := range own.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, cert)
		}
	}
	return chain
}

// verify returns the chains from the first certificate to one of roots. It does not check host names.
func verify(chain []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	between := x509.NewCertPool()
	for _, cert := range chain[1:] {
		between.AddCert(cert)
	}
	return chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
}
