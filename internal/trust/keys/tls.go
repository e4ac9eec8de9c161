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
	certFile = "tls.crt" // this process's certificate and its intermediates
	keyFile  = "tls.key"
	caFile   = "ca.crt" // the trusted authorities
)

// A TLS is what a directory of keys has for encrypted connections. It follows changes of the files.
// The zero TLS has none.
type TLS struct {
	cert   *file[*tls.Certificate] // nil without tls.crt
	issued *issued                 // nil unless it issues its own
	roots  *file[[]authority]      // nil for the system's roots
}

// OpenTLS reads the files for TLS in dir. Each of them may be missing, except that a certificate
// and its key need each other. Without an error, the result is never nil. If dir is empty, it has
// neither a certificate nor authorities.
func OpenTLS(dir string) (*TLS, error) {
	t := new(TLS)
	if dir == "" {
		return t, nil
	}
	if !has(dir, certFile) && has(dir, keyFile) { // Without this error, servers would silently run without TLS.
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
	return t.withAuthorities(dir)
}

// OpenClientTLS is [OpenTLS] for a client of HTTP, which may lack the right to the certificate's key, as a job does.
func OpenClientTLS(dir string) (*TLS, error) {
	t, err := OpenTLS(dir)
	if errors.Is(err, fs.ErrPermission) {
		return new(TLS).withAuthorities(dir)
	}
	return t, err
}

// withAuthorities gives t the authorities in dir, if there are any.
func (t *TLS) withAuthorities(dir string) (_ *TLS, err error) {
	if has(dir, caFile) {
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

// Server returns the TLS configuration for servers, or nil if this process has no certificate. New connections use
// a renewed certificate without a restart.
func (t *TLS) Server() *tls.Config {
	if t.cert == nil && t.issued == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: t.certificateFor}
}

func (t *TLS) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if t.issued != nil {
		return t.issued.forHost(hostIn(hello))
	}
	return t.Certificate(), nil
}

// Certificate returns the current certificate of this process, or nil if it has none.
func (t *TLS) Certificate() *tls.Certificate {
	if t.issued != nil {
		return t.issued.current()
	}
	if t.cert == nil {
		return nil
	}
	cert, _ := t.cert.get() // Check reports the error.
	return cert
}

// Client returns the TLS configuration for clients, with the current [TLS.Roots]. Without ca.crt it returns nil,
// and addresses that ask for TLS are verified with the system's roots.
func (t *TLS) Client() *tls.Config {
	if t.roots == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: t.Roots()}
}

// Peer returns the TLS configuration with which registrars connect to each other's NATS and to their own, or nil
// if this process has no certificate. Their addresses appear in no certificate, so any certificate from an
// authority in ca.crt is accepted, whatever its name. Without ca.crt the system's roots apply. Anyone can get a
// certificate from those, so it must then share a name with this process's certificate.
func (t *TLS) Peer() *tls.Config {
	c := t.Server()
	if c == nil {
		return nil
	}
	c.InsecureSkipVerify = true // VerifyConnection checks everything except the host name.
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil // This is the server side, which asks for no client certificate.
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
