package keys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// A Brought is a certificate of the operator, which a server shows beside that of its own authority. It follows changes of
// its files. A nil Brought has none.
type Brought struct{ pair *file[*tls.Certificate] }

// OpenBrought reads a certificate with its intermediates, and its key. Both files are in PEM.
func OpenBrought(certPath, keyPath string) (*Brought, error) {
	f := &file[*tls.Certificate]{source: source{path: certPath, read: readCertificate}}
	f.parse = func(text string) (*tls.Certificate, error) {
		key, err := readText(keyPath, maxFile)
		if errors.Is(err, fs.ErrNotExist) {
			err = &Error{keyPath, fs.ErrNotExist, "name the file with the key of " + certPath}
		}
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair([]byte(text), []byte(key))
		if err != nil {
			return nil, &Error{certPath, err, "it and " + keyPath + " must be the PEM texts of a certificate and of its key"}
		}
		if len(pair.Leaf.DNSNames)+len(pair.Leaf.IPAddresses) == 0 {
			return nil, &Error{certPath, errors.New("the certificate names no host"), "get one with the name of this server as its subjectAltName"}
		}
		return &pair, nil
	}
	if _, err := f.get(); err != nil {
		return nil, err
	}
	return &Brought{f}, nil
}

// readCertificate returns the normalized text of a file that all may read, whatever its name.
func readCertificate(path string, limit int64) (string, error) {
	data, err := os.ReadFile(path)
	switch {
	case err != nil:
		return "", &Error{path, errors.Unwrap(err), "name the file with the certificate; " + hintReadable}
	case int64(len(data)) > limit:
		return "", tooLarge(path, limit)
	}
	return usertext.Decode(data), nil
}

// Check returns the certificate, and an [*Error] if its files cannot be read any more, or if it is not valid now.
func (b *Brought) Check() (*x509.Certificate, error) {
	if b == nil {
		return nil, nil
	}
	pair, err := b.pair.get()
	if err != nil {
		return pair.Leaf, err
	}
	return pair.Leaf, checkDates(b.pair.source.path, pair.Leaf)
}

// checkDates returns an [*Error] unless cert, from the file at path, is valid now.
func checkDates(path string, cert *x509.Certificate) error {
	switch now := time.Now(); {
	case now.After(cert.NotAfter):
		return &Error{path, fmt.Errorf("the certificate expired at %s", cert.NotAfter.Format(time.RFC3339)), "renew it"}
	case now.Before(cert.NotBefore):
		return &Error{path, fmt.Errorf("the certificate is not valid before %s", cert.NotBefore.Format(time.RFC3339)), "check the clock of this machine"}
	}
	return nil
}

// Web returns the TLS configuration for HTTP servers, or nil if this process has no certificate. A client gets the
// certificate of b if that has the host which it has dialed, unless it asks for the other one with [Pin.Protocols].
func (t *TLS) Web(b *Brought) *tls.Config {
	c := t.Server()
	if c == nil || b == nil {
		return c
	}
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		brought, _ := b.pair.get() // Check reports the error.
		if brought.Leaf.VerifyHostname(hostIn(hello)) == nil && !t.isAskedFor(hello) {
			return brought, nil
		}
		return t.certificateFor(hello)
	}
	return c
}

// hostIn returns the host that a client has dialed. Clients send only names, and no addresses.
func hostIn(hello *tls.ClientHelloInfo) string {
	if hello.ServerName != "" {
		return hello.ServerName
	}
	host, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String()) // Without one, no certificate fits.
	return host
}

// isAskedFor reports whether a client trusts the authority in tls.crt.
func (t *TLS) isAskedFor(hello *tls.ClientHelloInfo) bool {
	return slices.ContainsFunc(t.chain()[1:], func(cert *x509.Certificate) bool {
		return slices.Contains(hello.SupportedProtos, PinOf(cert).protocol())
	})
}
