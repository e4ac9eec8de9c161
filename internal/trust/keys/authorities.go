package keys

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// overlap is how long an authority is still trusted after it was removed from ca.crt, because new files do not
// reach all machines at the same time.
const overlap = time.Hour

// An authority is a certificate that is in ca.crt, or was removed from it recently.
type authority struct {
	*x509.Certificate
	removed time.Time // zero while it is in the file
}

// openAuthorities reads ca.crt for the first time.
func openAuthorities(dir string) (*file[[]authority], error) {
	f := &file[[]authority]{source: source{path: filepath.Join(dir, caFile)}}
	f.parse = func(text string) ([]authority, error) {
		all := parseAuthorities([]byte(text))
		if len(all) == 0 {
			return nil, &Error{f.source.path, errors.New("it holds no certificate"), "it is the PEM text of the authority that has signed " + certFile}
		}
		// The file is only read when it is needed, which may be weeks after it has changed.
		changed := f.source.readAt
		if info, err := os.Stat(f.source.path); err == nil && info.ModTime().After(changed) {
			changed = slices.MinFunc([]time.Time{info.ModTime(), time.Now()}, time.Time.Compare)
		}
		for _, old := range f.value {
			if old.removed.IsZero() {
				old.removed = changed
			}
			if time.Since(old.removed) < overlap && !slices.ContainsFunc(all, func(a authority) bool { return a.Equal(old.Certificate) }) {
				all = append(all, old)
			}
		}
		return all, nil
	}
	_, err := f.get()
	return f, err
}

// parseAuthorities skips blocks that are not certificates, as [x509.CertPool.AppendCertsFromPEM] does.
func parseAuthorities(text []byte) (all []authority) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			all = append(all, authority{Certificate: cert})
		}
	}
	return all
}

// Roots returns the trusted authorities: those in ca.crt, and those that were removed from it within the last
// hour. Without that file it returns nil, which stands for the system's roots.
func (t *TLS) Roots() *x509.CertPool { return t.pool(overlap) }

// pool returns the authorities in ca.crt, and those that were removed within that time.
func (t *TLS) pool(within time.Duration) *x509.CertPool {
	if t.roots == nil {
		return nil
	}
	all, _ := t.roots.get() // Check reports the error.
	pool := x509.NewCertPool()
	for _, a := range all {
		if a.removed.IsZero() || time.Since(a.removed) < within {
			pool.AddCert(a.Certificate)
		}
	}
	return pool
}
