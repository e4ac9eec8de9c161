package keys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
)

// Files for TLS that a directory of keys may hold, named as in the Secrets that
// cert-manager writes.
const (
	certFile = "tls.crt" // of this process, with what leads to the authority
	keyFile  = "tls.key"
	caFile   = "ca.crt" // whom it trusts
)

// A TLS is what a directory of keys has for encrypted connections. It follows changes of the files.
// The zero TLS has none.
type TLS struct {
	cert  *file[*tls.Certificate] // nil: this process has none
	roots *file[[]authority]      // nil: the system's
}

// OpenTLS reads the files for TLS in dir. Each of them may be missing, except that a certificate
// and its key need each other. Without an error, the result is never nil. If dir is empty, it has
// neither a certificate nor authorities.
func OpenTLS(dir string) (*TLS, error) {
	t := new(TLS)
	if dir == "" {
		return t, nil
	}
	if !has(dir, certFile) && has(dir, keyFile) { // Without an error, servers would answer in plain text.
		hint := "it is the PEM text of the certificate of " + keyFile + "; if this process is to have none, remove " + keyFile
		return nil, &Error{filepath.Join(dir, certFile), fs.ErrNotExist, hint}
	}
	if has(dir, certFile) {
		var err error
		t.cert, err = open(dir, certFile, func(text string) (*tls.Certificate, error) {
			key, err := readText(filepath.Join(dir, keyFile), maxFile)
			if errors.Is(err, fs.ErrNotExist) {
				err = &Error{filepath.Join(dir, keyFile), fs.ErrNotExist, "it is the PEM text of the key of " + certFile}
			}
			if err != nil {
				return nil, err
			}
			pair, err := tls.X509KeyPair([]byte(text), []byte(key))
			if err != nil {
				err = &Error{filepath.Join(dir, certFile), err, "it and " + keyFile + " are the PEM texts of a certificate and of its key"}
			}
			return &pair, err
		})
		if err != nil {
			return nil, err
		}
	}
	if has(dir, caFile) {
		var err error
		if t.roots, err = openAuthorities(dir); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func has(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

// Server returns how to answer over TLS, nil if this process has no certificate. One
// that is renewed is taken from then on.
func (t *TLS) Server() *tls.Config {
	if t.cert == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return t.Certificate(), nil
	}}
}

// Certificate returns the current certificate of this process, or nil if it has none.
func (t *TLS) Certificate() *tls.Certificate {
	if t.cert == nil {
		return nil
	}
	cert, _ := t.cert.get() // Check reports the error.
	return cert
}

// Client returns how to make sure who answers, nil if nothing is said about that:
// then the system's authorities count, where an address wants TLS. The result has the [TLS.Roots]
// of this moment.
func (t *TLS) Client() *tls.Config {
	if t.roots == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: t.Roots()}
}

// Peer returns how registrars connect to each other's NATS, and to their own: by
// addresses that stand in no certificate. So whoever has a certificate of the
// authority is taken; the name in it does not count. If none is said, so that all of the
// system's do, the certificate must have a name in common with this process's own:
// anybody gets one of some authority. It is nil if there is no certificate.
func (t *TLS) Peer() *tls.Config {
	c := t.Server()
	if c == nil {
		return nil
	}
	c.InsecureSkipVerify = true // VerifyConnection does all but the name.
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil // This is the side that answers, and asks for none.
		}
		_, err := verify(s.PeerCertificates, t.Roots())
		if own := t.Certificate(); err == nil && t.roots == nil && !share(own.Leaf, s.PeerCertificates[0]) {
			err = fmt.Errorf("its certificate is for %q, ours for %q, and no %s says whose certificates all count", s.PeerCertificates[0].DNSNames, own.Leaf.DNSNames, caFile)
		}
		return err
	}
	return c
}

// share reports whether two certificates have a name in common.
func share(a, b *x509.Certificate) bool {
	return slices.ContainsFunc(a.DNSNames, func(name string) bool { return slices.Contains(b.DNSNames, name) }) ||
		slices.ContainsFunc(a.IPAddresses, func(ip net.IP) bool { return slices.ContainsFunc(b.IPAddresses, ip.Equal) })
}
